/**
 * The check on writes that arrive through another member. In Raft, a follower forwards its proposals to the
 * leader, and this check runs before they can enter the log.
 */

import { DecodeError, RequestError } from "../../../lib/errors.ts";
import { type Entry, entryType, type Message, messageType } from "../../raft/index.ts";
import {
  type CommandId,
  decodeCommandEntry,
  decodeConfChangeEntry,
  decodeForwardedChange,
  type ProposedCommand,
  specOf,
} from "../../state/index.ts";
import type { MemberNode } from "../node.ts";

/** Minimum interval between log messages about invalid proposals that other members have forwarded. */
const LOG_INTERVAL_MS = 10_000;
/**
 * Maximum number of entries in the leader's cache of decoded commands that followers have forwarded. The
 * cache is cleared when it is full. Without this limit, commands that Raft has dropped would stay cached for
 * as long as this member leads.
 */
const DECODED_MAX = 4_096;
/**
 * Size limit, in bytes, of the leader's cache of proposals that followers have forwarded. The cache is
 * cleared when it exceeds the limit.
 */
const DECODED_BYTES_MAX = 16_777_216;

/**
 * Each proposal carries the start time of the process that made it. This is how far that time may be ahead of the
 * local clock in a forwarded proposal, in milliseconds. The limit guards against forged values, and is generous
 * because the local clock may have been reset to 1970.
 *
 * A start time beyond the limit is still accepted if it is close to that in the same member's last applied command.
 */
const INCARNATION_AHEAD_MS_MAX = 2 ** 42;
/**
 * Maximum random amount that a member adds when it must choose a higher id for its process. The id tags the member's
 * proposals and must increase at every restart. It is normally the process's start time, so it can be too low after
 * the system clock is set back.
 */
export const INCARNATION_JUMP_MAX = 1_000_000;

/**
 * Validates the proposals that other members forward to this one.
 *
 * A log entry is permanent and every member applies it, so only entries that this build could have proposed
 * itself are accepted. Invalid entries are logged and dropped, and the rest of the message is processed.
 */
export class ForwardedProposals {
  readonly #node: MemberNode;
  /**
   * Caches the forwarded commands that were decoded for validation, so that they need not be decoded again
   * when they are applied. The map's key is the data buffer of the log entry.
   */
  readonly #decoded = new Map<Uint8Array, ProposedCommand>();
  #decodedBytes = 0;
  #rejectedTotal = 0;
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /**
   * Looks up the decoded form of a proposal that a follower forwarded to this leader, given the bytes of its
   * log entry. Removes it from the cache and returns it.
   */
  take(data: Uint8Array): ProposedCommand | undefined {
    if (this.#decoded.size === 0) return undefined;
    const proposed = this.#decoded.get(data);
    if (proposed === undefined) return undefined;
    this.#decoded.delete(data);
    this.#decodedBytes -= data.length;
    return proposed;
  }

  /** Empties the cache. Call this when leadership ends, because the next leader may replace the commands' entries. */
  clearCache(): void {
    this.#decoded.clear();
    this.#decodedBytes = 0;
  }

  /** Returns the Raft messages from a peer with all invalid forwarded proposals removed. */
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

  /** Returns the reason for rejecting a forwarded entry, or undefined if it is valid. */
  #validateEntry({ type, data }: Entry): string | undefined {
    try {
      if (type === entryType.confChange) {
        const change = decodeConfChangeEntry(data);
        if (change === undefined) return "the forwarded Raft entry is not a valid membership change";
        return this.#validateId(decodeForwardedChange(change).id);
      }
      const proposed = type === entryType.normal ? decodeCommandEntry(data) : undefined;
      if (proposed === undefined) return "the forwarded Raft entry is not a valid command";
      const { id, command } = proposed;
      const reason = this.#validateId(id) ?? specOf(command).validateForwarded(command);
      if (reason === undefined && this.#node.raft.isLeader) this.#cache(data, proposed);
      return reason;
    } catch (error) {
      if (error instanceof DecodeError || error instanceof RequestError) return error.message;
      throw error;
    }
  }

  /**
   * Validates the id of a command that another member has forwarded. Returns the reason for rejecting it, or
   * undefined if it is valid.
   *
   * The state machine skips a command whose id it has already seen, so a forged id could suppress a real
   * command. The id may name a member other than the sender, because a proposal can be forwarded more than
   * once.
   */
  #validateId(id: CommandId): string | undefined {
    const { memberId, clock, state } = this.#node;
    const { proposer, incarnationId } = id;
    if (state.membership.get(proposer) === undefined)
      return "the proposer of the forwarded command is not a member of the cluster";
    // A former leader may forward this member's own proposal back.
    if (proposer === memberId)
      return this.#node.proposer.isPending(id)
        ? undefined
        : "the forwarded command claims to come from this member, which has no such pending proposal";
    const isPossible =
      incarnationId <= clock.wallMs() + INCARNATION_AHEAD_MS_MAX ||
      incarnationId <= state.incarnationOf(proposer) + INCARNATION_JUMP_MAX;
    return isPossible
      ? undefined
      : "the forwarded command claims that its proposer started at a time too far in the future; check that member's clock";
  }

  #cache(data: Uint8Array, proposed: ProposedCommand): void {
    if (this.#decoded.size >= DECODED_MAX || this.#decodedBytes > DECODED_BYTES_MAX) this.clearCache();
    this.#decoded.set(data, proposed);
    this.#decodedBytes += data.length;
  }

  #logRejection(from: bigint, { type, data }: Entry, reason: string): void {
    this.#rejectedTotal++;
    const nowMs = this.#node.clock.nowMs();
    if (nowMs - this.#loggedMs < LOG_INTERVAL_MS) return;
    this.#loggedMs = nowMs;
    this.#node.log.error("rejected a forwarded proposal", {
      peer: from.toString(16),
      reason,
      type,
      sizeBytes: data.length,
      refusedTotal: this.#rejectedTotal,
    });
  }
}
