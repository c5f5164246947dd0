/** The client for etcd's Auth service. */

import {
  type AuthRecords,
  type HeaderOnlyResponse,
  permissionType,
  toGrantedPermission,
} from "../codec/index.ts";
import { checkDeliberate, type KeyTarget, toInterval } from "./kv/key.ts";
import { type Header, toHeader } from "./kv/key-value.ts";
import { type CallOptions, callOptionKinds } from "./options.ts";
import { methods, type UnaryMethod } from "./transport/methods.ts";
import type { Caller } from "./transport/unary-caller.ts";
import { checkArgument, checkOptions, checkText, oneOf } from "./validate.ts";

/**
 * The access that a permission grants.
 *
 * @useDeclaredType
 */
export type PermissionType = keyof typeof permissionType;

/** A permission of a role, for one key or a range of keys. */
export interface GrantedPermission {
  /** Whether the permission allows reading, writing or both. */
  readonly type: PermissionType;
  /** The key, or the first key of the range. */
  readonly key: Buffer;
  /**
   * The exclusive end of the range. It is empty for a single key, and a single zero byte for a range without
   * an end.
   */
  readonly rangeEnd: Buffer;
}

/** The result of {@link AuthClient.status}. */
export interface AuthStatus {
  /** True if authentication is enabled. */
  readonly isEnabled: boolean;
  /** The auth revision, which increases with every change to users, roles and permissions. */
  readonly revision: number;
}

/**
 * Manages authentication, users, roles and permissions. Available as {@link MetaStoreClient.auth}.
 *
 * While authentication is enabled, changes require a user with the role `root`. Every method fails with a
 * `TypeError` if an argument has the wrong type or an option is unknown.
 *
 * @example Create a user that can read and write one prefix
 * ```ts
 * await client.auth.roleAdd("app");
 * await client.auth.roleGrantPermission("app", "readWrite", prefix("app/"));
 * await client.auth.userAdd("alice", "secret");
 * await client.auth.userGrantRole("alice", "app");
 * ```
 *
 * @experimental
 */
export class AuthClient {
  readonly #caller: Caller;

  /** @internal Creates the client for the Auth service. Applications use `client.auth` instead. */
  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /**
   * Reports whether authentication is enabled.
   *
   * @param options - Timeout and cancellation.
   * @returns The state of authentication.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async status(options: CallOptions = {}): Promise<AuthStatus> {
    const { enabled, authRevision } = await this.#call(methods.authStatus, {}, options);
    return { isEnabled: enabled, revision: authRevision };
  }

  /** @internal Returns the users and roles with their recent changes. It requires the root role. */
  async records(options: CallOptions = {}): Promise<AuthRecords> {
    return (await this.#call(methods.authChanges, {}, options)).records;
  }

  /**
   * Enables authentication. Afterwards, clients must authenticate with a password or a certificate.
   *
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} with `etcdCode` `"rootUserMissing"` or `"rootRoleMissing"` unless a user
   *   `root` with the role `root` exists.
   */
  async enable(options: CallOptions = {}): Promise<Header> {
    return this.#change(methods.authEnable, {}, options);
  }

  /**
   * Disables authentication. Users and roles are kept.
   *
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async disable(options: CallOptions = {}): Promise<Header> {
    return this.#change(methods.authDisable, {}, options);
  }

  /**
   * Creates a user without any roles.
   *
   * @param name - The user's name.
   * @param password - The password, or undefined for a user that authenticates only with a client certificate
   *   whose common name is `name`.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"userExists"`.
   */
  async userAdd(name: string, password: string | undefined, options: CallOptions = {}): Promise<Header> {
    const request = {
      name,
      password: password ?? "",
      options: { noPassword: password === undefined },
      hashedPassword: "",
    };
    return this.#change(methods.userAdd, request, options);
  }

  /** @internal Creates a user with the bcrypt hash of a password, or without a password. etcd would set an empty password instead. */
  async userAddWithHash(name: string, hash: string | undefined): Promise<Header> {
    const options = { noPassword: hash === undefined };
    return this.#change(
      methods.userAdd,
      { name, password: "", options, hashedPassword: btoa(hash ?? "") },
      {},
    );
  }

  /** @internal Replaces the bcrypt hash of a user's password. */
  async userChangeHash(name: string, hash: string): Promise<Header> {
    return this.#change(methods.userChangePassword, { name, password: "", hashedPassword: btoa(hash) }, {});
  }

  /**
   * Deletes a user.
   *
   * @param name - The user's name.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"userNotFound"`.
   */
  async userDelete(name: string, options: CallOptions = {}): Promise<Header> {
    return this.#change(methods.userDelete, { name }, options);
  }

  /**
   * Changes a user's password. Clients that authenticated with the old password must authenticate again.
   *
   * @param name - The user's name.
   * @param password - The new password.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"userNotFound"`.
   */
  async userChangePassword(name: string, password: string, options: CallOptions = {}): Promise<Header> {
    return this.#change(methods.userChangePassword, { name, password, hashedPassword: "" }, options);
  }

  /**
   * Grants a role to a user.
   *
   * @param name - The user's name.
   * @param role - The role's name.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"userNotFound"` or
   *   `"roleNotFound"`.
   */
  async userGrantRole(name: string, role: string, options: CallOptions = {}): Promise<Header> {
    return this.#change(methods.userGrantRole, { user: name, role }, options);
  }

  /**
   * Revokes a role from a user.
   *
   * @param name - The user's name.
   * @param role - The role's name.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"roleNotGranted"`.
   */
  async userRevokeRole(name: string, role: string, options: CallOptions = {}): Promise<Header> {
    return this.#change(methods.userRevokeRole, { name, role }, options);
  }

  /**
   * Lists the roles of a user.
   *
   * @param name - The user's name.
   * @param options - Timeout and cancellation.
   * @returns The names of the roles.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"userNotFound"`.
   */
  async userGet(name: string, options: CallOptions = {}): Promise<string[]> {
    return (await this.#call(methods.userGet, { name }, options)).roles;
  }

  /**
   * Lists all users.
   *
   * @param options - Timeout and cancellation.
   * @returns The names of the users.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async userList(options: CallOptions = {}): Promise<string[]> {
    return (await this.#call(methods.userList, {}, options)).users;
  }

  /**
   * Creates a role without any permissions.
   *
   * @param role - The role's name.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"roleExists"`.
   */
  async roleAdd(role: string, options: CallOptions = {}): Promise<Header> {
    return this.#change(methods.roleAdd, { name: role }, options);
  }

  /**
   * Deletes a role and revokes it from all users.
   *
   * @param role - The role's name.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"roleNotFound"`.
   */
  async roleDelete(role: string, options: CallOptions = {}): Promise<Header> {
    return this.#change(methods.roleDelete, { role }, options);
  }

  /**
   * Grants a role access to a key or a range of keys.
   *
   * @param role - The role's name.
   * @param type - The access to grant.
   * @param target - A key, or a range such as `prefix("app/")`.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"roleNotFound"`.
   */
  async roleGrantPermission(
    role: string,
    type: PermissionType,
    target: KeyTarget,
    options: CallOptions = {},
  ): Promise<Header> {
    checkArgument("auth.roleGrantPermission", "the type", type, oneOf(...Object.keys(permissionType)));
    checkDeliberate("auth.roleGrantPermission", target);
    const { key, rangeEnd } = toInterval(target);
    const perm = { permType: permissionType[type], key, rangeEnd };
    return this.#change(methods.roleGrantPermission, { name: role, perm }, options);
  }

  /**
   * Revokes a permission from a role.
   *
   * @param role - The role's name.
   * @param target - The key or range, exactly as it was granted.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"permissionNotGranted"`.
   */
  async roleRevokePermission(role: string, target: KeyTarget, options: CallOptions = {}): Promise<Header> {
    checkDeliberate("auth.roleRevokePermission", target);
    const { key, rangeEnd } = toInterval(target);
    return this.#change(methods.roleRevokePermission, { role, key, rangeEnd }, options);
  }

  /**
   * Lists the permissions of a role.
   *
   * @param role - The role's name.
   * @param options - Timeout and cancellation.
   * @returns The permissions.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"roleNotFound"`.
   */
  async roleGet(role: string, options: CallOptions = {}): Promise<GrantedPermission[]> {
    const { perm } = await this.#call(methods.roleGet, { role }, options);
    return perm.map(toGrantedPermission);
  }

  /**
   * Lists all roles.
   *
   * @param options - Timeout and cancellation.
   * @returns The names of the roles.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async roleList(options: CallOptions = {}): Promise<string[]> {
    return (await this.#call(methods.roleList, {}, options)).roles;
  }

  async #change<T extends object>(
    method: UnaryMethod<T, HeaderOnlyResponse>,
    request: T,
    options: CallOptions,
  ): Promise<Header> {
    return toHeader((await this.#call(method, request, options)).header);
  }

  #call<T extends object, R>(method: UnaryMethod<T, R>, request: T, options: CallOptions): Promise<R> {
    const call = `auth.${method.path.replace(/^.*\/(Auth)?/, "").replace(/^./, (letter) => letter.toLowerCase())}`;
    for (const [field, value] of Object.entries(request))
      if (["name", "role", "user", "password"].includes(field)) checkText(call, field, value);
    checkOptions(call, options, callOptionKinds);
    return this.#caller.callWithRetries(method, request, options);
  }
}
