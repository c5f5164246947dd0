/**
 * Defines the variables of the Raft algorithm, such as the current term, vote, role and log (compare figure 2
 * of the Raft paper).
 */

import { AssertionError } from "../../lib/assert.ts";
import type { Logger } from "../../lib/logger.ts";
import { type RaftConfig, type RaftSettings, resolveConfig } from "./config.ts";
import { RaftLog } from "./log/log.ts";
import { type MessageFields, makeMessage, messageTypeName } from "./messages.ts";
import { ReadRounds } from "./protocol/read-rounds.ts";
import { Tracker } from "./tracker/tracker.ts";
import {
  type HardState,
  type Message,
  type MessageType,
  messageType,
  NONE,
  type ReadState,
  type Role,
  role,
} from "./types.ts";

/**
 * Returns true for responses to vote, pre-vote and append requests. A member may send these responses only
 * after it has written its latest log entries and vote to disk.
 */
function waitsForStorage(type: MessageType): boolean {
  return type === messageType.appResp || type === messageType.voteResp || type === messageType.preVoteResp;
}

/**
 * Returns true for election messages, whose term is set explicitly because it may differ from the sender's
 * current term.
 */
function hasExplicitTerm(type: MessageType): boolean {
  return (
    type === messageType.vote ||
    type === messageType.preVote ||
    type === messageType.voteResp ||
    type === messageType.preVoteResp
  );
}

/**
 * Returns true for proposals and read index requests. These messages are valid in any term and therefore
 * carry none.
 */
function hasNoTerm(type: MessageType): boolean {
  return type === messageType.prop || type === messageType.readIndex;
}

/**
 * Throws AssertionError. Used instead of `assert` on hot paths, so that the text is only formatted on
 * failure.
 */
function fail(text: string): never {
  throw new AssertionError(text);
}

/**
 * The complete Raft state of one member. The functions in `protocol/` implement the algorithm by modifying
 * this object.
 */
export class RaftState {
  readonly settings: RaftSettings;
  readonly id: bigint;
  readonly logger: Logger;
  readonly log: RaftLog;
  readonly tracker = new Tracker();
  term = 0;
  vote = NONE;
  leader = NONE;
  role: Role = role.follower;

  /** Outgoing messages that can be sent immediately. */
  messages: Message[] = [];
  /**
   * Raft messages that are held back until the next log write is on disk. They include this member's
   * acknowledgements to itself.
   */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];

  electionElapsed = 0;
  heartbeatElapsed = 0;
  randomizedElectionTimeout = 0;

  /** Target of the leadership transfer in progress, or NONE. */
  leadTransferee = NONE;
  /**
   * On a leader, a log index at or after the last configuration change in the log. New changes are ignored
   * until this index is applied. It is 0 in other roles.
   */
  pendingConfIndex = 0;
  /** Estimated total size, in bytes, of the proposals that this leader has appended but not applied yet. */
  uncommittedBytes = 0;
  reads: ReadRounds;
  /** Read index requests that wait for the first commit of this leader's term. */
  pendingReads: Message[] = [];
  /**
   * True if the leader has appended entries but has not yet queued its own acknowledgement of them. When
   * appends are batched, one acknowledgement is queued for all of them in the next Raft Ready.
   */
  isSelfAckDue = false;
  /**
   * True if the leader still has to send new entries or a new commit index to its followers. When appends are
   * batched, they are sent together in the next Raft Ready.
   */
  isBroadcastDue = false;
  /** True while the application keeps this member from starting elections. The member still votes. */
  isCampaignBlocked = false;

  constructor(config: RaftConfig) {
    this.settings = resolveConfig(config);
    this.id = this.settings.id;
    this.logger = this.settings.log;
    this.log = new RaftLog(this.settings.stableLog, this.settings.applyBytesMax, this.logger);
    this.reads = new ReadRounds(this.settings.readOnly);
  }

  hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  /**
   * Fills in a message's sender and term where needed, and queues it. Responses to vote, pre-vote and append
   * requests are held back until the next write is durable.
   */
  send(fields: MessageFields): void {
    const message: { -readonly [K in keyof Message]: Message[K] } = makeMessage(fields);
    const { type, term } = message;
    if (message.from === NONE) message.from = this.id;
    if (hasExplicitTerm(type)) {
      if (term === 0) fail(`the caller must set the term of a message of type ${messageTypeName(type)}`);
    } else {
      if (term !== 0)
        fail(
          `the caller must not set the term of a message of type ${messageTypeName(type)}, but set it to ${term}`,
        );
      if (!hasNoTerm(type)) message.term = this.term;
    }
    if (waitsForStorage(type)) {
      this.messagesAfterAppend.push(message);
    } else {
      if (message.to === this.id) {
        fail(`a member must not send itself a message of type ${messageTypeName(type)}`);
      }
      this.messages.push(message);
    }
  }

  /**
   * Returns true if this member may become the leader, which requires that it is a voter, is not
   * installing a snapshot and is not blocked by the application.
   */
  isPromotable(): boolean {
    if (this.isCampaignBlocked) return false;
    const own = this.tracker.get(this.id);
    return own !== undefined && !own.isLearner && this.log.unstable.snapshot === undefined;
  }

  /**
   * Advances the commit index to the highest entry of the current term that a quorum has. Returns true if the
   * index changed.
   */
  maybeCommit(): boolean {
    return this.log.maybeCommit(this.term, this.tracker.committed());
  }

  /**
   * Returns true if an entry of the current term is committed. Only then is a new leader's commit index known
   * to be up to date.
   */
  hasCommittedInTerm(): boolean {
    return this.log.matchTerm(this.log.committed, this.term);
  }
}
