/**
 * Implements the `etcdserverpb.Auth` gRPC service: authentication and the management of users, roles and
 * permissions.
 */

import {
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
import { isExpiredHash } from "../../../lib/api/expired-hash.ts";
import { localLoginHeader } from "../../../lib/api/local-login.ts";
import { EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { type AuthChange, authChange, type Caller, ROOT } from "../../auth/index.ts";
import { enableAuthChange } from "../credentials/credentials.ts";
import type { Handlers } from "../dispatch/rpc-table.ts";
import { completeHeader, headerAt } from "../response-header.ts";
import type { CallContext } from "../transport/transport.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** The permission that RoleGet reports for the role `root`: read and write access to all keys. */
const rootPermission: Permission = { permType: permissionType.readWrite, key: EMPTY, rangeEnd: OPEN_END };

/** Rejects the placeholder of an expired hash. A client that copies it from the history would lock the user out. */
function decodeHash(hashedPassword: string): string {
  const hash = Buffer.from(hashedPassword, "base64").toString("latin1");
  if (isExpiredHash(hash))
    throw new StatusError(grpcCode.invalidArgument, "the password hash has expired; set a new password");
  return hash;
}

/** Creates the handlers of etcd's Auth service, which logs users in and manages users and roles. */
export function createAuthService(context: ServiceContext): Handlers<"etcdserverpb.Auth"> {
  // Reads are linearizable. Changes go through the Raft log and require the root role once authentication is
  // enabled. Passwords are hashed before they enter the log.
  const { node, config, credentials, operations } = context;
  const { authorizer } = node;
  const { users } = authorizer;
  const header = () => headerAt(node.kv.currentRevision, node);

  /** Catches up with the leader, and returns the caller. */
  const catchUp = async (call: CallContext): Promise<Caller | undefined> => {
    await node.reads.waitForReadIndex();
    return await credentials.identifyCaller(call);
  };
  const propose = async (change: AuthChange, call: CallContext): Promise<Buffer> => {
    const response = await operations.propose<"auth">({ kind: "auth", change }, call);
    return encodeHeaderOnlyResponse(completeHeader(response, node));
  };
  /** The administrator of --initial-admin is the only client so far, and would otherwise lock itself out. */
  const addAdministrator = async (name: string, call: CallContext): Promise<void> => {
    await propose(authChange("userAdd", { name, hasNoPassword: true }), call).catch((error) => {
      if (!(error instanceof RequestError) || error.code !== "userExists") throw error;
    });
    await propose(authChange("userGrantRole", { name, role: ROOT }), call);
  };

  return {
    AuthStatus: async () => {
      await node.reads.waitForReadIndex();
      const { isEnabled: enabled, revision: authRevision } = users;
      return encodeAuthStatusResponse({ header: header(), enabled, authRevision });
    },
    Authenticate: async ({ name, password }, call) => {
      const isLocal = context.node.leaderId === 0n && call.metadata.has(localLoginHeader);
      const token = isLocal
        ? await credentials.authenticateLocally(name, password, call)
        : await credentials.authenticate(name, password, call);
      return encodeAuthenticateResponse({ header: header(), token });
    },
    UserGet: async ({ name }, call) => {
      const caller = await catchUp(call);
      if (name !== caller?.user) authorizer.assertRoot(caller);
      const user = users.user(name);
      if (user === undefined) throw new RequestError("userNotFound");
      return encodeAuthUserGetResponse({ header: header(), roles: [...user.roles] });
    },
    UserList: async (_request, call) => {
      authorizer.assertRoot(await catchUp(call));
      return encodeAuthUserListResponse({ header: header(), users: users.userNames() });
    },
    RoleGet: async ({ role: name }, call) => {
      const caller = await catchUp(call);
      const isOwn = users.user(caller?.user ?? "")?.roles.includes(name) === true;
      if (!isOwn) authorizer.assertRoot(caller);
      const role = users.role(name);
      if (role === undefined) throw new RequestError("roleNotFound");
      const perm = name === ROOT ? [rootPermission] : [...role.permissions];
      return encodeAuthRoleGetResponse({ header: header(), perm });
    },
    RoleList: async (_request, call) => {
      authorizer.assertRoot(await catchUp(call));
      return encodeAuthRoleListResponse({ header: header(), roles: users.roleNames() });
    },
    AuthEnable: async (_request, call) => {
      if (config.initialAdmin !== undefined && !users.isEnabled)
        await addAdministrator(config.initialAdmin, call);
      return await propose(enableAuthChange(), call);
    },
    AuthDisable: (_request, call) => propose(authChange("disable"), call),
    UserAdd: async ({ name, password, options, hashedPassword }, call) => {
      const given = password === "" ? decodeHash(hashedPassword) : "";
      const fields =
        options?.noPassword === true
          ? { name, hasNoPassword: true }
          : { name, passwordHash: given || (await credentials.hash(password, call)) };
      return await propose(authChange("userAdd", fields), call);
    },
    UserDelete: (request, call) => propose(authChange("userDelete", request), call),
    UserChangePassword: async ({ name, password, hashedPassword }, call) => {
      const passwordHash =
        password === "" ? decodeHash(hashedPassword) : await credentials.hash(password, call);
      return await propose(authChange("userChangePassword", { name, passwordHash }), call);
    },
    UserGrantRole: ({ user: name, role }, call) => propose(authChange("userGrantRole", { name, role }), call),
    UserRevokeRole: (request, call) => propose(authChange("userRevokeRole", request), call),
    RoleAdd: ({ name: role }, call) => propose(authChange("roleAdd", { role }), call),
    RoleDelete: (request, call) => propose(authChange("roleDelete", request), call),
    RoleGrantPermission: ({ name: role, perm: permission }, call) =>
      propose(authChange("roleGrantPermission", { role, permission }), call),
    RoleRevokePermission: ({ role, ...range }, call) =>
      propose(authChange("roleRevokePermission", { role, permission: { permType: 0, ...range } }), call),
  };
}
