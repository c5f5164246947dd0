/** Options of the Raft core, with their defaults and validation. Corresponds to `Config` in etcd-io/raft. */

import { assert } from "../../lib/assert.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Prng } from "../../lib/prng.ts";
import type { MemoryLog } from "./log/memory-log.ts";
import { type ConfState, type HardState, LOCAL_APPEND, LOCAL_APPLY, NONE } from "./types.ts";

/**
 * How a leader confirms that it is still the leader before serving a linearizable read (Raft dissertation,
 * section 6.4).
 *
 * - `safe`: exchanges heartbeats with a quorum.
 * - `leaseBased`: relies on the leader lease, which requires `checkQuorum` and bounded clock drift.
 */
export const readOnlyOption = { safe: "safe", leaseBased: "leaseBased" } as const;
export type ReadOnlyOption = (typeof readOnlyOption)[keyof typeof readOnlyOption];

export interface RaftConfig {
  readonly id: bigint;
  /**
   * Election timeout, in ticks. A voting member that hears from no leader starts an election after a random
   * number of ticks in [electionTicks, 2 * electionTicks).
   */
  readonly electionTicks: number;
  readonly stableLog: MemoryLog;
  /** The hard state loaded from disk. `confState` is the configuration at the applied index. */
  readonly hardState: HardState;
  readonly confState: ConfState;
  /**
   * Limit, in bytes, on the committed entries that were passed to the application but are not applied yet.
   * One entry may exceed the limit.
   */
  readonly applyBytesMax: number;
  /**
   * Limit, in bytes, on the proposals that a leader has appended but not applied. A proposal that would
   * exceed the limit is dropped, unless it is empty or no other proposed data is outstanding.
   */
  readonly uncommittedBytesMax: number;
  readonly prng: Prng;
  readonly log: Logger;

  /** Number of ticks between a leader's heartbeats. Default: 1. */
  readonly heartbeatTicks?: number;
  /**
   * Index of the last entry that was applied before this start. It can be omitted if no entry after the
   * latest snapshot was applied.
   */
  readonly applied?: number;
  /**
   * Enables Pre-Vote: a member checks that it could win an election before it increments its term (Raft
   * dissertation, section 9.6). Default: false.
   */
  readonly preVote?: boolean;
  /**
   * Enables CheckQuorum: a leader steps down if it has not heard from a quorum for an election timeout. In
   * addition, a member that has recently heard from its leader ignores vote requests for a higher term,
   * except those of a leadership transfer. Default: false.
   */
  readonly checkQuorum?: boolean;
  readonly readOnly?: ReadOnlyOption;
  /**
   * Maximum size of the entries in one append message, in bytes. A single larger entry is still sent.
   * Default: 1 MiB.
   */
  readonly maxSizePerMessage?: number;
  /**
   * Maximum number of unacknowledged append messages per peer (default: 512). Messages without entries do not
   * count. `inflightBytesMax` is a soft limit on the total size of their entries (default: unlimited).
   */
  readonly inflightMessagesMax?: number;
  readonly inflightBytesMax?: number;
  /** Makes a leader step down immediately when it is removed or demoted to a learner. Default: false. */
  readonly stepDownOnRemoval?: boolean;
  /** Makes a follower drop proposals instead of forwarding them to the leader. Default: false. */
  readonly disableProposalForwarding?: boolean;
  /**
   * Makes the leader append a proposed configuration change without checking that it is allowed now, so the
   * caller must ensure that. A change that cannot be decoded is still dropped. Default: false.
   */
  readonly disableConfChangeValidation?: boolean;
  /**
   * Makes Raft request log writes and the applying of entries through messages, which the caller completes
   * asynchronously. If false, the caller completes each Ready and then calls `advance()`. Default: true.
   */
  readonly asyncStorageWrites?: boolean;
  /**
   * Enables batching. A leader waits for the next Ready to broadcast new entries and the commit index, and a
   * follower combines the proposals that it forwards. Default: true. The trace tests turn this off to get
   * exactly the messages that etcd-io/raft sends.
   */
  readonly coalesceAppends?: boolean;
  /**
   * Confirms linearizable reads with fewer messages than etcd-io/raft, as DESIGN.md explains. Default: true. The trace tests turn
   * this off.
   */
  readonly shortReadRounds?: boolean;
}

/** A RaftConfig with all defaults filled in. */
export type RaftSettings = Required<RaftConfig>;

/** Fills in the defaults and validates the configuration. Throws AssertionError if it is invalid. */
export function resolveConfig(config: RaftConfig): RaftSettings {
  const settings: RaftSettings = {
    heartbeatTicks: 1,
    applied: 0,
    preVote: false,
    checkQuorum: false,
    readOnly: readOnlyOption.safe,
    maxSizePerMessage: 1_048_576,
    inflightMessagesMax: 512,
    inflightBytesMax: Number.POSITIVE_INFINITY,
    stepDownOnRemoval: false,
    disableProposalForwarding: false,
    disableConfChangeValidation: false,
    asyncStorageWrites: true,
    coalesceAppends: true,
    shortReadRounds: true,
    ...config,
  };
  assert(settings.id !== NONE, "a member id must not be 0");
  assert(
    settings.id !== LOCAL_APPEND && settings.id !== LOCAL_APPLY,
    "a member id must not be LOCAL_APPEND or LOCAL_APPLY, which Raft reserves to address messages to its own storage",
  );
  assert(settings.heartbeatTicks > 0, "the heartbeat interval must be at least one tick");
  assert(
    settings.electionTicks > settings.heartbeatTicks,
    "the election timeout must be longer than the heartbeat interval",
  );
  assert(settings.inflightMessagesMax > 0, "the limit on in-flight append messages must be greater than 0");
  assert(
    settings.inflightBytesMax >= settings.maxSizePerMessage,
    "invalid Raft settings: inflightBytesMax must be at least maxSizePerMessage, so that one full append message can be in flight",
  );
  assert(
    settings.readOnly !== readOnlyOption.leaseBased || settings.checkQuorum,
    "lease-based reads require CheckQuorum to be enabled",
  );
  return settings;
}
