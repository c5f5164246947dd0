import {
  decodeAuthRoleGetResponse,
  decodeAuthRoleListResponse,
  decodeAuthStatusResponse,
  decodeAuthUserGetResponse,
  decodeAuthUserListResponse,
  decodeHeaderOnlyResponse,
  encodeAuthRoleAddRequest,
  encodeAuthRoleDeleteRequest,
  encodeAuthRoleGetRequest,
  encodeAuthRoleGrantPermissionRequest,
  encodeAuthRoleRevokePermissionRequest,
  encodeAuthUserAddRequest,
  encodeAuthUserChangePasswordRequest,
  encodeAuthUserDeleteRequest,
  encodeAuthUserGetRequest,
  encodeAuthUserGrantRoleRequest,
  encodeAuthUserRevokeRoleRequest,
  encodeEmptyMessage,
  type HeaderOnlyResponse,
  permissionType,
} from "../codec/index.ts";
import { toBytes } from "../lib/bytes.ts";
import { type KeyTarget, toInterval } from "./kv/key.ts";
import { type Header, toHeader } from "./kv/key-value.ts";
import { type CallOptions, callOptionKinds } from "./options.ts";
import type { UnaryMethod } from "./transport/methods.ts";
import type { UnaryCaller } from "./transport/unary-caller.ts";
import { checkArgument, checkOptions, checkText, oneOf } from "./validate.ts";

export type PermissionType = keyof typeof permissionType;

/** The keys from `key` to `rangeEnd`: `key` alone where that is empty, all that follow where it is a single zero byte. */
export interface GrantedPermission {
  readonly type: PermissionType;
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

/** Users, roles and permissions. Every method throws MetaStoreError. */
export class AuthClient {
  readonly #caller: UnaryCaller;

  /** @internal */
  constructor(caller: UnaryCaller) {
    this.#caller = caller;
  }

  /** `revision` goes up with each change of users, roles and permissions. */
  async status(
    options: CallOptions = {},
  ): Promise<{ readonly isEnabled: boolean; readonly revision: number }> {
    const { enabled, authRevision } = await this.#ask(
      "AuthStatus",
      encodeEmptyMessage,
      decodeAuthStatusResponse,
      {},
      options,
    );
    return { isEnabled: enabled, revision: authRevision };
  }

  /** From now on every call needs a user. There has to be a user root with the role root. */
  enable(options: CallOptions = {}): Promise<Header> {
    return this.#change("AuthEnable", encodeEmptyMessage, {}, options);
  }

  disable(options: CallOptions = {}): Promise<Header> {
    return this.#change("AuthDisable", encodeEmptyMessage, {}, options);
  }

  /** @param password undefined: the user signs in by a certificate that has the name as its common name */
  userAdd(name: string, password: string | undefined, options: CallOptions = {}): Promise<Header> {
    const request = {
      name,
      password: password ?? "",
      options: { noPassword: password === undefined },
      hashedPassword: "",
    };
    return this.#change("UserAdd", encodeAuthUserAddRequest, request, options);
  }

  userRemove(name: string, options: CallOptions = {}): Promise<Header> {
    return this.#change("UserDelete", encodeAuthUserDeleteRequest, { name }, options);
  }

  /** Who signed in with the old one has to sign in again. */
  userPassword(name: string, password: string, options: CallOptions = {}): Promise<Header> {
    return this.#change(
      "UserChangePassword",
      encodeAuthUserChangePasswordRequest,
      { name, password, hashedPassword: "" },
      options,
    );
  }

  userGrant(name: string, role: string, options: CallOptions = {}): Promise<Header> {
    return this.#change("UserGrantRole", encodeAuthUserGrantRoleRequest, { user: name, role }, options);
  }

  userRevoke(name: string, role: string, options: CallOptions = {}): Promise<Header> {
    return this.#change("UserRevokeRole", encodeAuthUserRevokeRoleRequest, { name, role }, options);
  }

  /** The user's roles. */
  async user(name: string, options: CallOptions = {}): Promise<string[]> {
    return (
      await this.#ask("UserGet", encodeAuthUserGetRequest, decodeAuthUserGetResponse, { name }, options)
    ).roles;
  }

  async users(options: CallOptions = {}): Promise<string[]> {
    return (await this.#ask("UserList", encodeEmptyMessage, decodeAuthUserListResponse, {}, options)).users;
  }

  roleAdd(role: string, options: CallOptions = {}): Promise<Header> {
    return this.#change("RoleAdd", encodeAuthRoleAddRequest, { name: role }, options);
  }

  /** Users who have it lose it. */
  roleRemove(role: string, options: CallOptions = {}): Promise<Header> {
    return this.#change("RoleDelete", encodeAuthRoleDeleteRequest, { role }, options);
  }

  async roleGrant(
    role: string,
    type: PermissionType,
    target: KeyTarget,
    options: CallOptions = {},
  ): Promise<Header> {
    checkArgument("auth.roleGrant", "the type", type, oneOf(...Object.keys(permissionType)));
    const { key, rangeEnd } = toInterval(target);
    const perm = { permType: permissionType[type], key, rangeEnd };
    return this.#change(
      "RoleGrantPermission",
      encodeAuthRoleGrantPermissionRequest,
      { name: role, perm },
      options,
    );
  }

  /** @param target just as it was granted */
  roleRevoke(role: string, target: KeyTarget, options: CallOptions = {}): Promise<Header> {
    const { key, rangeEnd } = toInterval(target);
    return this.#change(
      "RoleRevokePermission",
      encodeAuthRoleRevokePermissionRequest,
      { role, key, rangeEnd },
      options,
    );
  }

  /** The role's permissions. */
  async role(role: string, options: CallOptions = {}): Promise<GrantedPermission[]> {
    const { perm } = await this.#ask(
      "RoleGet",
      encodeAuthRoleGetRequest,
      decodeAuthRoleGetResponse,
      { role },
      options,
    );
    const types = Object.keys(permissionType) as PermissionType[];
    return perm.map(({ permType, key, rangeEnd }) => ({
      type: types[permType] ?? "read",
      key: toBytes(key),
      rangeEnd: toBytes(rangeEnd),
    }));
  }

  async roles(options: CallOptions = {}): Promise<string[]> {
    return (await this.#ask("RoleList", encodeEmptyMessage, decodeAuthRoleListResponse, {}, options)).roles;
  }

  async #change<T extends object>(
    name: string,
    encode: (request: T) => Buffer,
    request: T,
    options: CallOptions,
  ): Promise<Header> {
    const response: HeaderOnlyResponse = await this.#call(
      name,
      false,
      encode,
      decodeHeaderOnlyResponse,
      request,
      options,
    );
    return toHeader(response.header);
  }

  #ask<T extends object, R>(
    name: string,
    encode: (request: T) => Buffer,
    decode: (bytes: Buffer) => R,
    request: T,
    options: CallOptions,
  ): Promise<R> {
    return this.#call(name, true, encode, decode, request, options);
  }

  #call<T extends object, R>(
    name: string,
    isRead: boolean,
    encode: (request: T) => Buffer,
    decode: (bytes: Buffer) => R,
    request: T,
    options: CallOptions,
  ): Promise<R> {
    for (const [field, value] of Object.entries(request))
      if (["name", "role", "user", "password"].includes(field)) checkText(`auth.${name}`, field, value);
    checkOptions(`auth.${name}`, options, callOptionKinds);
    const method: UnaryMethod<T, R> = { path: `/etcdserverpb.Auth/${name}`, isRead, encode, decode };
    return this.#caller.call(method, request, options);
  }
}
