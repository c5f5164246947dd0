/** Random calls to the real etcd services for the differential test. */

import {
  alarmType,
  type Compare,
  encodeAlarmRequest,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodeHashKvRequest,
  encodeHealthCheckRequest,
  encodeLeaseGrantRequest,
  encodeLeaseKeepAliveRequest,
  encodeLeaseRevokeRequest,
  encodeLeaseTimeToLiveRequest,
  encodeMemberAddRequest,
  encodeMemberPromoteRequest,
  encodeMemberRemoveRequest,
  encodeMemberUpdateRequest,
  encodeMoveLeaderRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  encodeWatchRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../../../src/codec/index.ts";
import { type ByteString, EMPTY, fromUtf8, OPEN_END } from "../../../src/lib/bytes.ts";
import type { Random } from "../random.ts";
import { SYNTHETIC } from "../synthetic-methods.ts";
import type { RawPlan, Step } from "./call-plan.ts";
import { framed, grpcHeaders, pieces } from "./plan-parts.ts";

const KEYS = 12;
/** A snapshot contains the remaining time of each lease, so its bytes depend on the time. */
const SNAPSHOT = "/etcdserverpb.Maintenance/Snapshot";
/** Rejects every random request and changes nothing. */
const DOWNGRADE = "/etcdserverpb.Maintenance/Downgrade";

interface StoreRecipe {
  readonly weight: number;
  readonly path: string;
  request(draw: Random): Buffer;
}

const key = (draw: Random): ByteString => (draw.oneIn(20) ? EMPTY : fromUtf8(`key/${draw.below(KEYS)}`));

function rangeEnd(draw: Random): ByteString {
  return draw.pick([EMPTY, EMPTY, fromUtf8("key0"), fromUtf8("key/5"), OPEN_END]);
}

/** Returns mostly 0, and otherwise a revision that may be current, compacted or in the future. */
function revision(draw: Random): number {
  return draw.oneIn(3) ? draw.pick([1, 2, 5, 20, 100, 1_000, 1_000_000, -1]) : 0;
}

const leaseId = (draw: Random): bigint => BigInt(draw.pick([0, 0, 0, 1, 2, 3, 99]));

function rangeOf(draw: Random): RangeRequest {
  return {
    key: key(draw),
    rangeEnd: rangeEnd(draw),
    limit: draw.pick([0, 0, 1, 3, 1_000, -1]),
    revision: revision(draw),
    sortOrder: draw.pick([0, 0, 0, 1, 2, 9]),
    sortTarget: draw.pick([0, 0, 0, 1, 2, 3, 4, 9]),
    serializable: draw.oneIn(3),
    keysOnly: draw.oneIn(5),
    countOnly: draw.oneIn(5),
    minModRevision: draw.oneIn(8) ? draw.below(100) : 0,
    maxModRevision: draw.oneIn(8) ? draw.below(100) : 0,
    minCreateRevision: draw.oneIn(8) ? draw.below(100) : 0,
    maxCreateRevision: draw.oneIn(8) ? draw.below(100) : 0,
  };
}

function putOf(draw: Random): PutRequest {
  return {
    key: key(draw),
    value: fromUtf8(draw.oneIn(30) ? "large ".repeat(3_000) : draw.text(20)),
    lease: leaseId(draw),
    prevKv: draw.oneIn(3),
    ignoreValue: draw.oneIn(10),
    ignoreLease: draw.oneIn(10),
  };
}

function opOf(draw: Random, depth: number): RequestOp {
  switch (draw.below(depth > 0 ? 8 : 7)) {
    case 0:
    case 1:
    case 2:
      return { case: "put", request: putOf(draw) };
    case 3:
    case 4:
      return { case: "range", request: rangeOf(draw) };
    case 5:
      return {
        case: "deleteRange",
        request: { key: key(draw), rangeEnd: rangeEnd(draw), prevKv: draw.oneIn(2) },
      };
    case 6:
      return draw.oneIn(10) ? { case: undefined } : { case: "put", request: putOf(draw) };
    default:
      return { case: "txn", request: txnOf(draw, depth - 1) };
  }
}

function compareOf(draw: Random): Compare {
  const union = draw.pick<Compare["union"]>([
    { case: "version", value: draw.below(4) },
    { case: "createRevision", value: draw.below(200) },
    { case: "modRevision", value: draw.below(200) },
    { case: "value", value: fromUtf8(draw.text(3)) },
    { case: "lease", value: leaseId(draw) },
    { case: undefined },
  ]);
  return { result: draw.below(4), target: draw.below(5), key: key(draw), rangeEnd: rangeEnd(draw), union };
}

function txnOf(draw: Random, depth: number): TxnRequest {
  const ops = (): RequestOp[] =>
    Array.from({ length: draw.oneIn(200) ? 130 : draw.below(4) }, () => opOf(draw, depth));
  return {
    compare: Array.from({ length: draw.below(3) }, () => compareOf(draw)),
    success: ops(),
    failure: ops(),
  };
}

const empty = (): Buffer => Buffer.alloc(0);
const memberIds = [2n, 9n, 77n, 0xfedc_ba98_7654_3210n, 5n] as const;
const url = (draw: Random): string[] => [
  draw.pick(["http://127.0.0.1:2380", "http://127.0.0.1:99", "bad", "unix://x"]),
];

const recipes: readonly StoreRecipe[] = [
  { weight: 30, path: "/etcdserverpb.KV/Put", request: (draw) => encodePutRequest(putOf(draw)) },
  { weight: 30, path: "/etcdserverpb.KV/Range", request: (draw) => encodeRangeRequest(rangeOf(draw)) },
  { weight: 8, path: "/etcdserverpb.KV/RangeStream", request: (draw) => encodeRangeRequest(rangeOf(draw)) },
  {
    weight: 10,
    path: "/etcdserverpb.KV/DeleteRange",
    request: (draw) =>
      encodeDeleteRangeRequest({ key: key(draw), rangeEnd: rangeEnd(draw), prevKv: draw.oneIn(2) }),
  },
  { weight: 20, path: "/etcdserverpb.KV/Txn", request: (draw) => encodeTxnRequest(txnOf(draw, 2)) },
  {
    weight: 4,
    path: "/etcdserverpb.KV/Compact",
    request: (draw) =>
      encodeCompactionRequest({
        revision: draw.pick([0, 1, 10, 50, 200, 1_000, 10_000]),
        physical: draw.oneIn(2),
      }),
  },
  {
    weight: 5,
    path: "/etcdserverpb.Lease/LeaseGrant",
    request: (draw) =>
      encodeLeaseGrantRequest({
        id: BigInt(draw.pick([0, 1, 2, 3])),
        ttl: draw.pick([1_000_000, 2_000_000, 9_000_000_001, 5_000_000]),
      }),
  },
  {
    weight: 3,
    path: "/etcdserverpb.Lease/LeaseRevoke",
    request: (draw) => encodeLeaseRevokeRequest({ id: leaseId(draw) }),
  },
  {
    weight: 3,
    path: "/etcdserverpb.Lease/LeaseTimeToLive",
    request: (draw) => encodeLeaseTimeToLiveRequest({ id: leaseId(draw), keys: draw.oneIn(2) }),
  },
  { weight: 2, path: "/etcdserverpb.Lease/LeaseLeases", request: empty },
  { weight: 2, path: "/etcdserverpb.Cluster/MemberList", request: empty },
  {
    weight: 1,
    path: "/etcdserverpb.Cluster/MemberAdd",
    request: (draw) => encodeMemberAddRequest({ peerUrls: url(draw), isLearner: draw.oneIn(2) }),
  },
  {
    weight: 2,
    path: "/etcdserverpb.Cluster/MemberRemove",
    request: (draw) => encodeMemberRemoveRequest({ id: draw.pick([77n, 5n]) }),
  },
  {
    weight: 1,
    path: "/etcdserverpb.Cluster/MemberUpdate",
    request: (draw) => encodeMemberUpdateRequest({ id: draw.pick(memberIds), peerUrls: url(draw) }),
  },
  {
    weight: 1,
    path: "/etcdserverpb.Cluster/MemberPromote",
    request: (draw) => encodeMemberPromoteRequest({ id: draw.pick(memberIds) }),
  },
  {
    weight: 3,
    path: "/etcdserverpb.Maintenance/Alarm",
    request: (draw) =>
      encodeAlarmRequest({
        // Alarms are raised less often than they are cleared, so that most puts succeed.
        action: draw.oneIn(8) ? 1 : draw.pick([0, 2]),
        memberId: draw.pick([2n, 9n]),
        alarm: draw.pick([alarmType.noSpace, alarmType.none, 9]),
      }),
  },
  { weight: 3, path: "/etcdserverpb.Maintenance/Status", request: empty },
  { weight: 1, path: "/etcdserverpb.Maintenance/Defragment", request: empty },
  { weight: 1, path: "/etcdserverpb.Maintenance/Hash", request: empty },
  {
    weight: 2,
    path: "/etcdserverpb.Maintenance/HashKV",
    request: (draw) => encodeHashKvRequest({ revision: revision(draw) }),
  },
  { weight: 2, path: SNAPSHOT, request: empty },
  {
    weight: 1,
    path: "/etcdserverpb.Maintenance/MoveLeader",
    request: (draw) => encodeMoveLeaderRequest({ targetId: draw.pick(memberIds) }),
  },
  {
    weight: 2,
    path: "/grpc.health.v1.Health/Check",
    request: (draw) => encodeHealthCheckRequest({ service: draw.pick(["", "etcdserverpb.KV", "nothing"]) }),
  },
  { weight: 1, path: "/grpc.health.v1.Health/List", request: empty },
];

export function makeStorePlan(draw: Random): RawPlan {
  const kind = draw.below(20);
  if (kind === 0) return watchPlan(draw);
  if (kind === 1) return keepAlivePlan(draw);
  if (kind === 2) return storePlan(draw, DOWNGRADE, draw.bytes(draw.below(10)));
  const recipe = draw.weighted(recipes);
  const request = recipe.request(draw);
  return storePlan(draw, recipe.path, draw.oneIn(15) ? corrupted(draw, request) : request);
}

function storePlan(draw: Random, path: string, request: Buffer): RawPlan {
  const body = framed(request);
  const steps: Step[] = draw.oneIn(2)
    ? [{ do: "finish", bytes: body }]
    : [{ do: "send", pieces: pieces(draw, body) }, { do: "finish" }];
  return plan(draw, path, steps);
}

function plan(draw: Random, path: string, steps: readonly Step[]): RawPlan {
  const headers: Record<string, string> = { ...grpcHeaders };
  if (draw.oneIn(5)) headers["hasleader"] = draw.pick(["true", "false", ""]);
  if (draw.oneIn(5)) headers["client-api-version"] = draw.pick(["3.6.0", "3.5", "", "\u00ff", "x.y.z"]);
  if (draw.oneIn(5)) headers["grpc-timeout"] = "60S";
  return {
    via: "http2",
    name: path,
    path,
    headers,
    steps,
    needsOwnConnection: false,
    isTimeDependent: path === SNAPSHOT,
    isRace: false,
    usesStore: true,
  };
}

/**
 * Creates a watch, optionally triggers an event, then cancels the call. Each response is awaited before the
 * next step.
 */
function watchPlan(draw: Random): RawPlan {
  const send = (request: Parameters<typeof encodeWatchRequest>[0]): Step => ({
    do: "send",
    pieces: pieces(draw, framed(encodeWatchRequest(request))),
  });
  const watchId = draw.pick([0, 0, 7]);
  const isSynced = draw.oneIn(2);
  const request = {
    key: isSynced ? fromUtf8("key/") : key(draw),
    rangeEnd: isSynced ? fromUtf8("key0") : rangeEnd(draw),
    startRevision: isSynced ? 0 : draw.pick([0, 1, 5, 100, 1_000_000]),
    progressNotify: draw.oneIn(4),
    filters: isSynced ? [] : draw.pick([[], [], [0], [1]]),
    prevKv: draw.oneIn(2),
    watchId,
    fragment: draw.oneIn(3),
  };
  const steps: Step[] = [send({ case: "create", request }), { do: "await messages", count: 1 }];
  if (isSynced) {
    const put = { key: fromUtf8("key/3"), value: fromUtf8(draw.text(9)), lease: 0n, prevKv: false };
    const body = framed(encodePutRequest({ ...put, ignoreValue: false, ignoreLease: false }));
    steps.push({ do: "side call", path: "/etcdserverpb.KV/Put", body, count: 2 });
    if (draw.oneIn(2)) steps.push(send({ case: "cancel", watchId: 55 }), send({ case: undefined }));
  }
  // A watch continues after a half-close, until the client cancels it.
  if (draw.oneIn(3)) steps.push({ do: "finish" });
  // A separate call returns only after the server has processed all earlier frames, so the reset does not
  // race with them.
  steps.push({ do: "side call", path: `${SYNTHETIC}/EchoLater`, body: framed(Buffer.alloc(0)), count: 0 });
  return plan(draw, "/etcdserverpb.Watch/Watch", [...steps, { do: "reset", code: 8 }]);
}

function keepAlivePlan(draw: Random): RawPlan {
  const steps: Step[] = [];
  const count = draw.between(0, 4);
  for (let sent = 1; sent <= count; sent++) {
    steps.push({ do: "send", pieces: [framed(encodeLeaseKeepAliveRequest({ id: leaseId(draw) }))] });
    if (draw.oneIn(2)) steps.push({ do: "await messages", count: sent });
  }
  return plan(draw, "/etcdserverpb.Lease/LeaseKeepAlive", [...steps, { do: "finish" }]);
}

function corrupted(draw: Random, request: Buffer): Buffer {
  if (request.length === 0 || draw.oneIn(3)) return Buffer.concat([request, draw.bytes(draw.between(1, 5))]);
  if (draw.oneIn(2)) return request.subarray(0, draw.below(request.length));
  const copy = Buffer.from(request);
  copy[draw.below(copy.length)] = draw.below(256);
  return copy;
}
