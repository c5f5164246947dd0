/** The rows of the command table that change leases or the lease clock. */

import {
  encodeLeaseGrantRequest,
  encodeLeaseRevokeRequest,
  type LeaseGrantResponse,
  type LeaseRevokeResponse,
  toJson,
} from "../../../codec/index.ts";
import { RequestError } from "../../../lib/errors.ts";
import { LEASE_TIME_UNKNOWN } from "../../lease/index.ts";
import { readSetOfKeys } from "../../mvcc/index.ts";
import { andThen } from "../../util/maybe-promise.ts";
import type { CommandOf } from "../command.ts";
import type { StateMachine } from "../state-machine.ts";
import { type CommandSpec, headerOnly } from "./command-spec.ts";

const LEADER_ONLY = "only the leader may propose commands that control lease expiry";

export const leaseGrant: CommandSpec<"leaseGrant", LeaseGrantResponse> = {
  isWellFormed: ({ id, ttl }) => id !== 0n && ttl > 0,
  // Another member's lease clock may be hours ahead of this leader's, and the entry would advance the clock by as much.
  validateForwarded: (command) =>
    command.leaseTimeMs === LEASE_TIME_UNKNOWN
      ? undefined
      : "a forwarded lease grant must not carry a timestamp, because only the leader may set one",
  authorize: (_command, authorizer, caller) => authorizer.assertKnown(caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: (command) => ({ ...command, leaseTimeMs: LEASE_TIME_UNKNOWN }),
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: true,
  needsSpace: () => true,
  apply: ({ id, ttl, leaseTimeMs }, state) => {
    state.lessor.grant(id, ttl, leaseTimeMs);
    return { ...headerOnly(state), id, ttl, error: "" };
  },
  describe: (command) => toJson("etcdserverpb.LeaseGrantRequest", encodeLeaseGrantRequest(command)),
};

/** The only command that frees a lease id, which `node/leader/pending-revocations.ts` relies on. */
export const leaseRevoke: CommandSpec<"leaseRevoke", LeaseRevokeResponse> = {
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: ({ request }, authorizer, caller) => authorizer.assertLease(request.id, caller),
  hasId: true,
  needsCommitTime: true,
  mayCreateRevision: true,
  keyOperations: () => [],
  isCachedByProposer: false,
  // The next leader decides for itself whether the lease has expired.
  forNextLeader: () => undefined,
  readSet: (command, state) =>
    isRevokedInSlices(command, state) ? [] : readSetOfKeys(state.lessor.keysOf(command.request.id) ?? []),
  isAppliedAlone: isRevokedInSlices,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: true,
  needsSpace: () => false,
  apply: ({ request: { id } }, state) => {
    const keys = state.lessor.keysOf(id);
    if (keys === undefined) throw new RequestError("leaseNotFound");
    // A snapshot that is taken before the deletion has finished still contains the lease and all its keys.
    const deleted = state.store.deleteKeys(keys, () => state.lessor.revoke(id));
    return andThen(deleted, () => headerOnly(state));
  },
  describe: ({ request }) => toJson("etcdserverpb.LeaseRevokeRequest", encodeLeaseRevokeRequest(request)),
};

export const leaseTick: CommandSpec<"leaseTick", undefined> = {
  isWellFormed: () => true,
  validateForwarded: () => LEADER_ONLY,
  authorize: "membersOnly",
  hasId: true,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: (command, { lessor }) => void lessor.tick(command),
  describe: ({ leaseTimeMs, fixed }) => ({
    leaseTimeMs,
    fixed: fixed.map(({ id, deadlineMs }) => ({ ID: String(id), deadlineMs })),
  }),
};

export const leaseFloat: CommandSpec<"leaseFloat", undefined> = {
  isWellFormed: () => true,
  validateForwarded: () => LEADER_ONLY,
  authorize: "membersOnly",
  hasId: true,
  needsCommitTime: false,
  mayCreateRevision: false,
  keyOperations: () => [],
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ ids }, { lessor }) => void lessor.float(ids),
  describe: ({ ids }) => ({ IDs: ids.map(String) }),
};

/** Returns whether the lease has too many keys to load from disk at once. The revocation then loads them in steps. */
function isRevokedInSlices({ request }: CommandOf<"leaseRevoke">, { store, lessor }: StateMachine): boolean {
  return store.loadsKeys(lessor.keysOf(request.id)?.size ?? 0);
}
