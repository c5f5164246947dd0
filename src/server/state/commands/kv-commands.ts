/** The rows of the command table that change keys or their history. */

import {
  type CompactionResponse,
  type DeleteRangeResponse,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeTxnRequest,
  type HeaderOnlyResponse,
  type PutResponse,
  type TxnResponse,
  toJson,
} from "../../../codec/index.ts";
import { erasuresOf } from "../../../history/index.ts";
import { toUtf8 } from "../../../lib/bytes.ts";
import { limits } from "../../../lib/limits.ts";
import {
  assertValidDeleteRange,
  assertValidPut,
  assertValidTxn,
  copiesValues,
  readSetOfDeleteRange,
  readSetOfPut,
  readSetOfTxn,
  txnCost,
} from "../../mvcc/index.ts";
import { type CommandSpec, headerOnly } from "./command-spec.ts";

export const put: CommandSpec<"put", PutResponse> = {
  isWellFormed: () => true,
  validateForwarded: ({ request }) => {
    assertValidPut(request);
    return undefined;
  },
  authorize: ({ request }, authorizer, caller) => authorizer.assertPut(request, caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: true,
  keyOperations: ({ request }) => [{ case: "put", request }],
  isCachedByProposer: true,
  forNextLeader: () => undefined,
  readSet: ({ request }) => readSetOfPut(request),
  // The disk engine checks its write buffer only between batches, and a batch can copy one loaded value many times.
  isAppliedAlone: ({ request }) => request.ignoreValue,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: true,
  needsSpace: () => true,
  apply: ({ request }, { store }) => store.put(request),
  describe: ({ request }) => toJson("etcdserverpb.PutRequest", encodePutRequest(request)),
};

export const deleteRange: CommandSpec<"deleteRange", DeleteRangeResponse> = {
  isWellFormed: () => true,
  validateForwarded: ({ request }) => {
    assertValidDeleteRange(request);
    return undefined;
  },
  authorize: ({ request }, authorizer, caller) => authorizer.assertDelete(request, caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: true,
  keyOperations: ({ request }) => [{ case: "deleteRange", request }],
  isCachedByProposer: true,
  forNextLeader: () => undefined,
  readSet: ({ request }, { store }) => readSetOfDeleteRange(request, store.deletesPerSliceMax),
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: true,
  needsSpace: () => false,
  apply: ({ request }, { store }) => store.deleteRange(request, limits.previousBytesMax),
  describe: ({ request }) => toJson("etcdserverpb.DeleteRangeRequest", encodeDeleteRangeRequest(request)),
};

export const txn: CommandSpec<"txn", TxnResponse> = {
  isWellFormed: () => true,
  validateForwarded: ({ request }) => {
    // The limit on operations per transaction is a flag of the forwarding member, so it is not checked here.
    assertValidTxn(request, Number.POSITIVE_INFINITY);
    return undefined;
  },
  authorize: ({ request }, authorizer, caller) => authorizer.assertTxn(request, caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: true,
  keyOperations: ({ request }) => [{ case: "txn", request }],
  isCachedByProposer: true,
  forNextLeader: () => undefined,
  readSet: ({ request }, { store }, isAwaited) =>
    readSetOfTxn(request, { compactRevision: store.compactRevision, isAwaited, isCounted: true }),
  isAppliedAlone: ({ request }) => copiesValues(request.success) || copiesValues(request.failure),
  isWithinKeyLimit: ({ request }, { store }) => store.isAffordable(request),
  isRejectedIfCorrupt: true,
  needsSpace: ({ request }) => txnCost(request) > 0,
  apply: ({ request }, { store }, isAwaited, isLoaded) => store.txn(request, isAwaited, isLoaded),
  describe: ({ request }) => toJson("etcdserverpb.TxnRequest", encodeTxnRequest(request)),
};

export const compaction: CommandSpec<"compaction", CompactionResponse> = {
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: (_command, authorizer, caller) => authorizer.assertRoot(caller),
  hasId: true,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: true,
  needsSpace: () => false,
  apply: ({ request }, state) => {
    state.compact(request.revision);
    return headerOnly(state);
  },
  describe: ({ request }) => toJson("etcdserverpb.CompactionRequest", encodeCompactionRequest(request)),
};

/** A compaction after which no member keeps the changes, or the old values of the keys that match. The revision may be compacted already. */
export const forget: CommandSpec<"forget", HeaderOnlyResponse> = {
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: (_command, authorizer, caller) => authorizer.assertRoot(caller),
  hasId: true,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: true,
  needsSpace: () => false,
  apply: ({ request }, state) => {
    for (const erasure of erasuresOf(request)) state.erase(erasure);
    return headerOnly(state);
  },
  describe: ({ request: { revision, patterns } }) => ({
    revision,
    ...(patterns.length > 0 && { patterns: patterns.map(toUtf8) }),
  }),
};
