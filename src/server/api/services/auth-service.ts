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
import { enabling } from "../credentials/credentials.ts";
import { recorded } from "../dispatch/audit.ts";
import { completeHeader, headerAt } from "../response-header.ts";
import type { CallContext, MethodHandler, UnaryHandler } from "../transport/transport.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** What the role `root` is said to have. */
const rootPermission: Permission = { permType: permissionType.readWrite, key: EMPTY, rangeEnd: OPEN_END };
/**
 * etcdserverpb.Auth (semantics-cluster-maintenance-auth, part C). Questions are answered after a read barrier; changes go through
 * the log, where whoever asks must be root once authentication is on. Passwords go no further than this.
 */
export function createAuthService(context: ServiceContext): Record<string, MethodHandler> {
  const handlers = { ...questions(context), ...changes(context) };
  return Object.fromEntries(
    Object.entries(handlers).map(([method, handle]) => [method, { kind: "unary", handle }]),
  );
}

function questions({ node, guard, credentials }: ServiceContext): Record<string, UnaryHandler> {
  const { authorizer } = node;
  const { users } = authorizer;
  const header = () => headerAt(node.kv.currentRevision, node);
  const answered =
    (answer: (request: Buffer, caller: Caller | undefined, call: CallContext) => Buffer): UnaryHandler =>
    async (bytes, call) => {
      guard.admit(call, false);
      await node.readBarrier();
      return answer(bytes, await credentials.callerOf(call), call);
    };
  return {
    AuthStatus: async (_bytes, call) => {
      guard.admit(call, false);
      await node.readBarrier();
      const { isEnabled: enabled, revision: authRevision } = users;
      return encodeAuthStatusResponse({ header: header(), enabled, authRevision });
    },
    // Not an async function, which would keep the request's bytes in memory while the login waits for its turn.
    Authenticate: (bytes, call) => {
      const { name, password } = decodeAuthenticateRequest(bytes);
      call.audit?.setRequest({ name });
      guard.admit(call, false);
      return credentials
        .authenticate(name, password, call)
        .then((token) => encodeAuthenticateResponse({ header: header(), token }));
    },
    UserGet: answered((bytes, caller, call) => {
      const { name } = recorded(decodeAuthUserGetRequest(bytes), call);
      if (name !== caller?.user) authorizer.assertRoot(caller);
      const user = users.user(name);
      if (user === undefined) throw new RequestError("userNotFound");
      return encodeAuthUserGetResponse({ header: header(), roles: [...user.roles] });
    }),
    UserList: answered(() => encodeAuthUserListResponse({ header: header(), users: users.userNames() })),
    RoleGet: answered((bytes, caller, call) => {
      const { role: name } = recorded(decodeAuthRoleGetRequest(bytes), call);
      const isOwn = users.user(caller?.user ?? "")?.roles.includes(name) === true;
      if (!isOwn) authorizer.assertRoot(caller);
      const role = users.role(name);
      if (role === undefined) throw new RequestError("roleNotFound");
      const perm = name === ROOT ? [rootPermission] : [...role.permissions];
      return encodeAuthRoleGetResponse({ header: header(), perm });
    }),
    RoleList: answered(() => encodeAuthRoleListResponse({ header: header(), roles: users.roleNames() })),
  };
}

function changes(context: ServiceContext): Record<string, UnaryHandler> {
  const { node, guard, credentials, operations } = context;
  const changed =
    (change: (bytes: Buffer, call: CallContext) => MaybePromise<AuthChange>): UnaryHandler =>
    async (bytes, call) => {
      guard.admit(call, false);
      const command = { kind: "auth", change: await change(bytes, call) } as const;
      const { name, role, permission, hasNoPassword } = command.change;
      call.audit?.setRequest({ name, role, permission, hasNoPassword });
      const response = await operations.propose<"auth">(command, call);
      return encodeHeaderOnlyResponse(completeHeader(response, node));
    };
  return {
    AuthEnable: changed(enabling),
    AuthDisable: changed(() => authChange("disable")),
    UserAdd: changed(async (bytes, call) => {
      const { name, password, options } = decodeAuthUserAddRequest(bytes);
      if (options?.noPassword === true) return authChange("userAdd", { name, hasNoPassword: true });
      return authChange("userAdd", { name, passwordHash: await credentials.hash(password, call) });
    }),
    UserDelete: changed((bytes) => authChange("userDelete", decodeAuthUserDeleteRequest(bytes))),
    UserChangePassword: changed(async (bytes, call) => {
      const { name, password, hashedPassword } = decodeAuthUserChangePasswordRequest(bytes);
      const given = Buffer.from(hashedPassword, "base64").toString("latin1");
      const passwordHash = password === "" ? given : await credentials.hash(password, call);
      return authChange("userChangePassword", { name, passwordHash });
    }),
    UserGrantRole: changed((bytes) => {
      const { user: name, role } = decodeAuthUserGrantRoleRequest(bytes);
      return authChange("userGrantRole", { name, role });
    }),
    UserRevokeRole: changed((bytes) => authChange("userRevokeRole", decodeAuthUserRevokeRoleRequest(bytes))),
    RoleAdd: changed((bytes) => authChange("roleAdd", { role: decodeAuthRoleAddRequest(bytes).name })),
    RoleDelete: changed((bytes) => authChange("roleDelete", decodeAuthRoleDeleteRequest(bytes))),
    RoleGrantPermission: changed((bytes) => {
      const { name: role, perm: permission } = decodeAuthRoleGrantPermissionRequest(bytes);
      return authChange("roleGrantPermission", { role, permission });
    }),
    RoleRevokePermission: changed((bytes) => {
      const { role, ...range } = decodeAuthRoleRevokePermissionRequest(bytes);
      return authChange("roleRevokePermission", { role, permission: { permType: 0, ...range } });
    }),
  };
}
