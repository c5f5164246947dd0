/**
 * Who may ask for what, written down from etcd's rules (semantics-cluster-maintenance-auth C2, C5, D, E). It imports nothing of the
 * server: a wrong row there is not a wrong row here.
 */
import { BAD_TOKEN, DENIED, type Grant, holds, NO_USER, type Span, spanOf } from "./auth-fixture.ts";
import { base64, type Json } from "./doors.ts";

/** The keys that there are, with their leases. The lease 4 has none. */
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
  stranger: [],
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
export const callers = ["nobody", ...badTokens, ...Object.keys(grantsOf), "root"];

/** What changes from call to call. */
export interface Facts {
  /** In which all the keys were made. */
  readonly revision: string;
  readonly memberId: string;
  readonly learnerId: string;
  /** No member has had it. */
  readonly freeUrl: string;
}

export interface Case {
  readonly request: Json;
  /** Without it: any user who is granted `reads` and `writes`. */
  readonly who?: "anyone" | "root" | { readonly rootAnd: string };
  readonly reads?: readonly Span[];
  readonly writes?: readonly Span[];
  /** Who is let in is told keys or values. */
  readonly tells?: true;
  /** Who is let in fails for this other reason. */
  readonly fails?: RegExp;
}

/** Every key, every end of a grant or of a request, and something just behind each: no two ranges here differ elsewhere. */
const places = [...keys, "\0", "a", "a/l", "a/lock/", "a/m", "a/vote/", "b", "c", "d"].flatMap((at) => [
  at,
  `${at}\0`,
]);

export function may(caller: string, type: "READ" | "WRITE", span: Span): boolean {
  const granted = (grantsOf[caller] ?? []).filter(([its]) => its.includes(type));
  const isGranted = (at: string): boolean => granted.some(([, ...its]) => holds(its, at));
  return caller === "root" || [span[0], ...places].filter((at) => holds(span, at)).every(isGranted);
}

/** Undefined: the caller is let in. */
export function refusalFor(caller: string, { who, reads = [], writes = [] }: Case): string | undefined {
  if (who === "anyone" || caller === "root") return undefined;
  if (caller === "nobody") return NO_USER;
  if (badTokens.includes(caller)) return BAD_TOKEN;
  if (who !== undefined) return who !== "root" && who.rootAnd === caller ? undefined : DENIED;
  const isGranted =
    reads.every((span) => may(caller, "READ", span)) && writes.every((span) => may(caller, "WRITE", span));
  return isGranted ? undefined : DENIED;
}

const spans: readonly Span[] = [["a/key"], ["a", "c"], ["a/key", "\0"], ["c", "d"], ["\0", "\0"]];
const keysOf = (lease: number): Span[] => keys.filter((key) => leaseOfKey[key] === lease).map((key) => [key]);
const under = (name: string): Span => [`${name}/`, `${name}0`];
const ofRoot = (request: Json = {}, fails?: RegExp): Case[] => [
  { request, who: "root", ...(fails && { fails }) },
];
const ofAnyone: Case[] = [{ request: {}, who: "anyone" }];

const ranges: Case[] = [
  ...spans.map((span): Case => ({ request: spanOf(...span), reads: [span], tells: true })),
  { request: { ...spanOf("a", "c"), serializable: true, keys_only: true }, reads: [["a", "c"]], tells: true },
  { request: { ...spanOf("a", "c"), count_only: true }, reads: [["a", "c"]] },
];
const key = base64("a/key");
const puts: Case[] = [
  { request: { key }, writes: [["a/key"]] },
  { request: { key, prev_kv: true }, writes: [["a/key"]], reads: [["a/key"]], tells: true },
  { request: { key, ignore_value: true, ignore_lease: true }, writes: [["a/key"]] },
  { request: { key, lease: 2 }, writes: [["a/key"], ...keysOf(2)] },
];
const deletes = spans.slice(0, 3).flatMap((span): Case[] => [
  { request: spanOf(...span), writes: [span] },
  { request: { ...spanOf(...span), prev_kv: true }, writes: [span], reads: [span], tells: true },
]);

/** The operation in the branch that is taken, in the other one, and in a transaction within. */
function inTransactions(field: string, { request, tells, ...needs }: Case): Case[] {
  const operations = [{ [field]: request }];
  return [
    { ...needs, ...(tells && { tells }), request: { success: operations } },
    { ...needs, request: { failure: operations } },
    { ...needs, ...(tells && { tells }), request: { success: [{ request_txn: { success: operations } }] } },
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

const ofLeases = [1, 2, 3, 4].map((ID): Case => ({ request: { ID }, writes: keysOf(ID) }));
const [lock, vote] = [base64("a/lock"), base64("a/vote")];
const ofLeader: Case[] = [{ request: { name: vote }, reads: [under("a/vote")], tells: true }];
const leaderAt = (rev: string): Json => ({ name: vote, key: base64("a/vote/1"), rev, lease: 1 });

/** For each RPC, requests that do something when they are let in. The user and the role `spare` are there to be changed. */
export const casesOf: Readonly<Record<string, (facts: Facts) => Case[]>> = {
  "KV/Range": () => ranges,
  "KV/RangeStream": () => ranges,
  "KV/Put": () => puts,
  "KV/DeleteRange": () => deletes,
  "KV/Txn": () => transactions,
  "KV/Compact": ({ revision }) => ofRoot({ revision }),
  "Watch/Watch": ({ revision }) =>
    spans.map((span) => ({
      request: { create_request: { ...spanOf(...span), start_revision: revision, prev_kv: true } },
      reads: [span],
      tells: true,
    })),
  "Lease/LeaseGrant": () => [{ request: { TTL: 600 } }],
  "Lease/LeaseRevoke": () => ofLeases,
  "Lease/LeaseKeepAlive": () => ofLeases,
  "Lease/LeaseTimeToLive": () => [
    { request: { ID: 2 } },
    ...[1, 2, 3].map((ID): Case => ({ request: { ID, keys: true }, reads: keysOf(ID), tells: true })),
  ],
  "Lease/LeaseLeases": () => [{ request: {}, reads: [1, 2, 3].flatMap(keysOf) }],
  "Cluster/MemberAdd": ({ freeUrl }) => ofRoot({ peerURLs: [freeUrl], isLearner: true }),
  "Cluster/MemberRemove": ({ learnerId }) => ofRoot({ ID: learnerId }),
  "Cluster/MemberUpdate": ({ learnerId, freeUrl }) => ofRoot({ ID: learnerId, peerURLs: [freeUrl] }),
  "Cluster/MemberList": () => [{ request: {} }, { request: { linearizable: true } }],
  "Cluster/MemberPromote": ({ learnerId }) => ofRoot({ ID: learnerId }, /in sync with leader/),
  "Maintenance/Alarm": ({ memberId }) => [
    { request: { action: "GET" } },
    ...ofRoot({ action: "ACTIVATE", memberID: memberId, alarm: "NOSPACE" }),
    ...ofRoot({ action: "DEACTIVATE", memberID: memberId, alarm: "NOSPACE" }),
    // Nor is it told which members there are.
    ...ofRoot({ action: "ACTIVATE", memberID: 5, alarm: "NOSPACE" }, /member not found/),
  ],
  "Maintenance/Status": () => [{ request: {} }],
  "Maintenance/Defragment": () => ofRoot(),
  "Maintenance/Hash": () => ofRoot(),
  "Maintenance/HashKV": () => ofRoot(),
  "Maintenance/Snapshot": () => [{ request: {}, who: "root", tells: true }],
  "Maintenance/MoveLeader": ({ memberId }) => ofRoot({ targetID: memberId }),
  "Maintenance/Downgrade": () => ofRoot({ action: "VALIDATE", version: "1.0" }, /downgrade/i),
  "Auth/AuthEnable": () => ofRoot(),
  "Auth/AuthDisable": () => ofRoot(),
  "Auth/AuthStatus": () => ofAnyone,
  "Auth/Authenticate": () => [
    { request: { name: "stranger", password: "stranger" }, who: "anyone" },
    { request: { name: "root", password: "" }, who: "anyone", fails: /invalid user ID or password/ },
    { request: { name: "none", password: "" }, who: "anyone", fails: /invalid user ID or password/ },
  ],
  "Auth/UserAdd": () => ofRoot({ name: "new", password: "new" }),
  "Auth/UserGet": () => [
    { request: { name: "partly" }, who: { rootAnd: "partly" } },
    ...ofRoot({ name: "none" }, /user name not found/),
  ],
  "Auth/UserList": () => ofRoot(),
  "Auth/UserDelete": () => ofRoot({ name: "spare" }),
  "Auth/UserChangePassword": () => ofRoot({ name: "spare", password: "other" }),
  "Auth/UserGrantRole": () => ofRoot({ user: "spare", role: "root" }),
  "Auth/UserRevokeRole": () => ofRoot({ name: "spare", role: "spare0" }),
  "Auth/RoleAdd": () => ofRoot({ name: "new" }),
  "Auth/RoleGet": () => [
    { request: { role: "partly0" }, who: { rootAnd: "partly" } },
    ...ofRoot({ role: "none" }, /role name not found/),
  ],
  "Auth/RoleList": () => ofRoot(),
  "Auth/RoleDelete": () => ofRoot({ role: "spare0" }),
  "Auth/RoleGrantPermission": () => ofRoot({ name: "spare0", perm: { permType: "WRITE", key } }),
  "Auth/RoleRevokePermission": () => ofRoot({ role: "spare0", key: base64("z") }),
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
      tells: true,
    },
    { request: { name: lock, lease: 4 }, reads: [under("a/lock")], writes: [["a/lock/4"]] },
  ],
  "Election/Proclaim": ({ revision }) => [
    { request: { leader: leaderAt(revision), value: key }, reads: [["a/vote/1"]], writes: keysOf(1) },
  ],
  "Election/Leader": () => ofLeader,
  "Election/Observe": () => ofLeader,
  "Election/Resign": ({ revision }) => [
    { request: { leader: leaderAt(revision) }, reads: [["a/vote/1"]], writes: [["a/vote/1"]] },
  ],
  "Health/Check": () => ofAnyone,
  "Health/List": () => ofAnyone,
  "Health/Watch": () => ofAnyone,
};
