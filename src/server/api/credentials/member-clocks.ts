/**
 * Tells the time on the other members. The age of a simple token is measured on the clock of the member that issued
 * it, so that tokens work even if the members' clocks disagree.
 */

import type { Clock } from "../../../lib/clock.ts";
import type { MemberNode } from "../../node/index.ts";

/** Time for which the measured offset of a member's clock is reused. */
const OFFSET_TTL_MS = 5_000;
const MEASURE_TIMEOUT_MS = 500;

export type ClockPeers = Pick<MemberNode, "memberId"> & {
  readonly peerRpc: Pick<MemberNode["peerRpc"], "wallMsOf">;
};

interface Measurement {
  readonly startMs: number;
  /** The member's wall-clock time minus this member's monotonic time. Undefined if the member has never responded. */
  readonly offsetMs: Promise<number | undefined>;
}

export class MemberClocks {
  readonly #peers: ClockPeers;
  readonly #clock: Clock;
  readonly #measurements = new Map<bigint, Measurement>();

  constructor(peers: ClockPeers, clock: Clock) {
    this.#peers = peers;
    this.#clock = clock;
  }

  /**
   * Returns the wall-clock time of a member, in milliseconds since the Unix epoch. If the member does not respond,
   * the time follows from its last response, or else from the local clock.
   */
  async wallMsOf(member: bigint): Promise<number> {
    const offsetMs = member === this.#peers.memberId ? undefined : await this.#offsetOf(member);
    return offsetMs === undefined ? this.#clock.wallMs() : this.#clock.nowMs() + offsetMs;
  }

  #offsetOf(member: bigint): Measurement["offsetMs"] {
    const last = this.#measurements.get(member);
    const startMs = this.#clock.nowMs();
    if (last !== undefined && startMs - last.startMs < OFFSET_TTL_MS) return last.offsetMs;
    const offsetMs = this.#peers.peerRpc.wallMsOf(member, MEASURE_TIMEOUT_MS).then(
      (wallMs) => wallMs - this.#clock.nowMs(),
      () => last?.offsetMs,
    );
    this.#measurements.set(member, { startMs, offsetMs });
    return offsetMs;
  }
}
