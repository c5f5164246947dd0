import type { Clock } from "../../../lib/clock.ts";
import { DecodeError, RequestError } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import { LEASE_TIME_UNKNOWN } from "../../lease/index.ts";
import { assertValidDeleteRange, assertValidPut, assertValidTxn } from "../../mvcc/index.ts";
import { type Entry, entryType, type Message, messageType } from "../../raft/index.ts";
import {
  type Command,
  type CommandId,
  clusterVersionKnown,
  decodeCommandEntry,
  decodeConfChangeEntry,
  decodeForwardedChange,
  type ProposedCommand,
} from "../../state/index.ts";

/** Refusals are named in the log this often at most. */
const LOG_INTERVAL_MS = 10_000;
/**
 * Commands that wait to be applied, and the bytes of their entries; beyond that all are forgotten, and decoded again. What raft did
 * not take, while leadership moved, would stay otherwise.
 */
const DECODED_MAX = 4_096;
const DECODED_BYTES_MAX = 16_777_216;

/**
 * How far ahead of this member's clock the run of another may be: runs are wall-clock times in milliseconds, and a computer
 * without a battery begins in 1970. One near the end of the numbers would leave none for the runs after it.
 */
const INCARNATION_AHEAD_MS_MAX = 2 ** 42;
/** How far the next run of a member may be from its newest, where its clock went back. */
export const INCARNATION_JUMP_MAX = 1_000_000;

export interface ForwardedProposalsOptions {
  readonly memberId: bigint;
  readonly clock: Clock;
  readonly log: Logger;
  readonly isLeader: () => boolean;
  /** As the log says that is applied here: a leader speaks with no others. */
  readonly isMember: (id: bigint) => boolean;
  /** The newest run of the member of which a command is applied. */
  readonly incarnationOf: (member: bigint) => number;
  /** This member has proposed the command and waits: it comes back from one that leads no more. */
  readonly isPending: (id: CommandId) => boolean;
}

/**
 * What other members hand on to be proposed here. The log is for ever and every member applies it, so nothing enters it
 * that this version could not have proposed itself: what is refused is named in the log, the rest goes on.
 */
export class ForwardedProposals {
  readonly #options: ForwardedProposalsOptions;
  /** By the bytes of their entries, as these go into this member's log: what was decoded here is applied so. */
  readonly #decoded = new Map<Uint8Array, ProposedCommand>();
  #decodedBytes = 0;
  #rejectedTotal = 0;
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor(options: ForwardedProposalsOptions) {
    this.#options = options;
  }

  /** The command of an entry whose proposal was handed on to this leader, once. */
  take(data: Uint8Array): ProposedCommand | undefined {
    if (this.#decoded.size === 0) return undefined;
    const proposed = this.#decoded.get(data);
    if (proposed === undefined) return undefined;
    this.#decoded.delete(data);
    this.#decodedBytes -= data.length;
    return proposed;
  }

  /** The messages, without the proposals that may not be made. */
  filterMessages(messages: readonly Message[]): readonly Message[] {
    if (!messages.some(({ type }) => type === messageType.prop)) return messages;
    return messages
      .map((message) => (message.type === messageType.prop ? this.#filterEntries(message) : message))
      .filter(({ type, entries }) => type !== messageType.prop || entries.length > 0);
  }

  #filterEntries(message: Message): Message {
    const entries = message.entries.filter((entry) => {
      const reason = this.#validateEntry(entry);
      if (reason !== undefined) this.#logRejection(message.from, entry, reason);
      return reason === undefined;
    });
    return entries.length === message.entries.length ? message : { ...message, entries };
  }

  /** Why the entry may not be proposed for another member; undefined: it may. */
  #validateEntry({ type, data }: Entry): string | undefined {
    try {
      if (type === entryType.confChange) {
        const change = decodeConfChangeEntry(data);
        if (change === undefined) return "it is no membership change";
        return this.#validateId(decodeForwardedChange(change).id);
      }
      const proposed = type === entryType.normal ? decodeCommandEntry(data) : undefined;
      if (proposed === undefined) return "it is no command";
      const reason = this.#validateId(proposed.id) ?? validateCommand(proposed.command);
      if (reason === undefined && this.#options.isLeader()) this.#cache(data, proposed);
      return reason;
    } catch (error) {
      if (error instanceof DecodeError || error instanceof RequestError) return error.message;
      throw error;
    }
  }

  /**
   * The state applies only the newest run of each member, each number once: who speaks for another could have its commands
   * passed over. Which member has handed it on says nothing, for a follower may pass on what a third one has sent it.
   */
  #validateId(id: CommandId): string | undefined {
    const { memberId, clock, isMember, incarnationOf, isPending } = this.#options;
    const { proposer, incarnationId } = id;
    if (!isMember(proposer)) return "its proposer is no member";
    if (proposer === memberId) return isPending(id) ? undefined : "this member has not proposed it";
    const isPossible =
      incarnationId <= clock.wallMs() + INCARNATION_AHEAD_MS_MAX ||
      incarnationId <= incarnationOf(proposer) + INCARNATION_JUMP_MAX;
    return isPossible ? undefined : "its run is of the future";
  }

  #cache(data: Uint8Array, proposed: ProposedCommand): void {
    if (this.#decoded.size >= DECODED_MAX || this.#decodedBytes > DECODED_BYTES_MAX) {
      this.#decoded.clear();
      this.#decodedBytes = 0;
    }
    this.#decoded.set(data, proposed);
    this.#decodedBytes += data.length;
  }

  #logRejection(from: bigint, { type, data }: Entry, reason: string): void {
    this.#rejectedTotal++;
    const nowMs = this.#options.clock.nowMs();
    if (nowMs - this.#loggedMs < LOG_INTERVAL_MS) return;
    this.#loggedMs = nowMs;
    this.#options.log.error("refused what a peer has handed on to be proposed", {
      peer: from.toString(16),
      reason,
      type,
      sizeBytes: data.length,
      refusedTotal: this.#rejectedTotal,
    });
  }
}

/** Throws RequestError for what the member that took the request should have refused. */
function validateCommand(command: Command): string | undefined {
  switch (command.kind) {
    case "put":
      assertValidPut(command.request);
      return undefined;
    case "deleteRange":
      assertValidDeleteRange(command.request);
      return undefined;
    case "txn":
      // How many operations a transaction may have is the other member's own flag.
      assertValidTxn(command.request, Number.POSITIVE_INFINITY);
      return undefined;
    case "leaseGrant":
      // Another member's lease clock may be hours ahead of this leader's, and the entry would advance the clock by as much.
      return command.leaseTimeMs === LEASE_TIME_UNKNOWN ? undefined : "only the leader may set a lease time";
    case "leaseTick":
    case "leaseFloat":
      return "only a leader counts lease time, and proposes it itself";
    case "clusterVersion":
      return command.version > clusterVersionKnown ? "it is a cluster version unknown here" : undefined;
    default:
      return undefined;
  }
}
