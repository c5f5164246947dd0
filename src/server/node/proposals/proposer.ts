/**
 * The start of the write path within a member. A client's write becomes a Raft proposal here, and its result
 * is delivered once the entry has been committed and applied.
 */

import type { Member } from "../../../codec/index.ts";
import { RequestError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { Caller } from "../../auth/index.ts";
import { copiesValues } from "../../mvcc/index.ts";
import { type ConfChangeType, encodeConfChange } from "../../raft/index.ts";
import {
  type ApplyResults,
  type Command,
  type CommandId,
  encodeMemberChange,
  encodeProposed,
  type MemberChange,
  needsStamp,
  type Origin,
  type ProposedCommand,
  sequenceReader,
  serverOrigin,
  specOf,
} from "../../state/index.ts";
import { labelBytesOf } from "../../storage/index.ts";
import type { Pending } from "../../util/pending.ts";
import type { MemberNode } from "../node.ts";
import type { ClientCall } from "../types.ts";
import { INCARNATION_JUMP_MAX } from "./forwarded-proposals.ts";

/**
 * Allowance in bytes for the metadata (command id and kind) that is added to a client request when it becomes
 * a Raft log entry.
 */
const COMMAND_OVERHEAD_BYTES = 64;

/**
 * Turns this member's commands and membership changes into Raft proposals.
 *
 * This is the first step of a write. `RaftLoop.runCycle` then replicates and persists the log entry. Finally,
 * `Applier.applyEntries` applies the entry and delivers the result to the waiting caller.
 */
export class Proposer {
  readonly #node: MemberNode;
  /** The ids of this member and of its current process. Every command that the member proposes carries both. */
  #incarnation: Omit<CommandId, "sequence">;
  #sequenceOf: (entry: Uint8Array) => number;

  constructor(node: MemberNode, incarnationId: number) {
    this.#node = node;
    this.#incarnation = { proposer: node.memberId, incarnationId };
    this.#sequenceOf = sequenceReader(this.#incarnation);
  }

  /**
   * Proposes a command and returns its pending result. That is the apply result or an error, such as the
   * state machine's rejection or a timeout if the outcome is unknown. If there is no leader, a command that
   * may be forwarded is queued until there is one. The quotas per prefix can delay or reject any command that puts keys.
   * @param caller - The user whose permissions are checked when the command is applied.
   * @param isForLeaderOnly - Whether the command must not be forwarded to another member.
   * @param origin - The author and the note of a client's write. It is dropped until the cluster records stamps.
   * @throws RequestError `stopped`, `noLeader`, `requestTooLarge`, `notLeader` or `tooManyRequests`, or
   *   `timeout` if `call` is already abandoned.
   */
  submitCommand<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
    isForLeaderOnly = false,
    origin?: Origin,
  ): Pending<ApplyResults[K]> {
    const { state, prefixQuotas } = this.#node;
    if (state.quotas.stored === undefined)
      return this.#submit<K>(command, caller, call, isForLeaderOnly, origin);
    return prefixQuotas.submit(command, labelBytesOf(origin), call, (admitted) =>
      this.#submit<Command["kind"]>(admitted, caller, call, isForLeaderOnly, origin),
    ) as Pending<ApplyResults[K]>;
  }

  #submit<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller: Caller | undefined,
    call: ClientCall | undefined,
    isForLeaderOnly: boolean,
    origin: Origin | undefined,
  ): Pending<ApplyResults[K]> {
    const { raft, proposals, state, settings } = this.#node;
    const incarnation = this.#incarnation;
    if (this.#node.isEnded) throw new RequestError("stopped");
    if (this.#node.isSuspended) throw new RequestError("noLeader");
    if (call?.isAbandoned) throw new RequestError("timeout");
    const sequence = this.#nextSequence();
    const id = { proposer: incarnation.proposer, incarnationId: incarnation.incarnationId, sequence };
    const spec = specOf<Command["kind"]>(command);
    const proposed = {
      id,
      command,
      caller: state.authorizer.users.isEnabled ? caller : undefined,
      origin: needsStamp(command) ? (caller?.user === "" ? serverOrigin : origin) : undefined,
      writtenBytesMax: copiesValues(spec.keyOperations(command)) ? this.#writtenBytesAtQuota() : 0n,
    };
    const data = encodeProposed(proposed);
    const bytesMax = settings.requestSizeBytesMax + COMMAND_OVERHEAD_BYTES;
    // The origin does not count, so that it cannot make a request too large. It has limits of its own.
    if (data.length > bytesMax && encodeProposed({ ...proposed, origin: undefined }).length > bytesMax) {
      throw new RequestError("requestTooLarge");
    }
    proposals.assertCapacity(data.length);
    // On a follower, Raft would forward the command to the leader.
    if (isForLeaderOnly && !raft.isLeader) throw new RequestError("notLeader");
    const isBehind = raft.committed - state.appliedIndex > limits.applyLagEntriesMax;
    const mustQueue = raft.leader === 0n || proposals.hasQueued;
    let { term } = raft;
    if (!isBehind && !mustQueue && spec.needsCommitTime) this.#node.commitTimeProposer.beforeWrite();
    if (isBehind || mustQueue || !raft.propose(data)) {
      if (isBehind || !this.#isLeaderAwaited()) {
        proposals.failedTotal.value++;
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
    this.#node.raftLoop.wake();
    return pending as Pending<ApplyResults[K]>;
  }

  /** Returns the total of written bytes at which the space that this member now sees as free will be used up. */
  #writtenBytesAtQuota(): bigint {
    const { state, quotaBytes, chargedBytes } = this.#node;
    // The size of a released store is unknown.
    const freeBytes = state.isReleased ? 0 : Math.min(quotaBytes - chargedBytes, Number.MAX_SAFE_INTEGER);
    // The result is never 0n, which means no limit.
    return state.store.written.bytes + BigInt(Math.max(1, Math.floor(freeBytes)));
  }

  /**
   * Proposes a command to Raft and resolves with the result of applying it. All errors are reported by
   * rejecting the promise.
   */
  propose<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
    isForLeaderOnly = false,
  ): Promise<ApplyResults[K]> {
    try {
      return this.submitCommand<K>(command, caller, call, isForLeaderOnly).promise();
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Appends a command to the log synchronously if this member is the leader. Otherwise rejects with `notLeader`. */
  proposeAsLeader<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Promise<ApplyResults[K]> {
    return this.propose<K>(command, caller, call, true);
  }

  /**
   * Proposes a membership change and resolves with the new member list. Rejects if the change is invalid or
   * times out, or with `stopped`, `noLeader`, `leaderChanged` or `memberChangePending`.
   */
  proposeChange(type: ConfChangeType, id: bigint, change: Omit<MemberChange, "id">): Promise<Member[]> {
    const { raft, proposals } = this.#node;
    if (this.#node.isEnded) return Promise.reject(new RequestError("stopped"));
    if (this.#node.isSuspended) return Promise.reject(new RequestError("noLeader"));
    if (raft.hasPendingConfChange) return Promise.reject(new RequestError("memberChangePending"));
    const sequence = this.#nextSequence();
    const context = encodeMemberChange({ ...change, id: { ...this.#incarnation, sequence } });
    const confChange = { type, nodeId: id, context };
    if (!raft.proposeConfChange(confChange)) return Promise.reject(new RequestError("noLeader"));
    const pending = proposals.register(sequence, encodeConfChange(confChange), { term: raft.term });
    this.#node.raftLoop.wake();
    return pending.promise() as Promise<Member[]>;
  }

  /** Returns whether this process has proposed the command. */
  isOwn(id: CommandId): boolean {
    return id.incarnationId === this.#incarnation.incarnationId && id.proposer === this.#incarnation.proposer;
  }

  /** Returns whether this process has proposed the command and still awaits its result. */
  isPending(id: CommandId): boolean {
    return this.isOwn(id) && this.#node.proposals.isPending(id.sequence);
  }

  /** Returns the sequence number of a log entry that this process has proposed, or 0 for any other entry. */
  sequenceOf(entry: Uint8Array): number {
    return this.#sequenceOf(entry);
  }

  /** Passes the queued proposals to Raft if there is a leader. */
  proposeQueued(): void {
    const { raft, proposals } = this.#node;
    if (!proposals.hasQueued || raft.leader === 0n) return;
    this.#node.commitTimeProposer.beforeWrite();
    proposals.flushQueued(raft.term, (data) => raft.propose(data));
  }

  /**
   * Switches to a higher incarnation id, after the state machine has skipped a command of this process as outdated.
   * All pending proposals carry the old id and are therefore rejected.
   *
   * The id is normally the process's start time, so it can be too low if the system clock was set back. A random
   * offset keeps the next restart from picking the same id.
   */
  beginIncarnation(): void {
    const { memberId, state, prng } = this.#node;
    const incarnationId = state.incarnationOf(memberId) + 1 + prng.below(INCARNATION_JUMP_MAX);
    this.#incarnation = { proposer: memberId, incarnationId };
    this.#sequenceOf = sequenceReader(this.#incarnation);
    this.#node.proposals.rejectAll(new RequestError("leaderChanged"));
  }

  /**
   * Returns the sequence number for the next command that this process proposes. The number is higher than
   * that of every applied command from this process. This matters if a virtual machine is rolled back: the
   * process could otherwise reuse numbers, and its commands would be dropped as duplicates.
   */
  #nextSequence(): number {
    const { proposals, state } = this.#node;
    return Math.max(proposals.nextSequence, state.lastSequenceOf(this.#incarnation) + 1);
  }

  /**
   * Returns whether new commands should be queued: no leader is known, leadership is being transferred, or
   * earlier commands are still queued.
   */
  #isLeaderAwaited(): boolean {
    const { raft, proposals } = this.#node;
    return proposals.hasQueued || raft.leader === 0n || raft.status().leadTransferee !== 0n;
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
