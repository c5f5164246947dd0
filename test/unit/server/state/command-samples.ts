/** One command of every kind. A new kind does not compile until it has a sample here. */

import { alarmAction, alarmType, type TxnRequest } from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import type { CommandKind, CommandOf } from "../../../../src/server/state/index.ts";

export const sampleTimeline = {
  id: "0123456789abcdef",
  reason: "bootstrap",
  timeMs: 5,
  firstRevision: 7,
  parentId: "",
  forkRevision: 0,
};

const key = fromUtf8("k");
const put = { key, value: fromUtf8("v"), lease: 0n, prevKv: true, ignoreValue: false, ignoreLease: false };
const txn: TxnRequest = { compare: [], success: [{ case: "put", request: put }], failure: [] };

export const commandSamples: { readonly [K in CommandKind]: CommandOf<K> } = {
  put: { kind: "put", request: put },
  deleteRange: { kind: "deleteRange", request: { key, rangeEnd: EMPTY, prevKv: true } },
  txn: { kind: "txn", request: txn },
  compaction: { kind: "compaction", request: { revision: 1, physical: true } },
  leaseGrant: { kind: "leaseGrant", id: 8n, ttl: 60, leaseTimeMs: 1_000 },
  leaseRevoke: { kind: "leaseRevoke", request: { id: 7n } },
  leaseTick: { kind: "leaseTick", leaseTimeMs: 2_000, fixed: [{ id: 7n, deadlineMs: 9_000 }] },
  leaseFloat: { kind: "leaseFloat", ids: [7n, -1n] },
  alarm: { kind: "alarm", request: { action: alarmAction.activate, memberId: 2n, alarm: alarmType.noSpace } },
  memberAttributes: { kind: "memberAttributes", memberId: 2n, name: "b", clientUrls: ["http://b"] },
  auth: { kind: "auth", change: authChange("userAdd", { name: "u", passwordHash: "h" }) },
  clusterVersion: { kind: "clusterVersion", version: 4 },
  commitTime: { kind: "commitTime", timeMs: 3_000 },
  quotaSet: { kind: "quotaSet", request: { prefix: key, maxKeys: 1, maxLiveBytes: 2, maxHistoryBytes: 3 } },
  quotaRemove: { kind: "quotaRemove", request: { prefix: key } },
  restrictedTxn: { kind: "restrictedTxn", request: txn, fullPrefixes: [fromUtf8("p")] },
  beginTimeline: { kind: "beginTimeline", record: sampleTimeline },
  forget: { kind: "forget", request: { revision: 1, patterns: [] } },
  hashExpiry: { kind: "hashExpiry", timeMs: 3_000 },
};
