import type { Member } from "../../../codec/index.ts";
import type { Pending } from "../../../lib/async/pending.ts";
import { RequestError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { Caller } from "../../auth/index.ts";
import { LEASE_TIME_UNKNOWN } from "../../lease/index.ts";
import { type ConfChangeType, encodeConfChange, type RawNode } from "../../raft/index.ts";
import {
  type Command,
  type CommandId,
  encodeMemberChange,
  encodeProposed,
  type MemberChange,
  type ProposedCommand,
} from "../../state/index.ts";
import type { ClientCall } from "../types.ts";
import type { PendingProposals } from "./pending-proposals.ts";

/** Room in a command around the request that it carries: its id and kind. */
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
  /** Tells the commands of this run of this member from those of others. */
  readonly incarnation: Omit<CommandId, "sequence">;
  readonly requestSizeBytesMax: number;
  readonly appliedIndex: () => number;
  /** Returns the highest sequence number of `run` that has been applied, or 0. */
  readonly lastAppliedSequence: (incarnation: Omit<CommandId, "sequence">) => number;
  /** Authentication is on: who asks for a command goes with it. */
  readonly isAuthenticated: () => boolean;
  /** There is something for raft to do. */
  readonly wake: () => void;
  /** This member answers nothing any more. */
  readonly isEnded: () => boolean;
  /** This member may have been superseded, so it proposes nothing (`peer/DESIGN.md`). */
  readonly isSuspended: () => boolean;
}

/** The way of this member's commands and membership changes into the log. */
export class Proposer {
  readonly #options: ProposerOptions;
  #incarnation: Omit<CommandId, "sequence">;

  constructor(options: ProposerOptions) {
    this.#options = options;
    this.#incarnation = options.incarnation;
  }

  /**
   * The state's answer to the command, or its refusal, or when the outcome is unknown a time-out. `isForLeaderOnly`: it
   * must not reach the log through another member. Throws stopped, noLeader, requestTooLarge, notLeader and tooManyRequests, and
   * timeout if `call` is already abandoned.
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
    // A follower would send it on, to a leader that knows better.
    if (isForLeaderOnly && !raw.isLeader) throw new RequestError("notLeader");
    const isBehind = raw.committed - appliedIndex() > limits.applyLagEntriesMax;
    const mustQueue = raw.leader === 0n || proposals.hasQueued;
    let { term } = raw;
    if (isBehind || mustQueue || !raw.propose(data)) {
      if (isBehind || !this.#isLeaderAwaited()) {
        proposals.failedTotal++;
        throw new RequestError("tooManyRequests");
      }
      // This one hands over: it leads no more, as far as new commands go.
      if (isForLeaderOnly) throw new RequestError("notLeader");
      proposals.queueUntilLeader(sequence, data);
      term = 0;
    }
    const pending = proposals.register(sequence, data, {
      proposed: isClientWrite(command) ? proposed : undefined,
      retryData: retryDataOf(proposed, data, isForLeaderOnly),
      term,
      call,
    });
    wake();
    return pending;
  }

  /** The same as a promise, which all of it rejects. */
  propose(command: Command, isForLeaderOnly: boolean, caller?: Caller, call?: ClientCall): Promise<unknown> {
    try {
      return this.submitCommand(command, isForLeaderOnly, caller, call).promise();
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Resolves with the members after the change. Rejects with stopped, noLeader, memberChangeUnderWay, the state's refusal, a time-out. */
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

  /** Whether this member has proposed the command and waits for its answer. */
  isPending({ proposer, incarnationId, sequence }: CommandId): boolean {
    const isOfIncarnation =
      proposer === this.#incarnation.proposer && incarnationId === this.#incarnation.incarnationId;
    return isOfIncarnation && this.#options.proposals.isPending(sequence);
  }

  /** Gives raft what waits for a leader, where there is one. */
  proposeQueued(): void {
    const { raw, proposals } = this.#options;
    if (!proposals.hasQueued || raw.leader === 0n) return;
    proposals.flushQueued(raw.term, (data) => raw.propose(data));
  }

  /** Commands are proposed under another run from now on; none of the one before is applied any more. */
  beginIncarnation(incarnation: Omit<CommandId, "sequence">): void {
    this.#incarnation = incarnation;
    this.#options.proposals.rejectAll(new RequestError("leaderChanged"));
  }

  /**
   * Returns an unused sequence number. If the process was reverted to an earlier memory snapshot, the log contains numbers that it
   * does not remember using, and the state would drop commands that use them again as duplicates.
   */
  #nextSequence(): number {
    const { proposals, lastAppliedSequence } = this.#options;
    return Math.max(proposals.nextSequence, lastAppliedSequence(this.#incarnation) + 1);
  }

  /** No leader is known, or this one hands over: commands wait for the next. */
  #isLeaderAwaited(): boolean {
    const { raw, proposals } = this.#options;
    return proposals.hasQueued || raw.leader === 0n || raw.status().leadTransferee !== 0n;
  }
}

/**
 * What the next leader may be given under the same id, where this one has lost `data`. Of what only a leader may propose that is
 * a grant, without its lease time: the next leader's lease clock shows another, and this one's would move it.
 */
function retryDataOf(
  { command, ...proposed }: ProposedCommand,
  data: Uint8Array,
  isForLeaderOnly: boolean,
): Uint8Array | undefined {
  if (!isForLeaderOnly) return data;
  if (command.kind !== "leaseGrant") return undefined;
  return encodeProposed({ ...proposed, command: { ...command, leaseTimeMs: LEASE_TIME_UNKNOWN } });
}

/** What a client has asked for, as it was decoded: nothing here changes it. */
function isClientWrite({ kind }: Command): boolean {
  return kind === "put" || kind === "deleteRange" || kind === "txn";
}
