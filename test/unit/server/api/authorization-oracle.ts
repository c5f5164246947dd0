/**
 * The expected authorization outcome of every RPC for every kind of caller, following etcd's rules. This file
 * imports no server code, so a mistake in the server's tables is not repeated here.
 */

import { base64, type Json } from "./api-clients.ts";
import { BAD_TOKEN, DENIED, type Grant, NO_USER, rangeContains, type Span, spanOf } from "./auth-fixture.ts";

/** The keys in the store, with their lease ids. Lease 4 exists but has no keys. */
export const leaseOfKey: Readonly<Record<string, number>> = {
  "a/free": 0,
  "a/key": 1,
  "a/vote/1": 1,
  "a/shared": 2,
  "b/shared": 2,
  "c/key": 3,
};
export const keys = Object.keys(leaseOfKey);
export const secretOf = (key: string): string => `secret ${keys.indexOf(key)}`;

export const grantsOf: Readonly<Record<string, readonly Grant[]>> = {
  unprivileged: [],
  inside: [
    ["READWRITE", "a", "b"],
    ["READWRITE", "b", "c"],
  ],
  partly: [["READWRITE", "a", "b"]],
  gapped: [
    ["READWRITE", "a", "a/l"],
    ["READWRITE", "a/m", "c"],
  ],
  single: [["READWRITE", "a/key"]],
  outside: [["READWRITE", "c", "\0"]],
  reader: [["READ", "\0", "\0"]],
  writer: [["WRITE", "\0", "\0"]],
  almighty: [["READWRITE", "\0", "\0"]],
};
export const badTokens = ["made up", "forged", "expired", "of an earlier password", "of a removed user"];
export const callers = ["anonymous", ...badTokens, ...Object.keys(grantsOf), "root"];

/** Values that change during the test and are needed to build requests. */
export interface ClusterState {
  /** The revision at which all keys were created. */
  readonly revision: string;
  readonly memberId: string;
  readonly learnerId: string;
  /** A peer URL that no member has used. */
  readonly freeUrl: string;
}

export interface Case {
  readonly request: Json;
  /**
   * The required access. If omitted, any user with permission for `reads` and `writes` is authorized. With
   * "optional", credentials may be missing but not invalid.
   */
  readonly access?: "anyone" | "optional" | "root" | { readonly rootAnd: string };
  readonly reads?: readonly Span[];
  /** Keys of which the caller must be allowed to read at least one, for a request that covers what the caller may read. */
  readonly readsAnyOf?: readonly string[];
  readonly writes?: readonly Span[];
  /** Set if the response to an authorized caller contains keys or values. */
  readonly returnsData?: true;
  /** The error that an authorized caller gets for a reason other than permissions. */
  readonly fails?: RegExp;
}

/**
 * Sample keys that distinguish all ranges used here: every key, every range bound, and the successor of each.
 */
const places = [...keys, "\0", "a", "a/l", "a/lock/", "a/m", "a/vote/", "b", "c", "d"].flatMap((at) => [
  at,
  `${at}\0`,
]);

export function may(caller: string, type: "READ" | "WRITE", span: Span): boolean {
  const granted = (grantsOf[caller] ?? []).filter(([its]) => its.includes(type));
  const isGranted = (at: string): boolean => granted.some(([, ...its]) => rangeContains(its, at));
  return caller === "root" || [span[0], ...places].filter((at) => rangeContains(span, at)).every(isGranted);
}

/** Returns the error that the caller must get, or undefined if the caller is authorized. */
export function expectedRejection(
  caller: string,
  { access, reads = [], readsAnyOf, writes = [] }: Case,
): string | undefined {
  if (access === "anyone" || caller === "root") return undefined;
  if (access === "optional") return badTokens.includes(caller) ? BAD_TOKEN : undefined;
  if (caller === "anonymous") return NO_USER;
  if (badTokens.includes(caller)) return BAD_TOKEN;
  if (access !== undefined) return access !== "root" && access.rootAnd === caller ? undefined : DENIED;
  if (readsAnyOf?.some((key) => may(caller, "READ", [key])) === false) return DENIED;
  const isGranted =
    reads.every((span) => may(caller, "READ", span)) && writes.every((span) => may(caller, "WRITE", span));
  return isGranted ? undefined : DENIED;
}

const spans: readonly Span[] = [["a/key"], ["a", "c"], ["a/key", "\0"], ["c", "d"], ["\0", "\0"]];
const keysOf = (lease: number): Span[] => keys.filter((key) => leaseOfKey[key] === lease).map((key) => [key]);
const under = (name: string): Span => [`${name}/`, `${name}0`];
const rootOnly = (request: Json = {}, fails?: RegExp): Case[] => [
  { request, access: "root", ...(fails && { fails }) },
];
const openToAnyone: Case[] = [{ request: {}, access: "anyone" }];

const ranges: Case[] = [
  ...spans.map((span): Case => ({ request: spanOf(...span), reads: [span], returnsData: true })),
  {
    request: { ...spanOf("a", "c"), serializable: true, keys_only: true },
    reads: [["a", "c"]],
    returnsData: true,
  },
  { request: { ...spanOf("a", "c"), count_only: true }, reads: [["a", "c"]] },
];
const key = base64("a/key");
const puts: Case[] = [
  { request: { key }, writes: [["a/key"]] },
  { request: { key, prev_kv: true }, writes: [["a/key"]], reads: [["a/key"]], returnsData: true },
  { request: { key, ignore_value: true, ignore_lease: true }, writes: [["a/key"]] },
  { request: { key, lease: 2 }, writes: [["a/key"], ...keysOf(2)] },
];
const deletes = spans.slice(0, 3).flatMap((span): Case[] => [
  { request: spanOf(...span), writes: [span] },
  { request: { ...spanOf(...span), prev_kv: true }, writes: [span], reads: [span], returnsData: true },
]);

/**
 * Returns cases with the operation in the success branch, in the failure branch, and in a nested transaction.
 */
function inTransactions(field: string, { request, returnsData, ...needs }: Case): Case[] {
  const operations = [{ [field]: request }];
  return [
    { ...needs, ...(returnsData && { returnsData }), request: { success: operations } },
    { ...needs, request: { failure: operations } },
    {
      ...needs,
      ...(returnsData && { returnsData }),
      request: { success: [{ request_txn: { success: operations } }] },
    },
  ];
}

const compare = [{ ...spanOf("a", "c"), target: "VERSION", result: "GREATER", version: 0 }];
const transactions: Case[] = [
  { request: {} },
  { request: { compare }, reads: [["a", "c"]] },
  { request: { failure: [{ request_txn: { compare } }] }, reads: [["a", "c"]] },
  ...inTransactions("request_range", ranges[1] as Case),
  ...inTransactions("request_put", puts[1] as Case),
  ...inTransactions("request_put", puts[3] as Case),
  ...inTransactions("request_delete_range", deletes[3] as Case),
];

const leaseCases = [1, 2, 3, 4].map((ID): Case => ({ request: { ID }, writes: keysOf(ID) }));
const [lock, vote] = [base64("a/lock"), base64("a/vote")];
const leaderCases: Case[] = [{ request: { name: vote }, reads: [under("a/vote")], returnsData: true }];
const leaderAt = (rev: string): Json => ({ name: vote, key: base64("a/vote/1"), rev, lease: 1 });

/**
 * For each RPC, requests that have an effect if they are authorized. The user `spare` and its role exist to
 * be modified.
 */
export const casesOf: Readonly<Record<string, (cluster: ClusterState) => Case[]>> = {
  "KV/Range": () => ranges,
  "KV/RangeStream": () => ranges,
  "KV/Put": () => puts,
  "KV/DeleteRange": () => deletes,
  "KV/Txn": () => transactions,
  "KV/Compact": ({ revision }) => rootOnly({ revision }),
  "Watch/Watch": ({ revision }) =>
    spans.map((span) => ({
      request: { create_request: { ...spanOf(...span), start_revision: revision, prev_kv: true } },
      reads: [span],
      returnsData: true,
    })),
  "Lease/LeaseGrant": () => [{ request: { TTL: 600 } }],
  "Lease/LeaseRevoke": () => leaseCases,
  "Lease/LeaseKeepAlive": () => leaseCases,
  "Lease/LeaseTimeToLive": () => [
    { request: { ID: 2 } },
    ...[1, 2, 3].map((ID): Case => ({ request: { ID, keys: true }, reads: keysOf(ID), returnsData: true })),
  ],
  "Lease/LeaseLeases": () => [{ request: {}, reads: [1, 2, 3].flatMap(keysOf) }],
  "Cluster/MemberAdd": ({ freeUrl }) => rootOnly({ peerURLs: [freeUrl], isLearner: true }),
  "Cluster/MemberRemove": ({ learnerId }) => rootOnly({ ID: learnerId }),
  "Cluster/MemberUpdate": ({ learnerId, freeUrl }) => rootOnly({ ID: learnerId, peerURLs: [freeUrl] }),
  "Cluster/MemberList": () => [{ request: {} }, { request: { linearizable: true } }],
  "Cluster/MemberPromote": ({ learnerId }) => rootOnly({ ID: learnerId }, /in sync with leader/),
  "Maintenance/Alarm": ({ memberId }) => [
    { request: { action: "GET" } },
    ...rootOnly({ action: "ACTIVATE", memberID: memberId, alarm: "NOSPACE" }),
    ...rootOnly({ action: "DEACTIVATE", memberID: memberId, alarm: "NOSPACE" }),
    // An unauthorized caller must not learn which members exist.
    ...rootOnly({ action: "ACTIVATE", memberID: 5, alarm: "NOSPACE" }, /member not found/),
  ],
  "Maintenance/Status": () => [{ request: {} }],
  "History/Changes": ({ revision }) =>
    [...spans.map((span) => [span]), [["a/key"], ["c/key"]] as Span[]].map((reads) => ({
      request: { ranges: reads.map((span) => spanOf(...span)), to_revision: revision, prev_kv: true },
      reads,
      returnsData: true,
    })),
  "History/ReadableRanges": () => [{ request: spanOf("\0", "\0") }],
  "History/PastRange": ({ revision }) =>
    spans.map((span) => ({ request: { ...spanOf(...span), revision }, reads: [span], returnsData: true })),
  "History/ChangeLogUsage": () => rootOnly(),
  "History/AuthChanges": () => rootOnly(),
  "History/Forget": ({ revision }) => rootOnly({ revision }),
  "History/CommitTimes": () => [{ request: { revisions: [1] } }],
  "Timeline/Timelines": () => [{ request: {} }],
  "History/Stamps": ({ revision }) =>
    [["a/key"], ["b/none"], ["a/key", "c/key"]].map((asked) => ({
      request: { versions: asked.map((each) => ({ key: base64(each), revision })) },
      reads: asked.map((each): Span => [each]),
    })),
  "Quota/QuotaSet": () => rootOnly({ prefix: base64("z/"), max_keys: 1 }),
  "Quota/QuotaRemove": () => rootOnly({ prefix: base64("none/") }, /has no quota/),
  "Quota/QuotaList": () => [{ request: {} }],
  "Maintenance/Defragment": () => rootOnly(),
  "Maintenance/Hash": () => rootOnly(),
  "Maintenance/HashKV": () => rootOnly(),
  "Maintenance/Snapshot": () => [{ request: {}, access: "root", returnsData: true }],
  "Archive/Follow": () => rootOnly({ position: { timeline_id: "other" } }, /another timeline/),
  "Archive/Archived": () => rootOnly(),
  "Backup/BackupSaved": () => rootOnly(),
  "Maintenance/MoveLeader": ({ memberId }) => rootOnly({ targetID: memberId }),
  "Maintenance/Downgrade": () => rootOnly({ action: "VALIDATE", version: "1.0" }, /downgrade/i),
  "Auth/AuthEnable": () => rootOnly(),
  "Auth/AuthDisable": () => rootOnly(),
  "Auth/AuthStatus": () => openToAnyone,
  "Auth/Authenticate": () => [
    { request: { name: "unprivileged", password: "unprivileged" }, access: "anyone" },
    { request: { name: "root", password: "" }, access: "anyone", fails: /invalid user ID or password/ },
    { request: { name: "none", password: "" }, access: "anyone", fails: /invalid user ID or password/ },
  ],
  "Auth/UserAdd": () => rootOnly({ name: "new", password: "new" }),
  "Auth/UserGet": () => [
    { request: { name: "partly" }, access: { rootAnd: "partly" } },
    ...rootOnly({ name: "none" }, /user name not found/),
  ],
  "Auth/UserList": () => rootOnly(),
  "Auth/UserDelete": () => rootOnly({ name: "spare" }),
  "Auth/UserChangePassword": () => rootOnly({ name: "spare", password: "other" }),
  "Auth/UserGrantRole": () => rootOnly({ user: "spare", role: "root" }),
  "Auth/UserRevokeRole": () => rootOnly({ name: "spare", role: "spare0" }),
  "Auth/RoleAdd": () => rootOnly({ name: "new" }),
  "Auth/RoleGet": () => [
    { request: { role: "partly0" }, access: { rootAnd: "partly" } },
    ...rootOnly({ role: "none" }, /role name not found/),
  ],
  "Auth/RoleList": () => rootOnly(),
  "Auth/RoleDelete": () => rootOnly({ role: "spare0" }),
  "Auth/RoleGrantPermission": () => rootOnly({ name: "spare0", perm: { permType: "WRITE", key } }),
  "Auth/RoleRevokePermission": () => rootOnly({ role: "spare0", key: base64("z") }),
  "Lock/Lock": () =>
    [0, 2, 4].map((lease) => ({
      request: { name: lock, lease },
      reads: [under("a/lock")],
      writes: [[`a/lock/${lease}`], ...(lease === 0 ? [] : keysOf(lease))],
    })),
  "Lock/Unlock": () => [{ request: { key }, writes: [["a/key"]] }],
  "Election/Campaign": () => [
    {
      request: { name: vote, lease: 1, value: key },
      reads: [under("a/vote")],
      writes: keysOf(1),
      returnsData: true,
    },
    { request: { name: lock, lease: 4 }, reads: [under("a/lock")], writes: [["a/lock/4"]] },
  ],
  "Election/Proclaim": ({ revision }) => [
    { request: { leader: leaderAt(revision), value: key }, reads: [["a/vote/1"]], writes: keysOf(1) },
  ],
  "Election/Leader": () => leaderCases,
  "Election/Observe": () => leaderCases,
  "Election/Resign": ({ revision }) => [
    { request: { leader: leaderAt(revision) }, reads: [["a/vote/1"]], writes: [["a/vote/1"]] },
  ],
  "Health/Check": () => openToAnyone,
  "Health/List": () => openToAnyone,
  "Health/Watch": () => openToAnyone,
};

/** A REST request. `request` is the JSON body, or is ignored if the method has none. */
export interface RestCase extends Case {
  /** The path after `/v1/`, with the query. */
  readonly target: string;
}

const restCase = (target: string, needs: Partial<Case> = {}): RestCase => ({ target, request: {}, ...needs });

/** Returns cases with the operation in the then branch, in the else branch, and in a nested transaction. */
function inRestTransactions(operation: Json, { returnsData, ...needs }: Partial<Case>): RestCase[] {
  const branch = (name: "then" | "else", item = operation): Json => ({ [name]: [item] });
  const nested = branch("then", { txn: branch("then") });
  return [
    restCase("txn", { ...needs, ...(returnsData && { returnsData }), request: branch("then") }),
    restCase("txn", { ...needs, request: branch("else") }),
    restCase("txn", { ...needs, ...(returnsData && { returnsData }), request: nested }),
  ];
}

/** For REST routes, named by method and path, requests that have an effect if they are authorized. */
export const restCasesOf: Readonly<Record<string, (cluster: ClusterState) => RestCase[]>> = {
  "POST /v1/auth/token": () => [
    restCase("auth/token", { request: { name: "unprivileged", password: "unprivileged" }, access: "anyone" }),
    restCase("auth/token", { request: { name: "root", password: "" }, access: "anyone", fails: /^401/ }),
  ],
  "DELETE /v1/auth/token": () => [restCase("auth/token")],
  "GET /v1/auth/me": () => [restCase("auth/me", { access: "optional" })],
  // The request is repeated, because a collection that is cached for one caller must not be served to all.
  "GET /v1/cluster": () => [restCase("cluster"), restCase("cluster")],
  "GET /v1/quotas": () => [restCase("quotas")],
  "GET /v1/members": () => [restCase("members"), restCase("members?serializable")],
  "POST /v1/members": ({ freeUrl }) => [
    restCase("members", { request: { peerUrls: [freeUrl], isLearner: true }, access: "root" }),
    restCase("members", { request: { peerUrls: [freeUrl], isLearner: true, number: 7 }, access: "root" }),
  ],
  "DELETE /v1/members/{id}": ({ learnerId }) => [
    restCase(`members/${BigInt(learnerId).toString(16)}`, { access: "root" }),
    restCase("members/5", { access: "root", fails: /404 member-not-found/ }),
  ],
  "POST /v1/members/{id}/promote": ({ learnerId }) => [
    restCase(`members/${BigInt(learnerId).toString(16)}/promote`, {
      access: "root",
      fails: /409 learner-not-ready/,
    }),
  ],
  "GET /v1/watch/{key}": ({ revision }) => [
    restCase("watch/b", { reads: [["b"]] }),
    restCase("watch/a/key?initial", { reads: [["a/key"]], returnsData: true }),
    restCase("watch/?prefix&initial&keysOnly", { reads: [["\0", "\0"]], returnsData: true }),
    restCase(`watch/a/?prefix&revision=${revision}`, { reads: [under("a")], returnsData: true }),
  ],
  "GET /v1/history/{key}": () => [
    restCase("history/a/key", { reads: [["a/key"]], returnsData: true }),
    restCase("history/?key=c/key&keysOnly", { reads: [["c/key"]], returnsData: true }),
    // An unauthorized caller must not learn whether a key has ever existed.
    restCase("history/b", { reads: [["b"]] }),
  ],
  "GET /v1/changes": () => [
    restCase("changes?prefix=a/free", { readsAnyOf: ["a/free"], returnsData: true }),
    // Some users may read only keys with leases, which are in no change set.
    restCase("changes", { readsAnyOf: keys }),
  ],
  "GET /v1/changes/keys": ({ revision }) => [
    restCase(`changes/keys?from=${revision}&prefix=c/`, { readsAnyOf: ["c/key"], returnsData: true }),
    restCase(`changes/keys?from=${revision}`, { readsAnyOf: keys, returnsData: true }),
  ],
  "GET /v1/changes/auth": () => [restCase("changes/auth?operations=1-k3j9x2ab7q", { access: "root" })],
  "GET /v1/changes/revision": () => [
    restCase("changes/revision"),
    restCase("changes/revision?at=2020-01-01T00:00:00Z"),
  ],
  "POST /v1/txn": () => [
    restCase("txn"),
    restCase("txn", { request: { if: [{ key: "a/key", version: 0, op: ">" }] }, reads: [["a/key"]] }),
    ...inRestTransactions({ get: { key: "a", rangeEnd: "c" } }, { reads: [["a", "c"]], returnsData: true }),
    ...inRestTransactions(
      { put: { key: "a/key", value: "", lease: "2" } },
      { writes: [["a/key"], ...keysOf(2)] },
    ),
    ...inRestTransactions(
      { delete: { key: "a/", prefix: true, previous: true } },
      { reads: [under("a")], writes: [under("a")], returnsData: true },
    ),
  ],
  // The list leaves out what the caller may not read.
  "GET /v1/leases": () => [restCase("leases?limit=1"), restCase("leases?keys")],
  "POST /v1/leases": () => [restCase("leases", { request: { ttlSeconds: 600 } })],
  "GET /v1/leases/{id}": () => [
    restCase("leases/2?keys=false"),
    restCase("leases/4"),
    restCase("leases/5", { fails: /404 lease-not-found/ }),
    // The number of keys covers all pages, so a page of readable keys is not enough.
    ...[1, 2, 3].map((id) => restCase(`leases/${id}?limit=1`, { reads: keysOf(id), returnsData: true })),
  ],
  "DELETE /v1/leases/{id}": () => [1, 2, 3, 4].map((id) => restCase(`leases/${id}`, { writes: keysOf(id) })),
  "POST /v1/leases/{id}/keepalive": () =>
    [1, 2, 3, 4].map((id) => restCase(`leases/${id}/keepalive`, { writes: keysOf(id) })),
};
