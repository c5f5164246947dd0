/**
 * The start of the write path within a member. A client's write becomes a Raft proposal here, and its result
 * is delivered once the entry has been committed and applied.
 */

import type { Member } from "../../../codec/index.ts";
import type { Pending } from "../../../lib/async/pending.ts";
import { RequestError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { Caller } from "../../auth/index.ts";
import { type ConfChangeType, encodeConfChange, type RawNode } from "../../raft/index.ts";
import {
  type Command,
  type CommandId,
  encodeMemberChange,
  encodeProposed,
  type MemberChange,
  type ProposedCommand,
  specOf,
} from "../../state/index.ts";
import type { ClientCall } from "../types.ts";
import type { PendingProposals } from "./pending-proposals.ts";

/**
 * Allowance in bytes for the metadata (command id and kind) that is added to a client request when it becomes
 * a Raft log entry.
 */
const COMMAND_OVERHEAD_BYTES = 64;

export interface ProposerOptions {
  readonly raw: Pick<
    RawNode,
    | "isLeader"
    | "term"
    | "leader"
    | "committed"
    | "propose"
    | "proposeConfChange"
    | "hasPendingConfChange"
    | "status"
  >;
  readonly proposals: PendingProposals;
  /**
   * The member id and an id for the current run of this member's process. Every command that the member
   * proposes carries both.
   */
  readonly incarnation: Omit<CommandId, "sequence">;
  readonly requestSizeBytesMax: number;
  readonly appliedIndex: () => number;
  /**
   * Returns the sequence number of the last applied command that the given process has proposed. Returns 0 if there is
   * none, if a command from a later process of that member has been applied, or if the member was removed.
   */
  readonly lastAppliedSequence: (incarnation: Omit<CommandId, "sequence">) => number;
  /** Returns whether authentication is enabled. Commands then carry the user who issued them. */
  readonly isAuthenticated: () => boolean;
  /** Called before a command that may create a revision is passed to Raft. */
  readonly beforeWrite: () => void;
  /** Wakes the loop that drives Raft (`RaftLoop.wake`), so that it persists and sends new proposals. */
  readonly wake: () => void;
  /** Returns whether this member has stopped or failed. */
  readonly isEnded: () => boolean;
  /**
   * Returns whether this member must reject proposals because a peer has claimed that this member's data is
   * an outdated copy. See "Superseded members" in `peer/DESIGN.md`.
   */
  readonly isSuspended: () => boolean;
}

/**
 * Turns this member's commands and membership changes into Raft proposals.
 *
 * This is the first step of a write. `RaftLoop.runCycle` then replicates and persists the log entry. Finally,
 * `Applier.applyEntries` applies the entry and delivers the result to the waiting caller.
 */
export class Proposer {
  readonly #options: ProposerOptions;
  #incarnation: Omit<CommandId, "sequence">;

  constructor(options: ProposerOptions) {
    this.#options = options;
    this.#incarnation = options.incarnation;
  }

  /**
   * Proposes a command and returns its pending result. That is the apply result or an error, such as the
   * state machine's rejection or a timeout if the outcome is unknown. If there is no leader, a command that
   * may be forwarded is queued until there is one.
   * @param isForLeaderOnly - Whether the command must not be forwarded to another member.
   * @throws RequestError `stopped`, `noLeader`, `requestTooLarge`, `notLeader` or `tooManyRequests`, or
   *   `timeout` if `call` is already abandoned.
   */
  submitCommand(
    command: Command,
    isForLeaderOnly: boolean,
    caller?: Caller,
    call?: ClientCall,
  ): Pending<unknown> {
    const { raw, proposals, requestSizeBytesMax, appliedIndex, wake, isEnded } = this.#options;
    const incarnation = this.#incarnation;
    if (isEnded()) throw new RequestError("stopped");
    if (this.#options.isSuspended()) throw new RequestError("noLeader");
    if (call?.isAbandoned) throw new RequestError("timeout");
    const sequence = this.#nextSequence();
    const id = { proposer: incarnation.proposer, incarnationId: incarnation.incarnationId, sequence };
    const proposed = this.#options.isAuthenticated() ? { id, command, caller } : { id, command };
    const data = encodeProposed(proposed);
    if (data.length > requestSizeBytesMax + COMMAND_OVERHEAD_BYTES) {
      throw new RequestError("requestTooLarge");
    }
    proposals.assertCapacity(data.length);
    // On a follower, Raft would forward the command to the leader.
    if (isForLeaderOnly && !raw.isLeader) throw new RequestError("notLeader");
    const isBehind = raw.committed - appliedIndex() > limits.applyLagEntriesMax;
    const mustQueue = raw.leader === 0n || proposals.hasQueued;
    const spec = specOf(command);
    let { term } = raw;
    if (!isBehind && !mustQueue && spec.mayCreateRevision) this.#options.beforeWrite();
    if (isBehind || mustQueue || !raw.propose(data)) {
      if (isBehind || !this.#isLeaderAwaited()) {
        proposals.failedTotal++;
        throw new RequestError("tooManyRequests");
      }
      // A command that only the leader may propose is not queued, because another member may lead by the time
      // it is sent.
      if (isForLeaderOnly) throw new RequestError("notLeader");
      proposals.queueUntilLeader(sequence, data);
      term = 0;
    }
    const pending = proposals.register(sequence, data, {
      proposed: spec.isCachedByProposer ? proposed : undefined,
      retryData: retryDataOf(proposed, data, isForLeaderOnly),
      term,
      call,
    });
    wake();
    return pending;
  }

  /**
   * Proposes a command to Raft and resolves with the result of applying it. All errors are reported by
   * rejecting the promise.
   */
  propose(command: Command, isForLeaderOnly: boolean, caller?: Caller, call?: ClientCall): Promise<unknown> {
    try {
      return this.submitCommand(command, isForLeaderOnly, caller, call).promise();
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Proposes a membership change and resolves with the new member list. Rejects if the change is invalid or
   * times out, or with `stopped`, `noLeader`, `leaderChanged` or `memberChangeUnderWay`.
   */
  proposeChange(type: ConfChangeType, id: bigint, change: Omit<MemberChange, "id">): Promise<Member[]> {
    const { raw, proposals, wake, isEnded } = this.#options;
    if (isEnded()) return Promise.reject(new RequestError("stopped"));
    if (this.#options.isSuspended()) return Promise.reject(new RequestError("noLeader"));
    if (raw.hasPendingConfChange) return Promise.reject(new RequestError("memberChangeUnderWay"));
    const sequence = this.#nextSequence();
    const context = encodeMemberChange({ ...change, id: { ...this.#incarnation, sequence } });
    const confChange = { type, nodeId: id, context };
    if (!raw.proposeConfChange(confChange)) return Promise.reject(new RequestError("noLeader"));
    const pending = proposals.register(sequence, encodeConfChange(confChange), { term: raw.term });
    wake();
    return pending.promise() as Promise<Member[]>;
  }

  /** Returns whether this process has proposed the command and still awaits its result. */
  isPending({ proposer, incarnationId, sequence }: CommandId): boolean {
    const isOfIncarnation =
      proposer === this.#incarnation.proposer && incarnationId === this.#incarnation.incarnationId;
    return isOfIncarnation && this.#options.proposals.isPending(sequence);
  }

  /** Passes the queued proposals to Raft if there is a leader. */
  proposeQueued(): void {
    const { raw, proposals } = this.#options;
    if (!proposals.hasQueued || raw.leader === 0n) return;
    this.#options.beforeWrite();
    proposals.flushQueued(raw.term, (data) => raw.propose(data));
  }

  /**
   * Switches to a new process id for this member's proposals, because the state machine skips commands with the old
   * id as outdated. All pending proposals carry the old id and are therefore rejected.
   */
  beginIncarnation(incarnation: Omit<CommandId, "sequence">): void {
    this.#incarnation = incarnation;
    this.#options.proposals.rejectAll(new RequestError("leaderChanged"));
  }

  /**
   * Returns the sequence number for the next command that this process proposes. The number is higher than
   * that of every applied command from this process. This matters if a virtual machine is rolled back: the
   * process could otherwise reuse numbers, and its commands would be dropped as duplicates.
   */
  #nextSequence(): number {
    const { proposals, lastAppliedSequence } = this.#options;
    return Math.max(proposals.nextSequence, lastAppliedSequence(this.#incarnation) + 1);
  }

  /**
   * Returns whether new commands should be queued: no leader is known, leadership is being transferred, or
   * earlier commands are still queued.
   */
  #isLeaderAwaited(): boolean {
    const { raw, proposals } = this.#options;
    return proposals.hasQueued || raw.leader === 0n || raw.status().leadTransferee !== 0n;
  }
}

/** Returns the bytes to propose again if a Raft proposal is lost, or undefined if it must not be retried. */
function retryDataOf(
  proposed: ProposedCommand,
  data: Uint8Array,
  isForLeaderOnly: boolean,
): Uint8Array | undefined {
  if (!isForLeaderOnly) return data;
  const retried = specOf(proposed.command).forNextLeader(proposed.command);
  return retried && encodeProposed({ ...proposed, command: retried });
}
