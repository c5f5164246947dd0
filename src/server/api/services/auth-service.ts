/**
 * Implements the `etcdserverpb.Auth` gRPC service: authentication and the management of users, roles and
 * permissions.
 */

import {
  decodeAuthenticateRequest,
  decodeAuthRoleAddRequest,
  decodeAuthRoleDeleteRequest,
  decodeAuthRoleGetRequest,
  decodeAuthRoleGrantPermissionRequest,
  decodeAuthRoleRevokePermissionRequest,
  decodeAuthUserAddRequest,
  decodeAuthUserChangePasswordRequest,
  decodeAuthUserDeleteRequest,
  decodeAuthUserGetRequest,
  decodeAuthUserGrantRoleRequest,
  decodeAuthUserRevokeRoleRequest,
  encodeAuthenticateResponse,
  encodeAuthRoleGetResponse,
  encodeAuthRoleListResponse,
  encodeAuthStatusResponse,
  encodeAuthUserGetResponse,
  encodeAuthUserListResponse,
  encodeHeaderOnlyResponse,
  type Permission,
  permissionType,
} from "../../../codec/index.ts";
import type { MaybePromise } from "../../../lib/async/maybe-promise.ts";
import { EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import { type AuthChange, authChange, type Caller, ROOT } from "../../auth/index.ts";
import { enableAuthChange } from "../credentials/credentials.ts";
import { recorded } from "../dispatch/audit.ts";
import { completeHeader, headerAt } from "../response-header.ts";
import type { CallContext, MethodHandler, UnaryHandler } from "../transport/transport.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** The permission that RoleGet reports for the role `root`: read and write access to all keys. */
const rootPermission: Permission = { permType: permissionType.readWrite, key: EMPTY, rangeEnd: OPEN_END };
/** Creates the handlers of etcd's Auth service, which logs users in and manages users and roles. */
export function createAuthService(context: ServiceContext): Record<string, MethodHandler> {
  // Reads are linearizable. Changes go through the Raft log and require the root role once authentication is
  // enabled. Passwords are hashed before they enter the log.
  const handlers = { ...queryHandlers(context), ...changeHandlers(context) };
  return Object.fromEntries(
    Object.entries(handlers).map(([method, handle]) => [method, { kind: "unary", handle }]),
  );
}

function queryHandlers({ node, guard, credentials }: ServiceContext): Record<string, UnaryHandler> {
  const { authorizer } = node;
  const { users } = authorizer;
  const header = () => headerAt(node.kv.currentRevision, node);
  const query =
    (respond: (request: Buffer, caller: Caller | undefined, call: CallContext) => Buffer): UnaryHandler =>
    async (bytes, call) => {
      guard.checkPreconditions(call, false);
      await node.readBarrier();
      return respond(bytes, await credentials.identifyCaller(call), call);
    };
  return {
    AuthStatus: async (_bytes, call) => {
      guard.checkPreconditions(call, false);
      await node.readBarrier();
      const { isEnabled: enabled, revision: authRevision } = users;
      return encodeAuthStatusResponse({ header: header(), enabled, authRevision });
    },
    // The Authenticate handler is not an async function, because that would keep the request's bytes in
    // memory while the login is queued.
    Authenticate: (bytes, call) => {
      const { name, password } = decodeAuthenticateRequest(bytes);
      call.audit?.setRequest({ name });
      guard.checkPreconditions(call, false);
      return credentials
        .authenticate(name, password, call)
        .then((token) => encodeAuthenticateResponse({ header: header(), token }));
    },
    UserGet: query((bytes, caller, call) => {
      const { name } = recorded(decodeAuthUserGetRequest(bytes), call);
      if (name !== caller?.user) authorizer.assertRoot(caller);
      const user = users.user(name);
      if (user === undefined) throw new RequestError("userNotFound");
      return encodeAuthUserGetResponse({ header: header(), roles: [...user.roles] });
    }),
    UserList: query(() => encodeAuthUserListResponse({ header: header(), users: users.userNames() })),
    RoleGet: query((bytes, caller, call) => {
      const { role: name } = recorded(decodeAuthRoleGetRequest(bytes), call);
      const isOwn = users.user(caller?.user ?? "")?.roles.includes(name) === true;
      if (!isOwn) authorizer.assertRoot(caller);
      const role = users.role(name);
      if (role === undefined) throw new RequestError("roleNotFound");
      const perm = name === ROOT ? [rootPermission] : [...role.permissions];
      return encodeAuthRoleGetResponse({ header: header(), perm });
    }),
    RoleList: query(() => encodeAuthRoleListResponse({ header: header(), roles: users.roleNames() })),
  };
}

function changeHandlers(context: ServiceContext): Record<string, UnaryHandler> {
  const { node, guard, credentials, operations } = context;
  const mutation =
    (change: (bytes: Buffer, call: CallContext) => MaybePromise<AuthChange>): UnaryHandler =>
    async (bytes, call) => {
      guard.checkPreconditions(call, false);
      const command = { kind: "auth", change: await change(bytes, call) } as const;
      const { name, role, permission, hasNoPassword } = command.change;
      call.audit?.setRequest({ name, role, permission, hasNoPassword });
      const response = await operations.propose<"auth">(command, call);
      return encodeHeaderOnlyResponse(completeHeader(response, node));
    };
  return {
    AuthEnable: mutation(enableAuthChange),
    AuthDisable: mutation(() => authChange("disable")),
    UserAdd: mutation(async (bytes, call) => {
      const { name, password, options } = decodeAuthUserAddRequest(bytes);
      if (options?.noPassword === true) return authChange("userAdd", { name, hasNoPassword: true });
      return authChange("userAdd", { name, passwordHash: await credentials.hash(password, call) });
    }),
    UserDelete: mutation((bytes) => authChange("userDelete", decodeAuthUserDeleteRequest(bytes))),
    UserChangePassword: mutation(async (bytes, call) => {
      const { name, password, hashedPassword } = decodeAuthUserChangePasswordRequest(bytes);
      const given = Buffer.from(hashedPassword, "base64").toString("latin1");
      const passwordHash = password === "" ? given : await credentials.hash(password, call);
      return authChange("userChangePassword", { name, passwordHash });
    }),
    UserGrantRole: mutation((bytes) => {
      const { user: name, role } = decodeAuthUserGrantRoleRequest(bytes);
      return authChange("userGrantRole", { name, role });
    }),
    UserRevokeRole: mutation((bytes) => authChange("userRevokeRole", decodeAuthUserRevokeRoleRequest(bytes))),
    RoleAdd: mutation((bytes) => authChange("roleAdd", { role: decodeAuthRoleAddRequest(bytes).name })),
    RoleDelete: mutation((bytes) => authChange("roleDelete", decodeAuthRoleDeleteRequest(bytes))),
    RoleGrantPermission: mutation((bytes) => {
      const { name: role, perm: permission } = decodeAuthRoleGrantPermissionRequest(bytes);
      return authChange("roleGrantPermission", { role, permission });
    }),
    RoleRevokePermission: mutation((bytes) => {
      const { role, ...range } = decodeAuthRoleRevokePermissionRequest(bytes);
      return authChange("roleRevokePermission", { role, permission: { permType: 0, ...range } });
    }),
  };
}
