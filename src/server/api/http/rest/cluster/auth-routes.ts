/** The routes under `/v1/auth`, which issue and revoke tokens and describe the user of a request. */

import { z } from "zod";
import { permissionType, type Permission as StoredPermission } from "../../../../../codec/index.ts";
import type { Identity, Permission } from "../../../../../lib/api/rest-types.ts";
import { EMPTY, OPEN_END, prefixEnd } from "../../../../../lib/bytes.ts";
import { RequestError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import { type Caller, ROOT } from "../../../../auth/index.ts";
import { type Authorizer, clusterVersionTokenRevocation } from "../../../../state/index.ts";
import { invalidRequest, ProblemError } from "../problem.ts";
import { logIn } from "../rest-call.ts";
import { defineRoute, type Route } from "../route.ts";
import { jsonKey, keyFields } from "../schemas.ts";

const credential = z.string().max(limits.restCredentialLengthMax);

const createToken = defineRoute({
  method: "POST",
  path: "/v1/auth/token",
  id: "createToken",
  tag: "Authentication",
  summary: "Get a token",
  description:
    "Verifies a password and returns a token for the header `Authorization: Bearer TOKEN`. All members accept the token.",
  rpc: "/etcdserverpb.Auth/Authenticate",
  body: z.strictObject({
    name: credential.describe("The user's name."),
    password: credential.describe("The user's password."),
  }),
  audited: ({ name }) => ({ name }),
  responses: { 200: { description: "The token.", schema: z.object({ token: z.string() }) } },
  errors: { 409: "Authentication is disabled." },
  async handle(request) {
    const { call, body } = request;
    return { status: 200, json: { token: await logIn(request, body.name, body.password, call, true) } };
  },
});

const revokeToken = defineRoute({
  method: "DELETE",
  path: "/v1/auth/token",
  id: "revokeToken",
  tag: "Authentication",
  summary: "Revoke a token",
  description:
    "Invalidates the token in the request's `Authorization` header on all members, and ends its streams and its waits for a lock or an election. The user's other tokens stay valid.",
  policy: { access: "user", servedBy: "voters" },
  responses: { 204: { description: "The token is revoked." } },
  errors: { 409: "Authentication is disabled, or the cluster has members of an earlier release." },
  async handle({ operations: { node, credentials }, call }) {
    if (!node.authorizer.users.isEnabled) throw new RequestError("authNotEnabled");
    if (node.clusterVersion < clusterVersionTokenRevocation) {
      throw new ProblemError(
        409,
        "upgrade-pending",
        "the cluster cannot revoke a token until all of its members are upgraded",
        "finish the upgrade, or change the user's password to revoke all of that user's tokens",
      );
    }
    if (!(await credentials.revokeToken(call)))
      throw invalidRequest(
        "the request has no token",
        "send the token to revoke as Authorization: Bearer TOKEN",
      );
    return { status: 204 };
  },
});

const permissionSchema = z
  .object({
    access: z.enum(["read", "write", "readwrite"]),
    match: z
      .enum(["key", "prefix", "range"])
      .describe("Whether it covers one key, all keys that start with it, or the keys from it up to `end`."),
    ...keyFields,
    end: z.object(keyFields).optional().describe("The first key after the range. Absent if there is none."),
  })
  .meta({ id: "Permission", description: "A range of keys that a user may read or write." });

const identitySchema = z
  .object({
    authEnabled: z.boolean(),
    user: z.string().optional().describe("Absent if authentication is disabled or no credentials were sent."),
    isRoot: z.boolean().describe("True if the user has the root role, or authentication is disabled."),
    roles: z.array(z.string()),
    permissions: z.array(permissionSchema).describe("The permissions of all of the user's roles."),
  })
  .meta({ id: "Identity", description: "The user that sent a request, and that user's permissions." });

const getIdentity = defineRoute({
  method: "GET",
  path: "/v1/auth/me",
  id: "getIdentity",
  tag: "Authentication",
  summary: "Get the current user",
  description:
    "Returns the user that sent the request, with roles and permissions. It also succeeds without credentials. The response is this member's local view, so it needs no leader and may lack a recent change.",
  policy: { access: "anyone", servedBy: "always" },
  responses: { 200: { description: "The user.", schema: identitySchema } },
  async handle({ operations, call }) {
    const caller = await operations.credentials.identifyCaller(call);
    return { status: 200, json: identityOf(caller, operations.node.authorizer) };
  },
});

function identityOf(caller: Caller | undefined, { users }: Authorizer): Identity {
  if (!users.isEnabled) return { authEnabled: false, isRoot: true, roles: [], permissions: [] };
  if (caller === undefined) return { authEnabled: true, isRoot: false, roles: [], permissions: [] };
  // A client certificate can name a user that does not exist.
  const roles = users.user(caller.user)?.roles ?? [];
  const permissions = roles.flatMap((name) =>
    name === ROOT ? [everything] : (users.role(name)?.permissions ?? []).map(permissionJson),
  );
  return { authEnabled: true, user: caller.user, isRoot: roles.includes(ROOT), roles, permissions };
}

const everything: Permission = { access: "readwrite", match: "prefix", key: "" };

/** Converts a permission from etcd's notation, a key and a range end, to its JSON document. */
function permissionJson({ permType, key, rangeEnd }: StoredPermission): Permission {
  const access =
    permType === permissionType.read ? "read" : permType === permissionType.write ? "write" : "readwrite";
  if (rangeEnd === EMPTY) return { access, match: "key", ...jsonKey(key) };
  // The smallest key is "\0", so the range that starts there and has no end contains all keys.
  if (key <= OPEN_END && rangeEnd === OPEN_END) return { ...everything, access };
  if (rangeEnd === prefixEnd(key)) return { access, match: "prefix", ...jsonKey(key) };
  const end = rangeEnd === OPEN_END ? {} : { end: jsonKey(rangeEnd) };
  return { access, match: "range", ...jsonKey(key), ...end };
}

export const authRoutes: readonly Route[] = [createToken, revokeToken, getIdentity];
