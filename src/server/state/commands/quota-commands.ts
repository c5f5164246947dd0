/** The rows of the command table for quotas per prefix. */

import type { QuotaChangeResponse, TxnResponse } from "../../../codec/index.ts";
import { toBytes } from "../../../lib/bytes.ts";
import { assertValidQuota } from "../quotas.ts";
import { type CommandSpec, headerOnly } from "./command-spec.ts";
import { txn } from "./kv-commands.ts";

export const quotaSet: CommandSpec<"quotaSet", QuotaChangeResponse> = {
  isWellFormed: () => true,
  validateForwarded: ({ request }) => void assertValidQuota(request),
  authorize: (_command, authorizer, caller) => authorizer.assertRoot(caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  // A quota is what stops the application that has filled the store.
  needsSpace: () => false,
  apply: ({ request }, state) => ({ ...headerOnly(state), previous: state.quotas.set(request) }),
  describe: ({ request }) => ({ ...request, prefix: toBytes(request.prefix).toString("base64") }),
};

export const quotaRemove: CommandSpec<"quotaRemove", QuotaChangeResponse> = {
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: (_command, authorizer, caller) => authorizer.assertRoot(caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ request }, state) => ({ ...headerOnly(state), previous: state.quotas.remove(request.prefix) }),
  describe: ({ request }) => ({ prefix: toBytes(request.prefix).toString("base64") }),
};

/** A transaction that is rejected if the branches that it takes put a key under one of the listed prefixes. */
export const restrictedTxn: CommandSpec<"restrictedTxn", TxnResponse> = {
  isWellFormed: ({ request }) => txn.isWellFormed({ kind: "txn", request }),
  validateForwarded: ({ request }) => txn.validateForwarded({ kind: "txn", request }),
  authorize: ({ request }, authorizer, caller) => authorizer.assertTxn(request, caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: true,
  keyOperations: ({ request }) => txn.keyOperations({ kind: "txn", request }),
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: ({ request }, state, isAwaited) => txn.readSet({ kind: "txn", request }, state, isAwaited),
  isAppliedAlone: ({ request }, state) => txn.isAppliedAlone({ kind: "txn", request }, state),
  isWithinKeyLimit: ({ request }, state) => txn.isWithinKeyLimit({ kind: "txn", request }, state),
  isRejectedIfCorrupt: true,
  needsSpace: ({ request }) => txn.needsSpace({ kind: "txn", request }),
  apply: ({ request, fullPrefixes }, { store }, isAwaited, isLoaded) =>
    store.txn(request, isAwaited, isLoaded, fullPrefixes),
  describe: ({ request, fullPrefixes }) => ({
    ...txn.describe({ kind: "txn", request }),
    fullPrefixes: fullPrefixes.map((prefix) => toBytes(prefix).toString("base64")),
  }),
};
