/**
 * The leader's bookkeeping for linearizable reads. Before a read may proceed, a majority must confirm through
 * heartbeats that the leader has not been replaced.
 */

import { type ReadOnlyOption, readOnlyOption } from "../config.ts";
import { jointIndex } from "../tracker/quorum.ts";
import type { TrackerConfig } from "../tracker/tracker.ts";
import type { Message } from "../types.ts";

/** A read index request, with the commit index at the time when the leader started to confirm it. */
export interface PendingRead {
  readonly request: Message;
  readonly index: number;
}

const POSITION_BYTES = 8;

/**
 * Tracks the ReadIndex requests that are waiting for a quorum to confirm this member's leadership (Raft
 * dissertation, section 6.4). Corresponds to `readOnly` in etcd-io/raft.
 *
 * Requests are numbered in order of arrival. While any are waiting, each heartbeat carries the highest
 * number. A heartbeat response acknowledges all requests up to that number, so a later heartbeat makes up for
 * a lost one.
 */
export class ReadRounds {
  readonly option: ReadOnlyOption;
  /** The peers that have responded to a heartbeat since the last broadcast, fastest first. */
  readonly responders = new Set<bigint>();
  readonly #acks = new Map<bigint, number>();
  #unconfirmed: PendingRead[] = [];
  /** Number of ReadIndex requests for which a quorum has confirmed this member's leadership. */
  #confirmed = 0;

  constructor(option: ReadOnlyOption) {
    this.option = option;
  }

  get isSafe(): boolean {
    return this.option === readOnlyOption.safe;
  }

  add(read: PendingRead): void {
    this.#unconfirmed.push(read);
  }

  /**
   * Returns the `context` field for the leader's next heartbeat: the number of ReadIndex requests received so
   * far, as 8 little-endian bytes. Followers echo the field to acknowledge those requests. The field is empty
   * if no request is pending.
   */
  heartbeatContext(): Uint8Array {
    if (this.#unconfirmed.length === 0) return new Uint8Array(0);
    const context = new Uint8Array(POSITION_BYTES);
    const position = this.#confirmed + this.#unconfirmed.length;
    new DataView(context.buffer).setBigUint64(0, BigInt(position), true);
    return context;
  }

  /**
   * Records a member's heartbeat response. The echoed `context` field says which pending ReadIndex requests
   * the member acknowledges.
   */
  acknowledge(from: bigint, context: Uint8Array): void {
    if (context.length !== POSITION_BYTES) return;
    const view = new DataView(context.buffer, context.byteOffset, context.byteLength);
    const position = Number(view.getBigUint64(0, true));
    this.#acks.set(from, Math.max(this.#acks.get(from) ?? 0, position));
  }

  /** Removes and returns the reads that a quorum has acknowledged. */
  takeConfirmed({ incoming, outgoing }: TrackerConfig): PendingRead[] {
    const position = jointIndex(incoming, outgoing, (id) => this.#acks.get(id));
    if (position <= this.#confirmed) return [];
    const confirmed = this.#unconfirmed.splice(0, position - this.#confirmed);
    this.#confirmed += confirmed.length;
    return confirmed;
  }
}
