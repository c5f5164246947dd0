import type { Clock, Timer } from "../../../lib/clock.ts";
import type { PeerLimits } from "../limits.ts";

interface Pause {
  readonly ms: number;
  /** Undefined when it is over: the next one is longer. */
  timer: Timer | undefined;
  /** Whom its end is told. */
  readonly waiting: (() => void)[];
}

/**
 * Pauses before the next snapshot to peers that could not keep the last one, as without room on their disk. Raft sends the
 * next as soon as it hears that one has failed, ten times a second: so it hears of that at the end of the pause.
 */
export class SnapshotPauses {
  readonly #clock: Clock;
  readonly #limits: PeerLimits;
  readonly #pauses = new Map<bigint, Pause>();
  #isClosed = false;

  constructor(clock: Clock, limits: PeerLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /** Calls `tell` at the end of a pause, twice as long as the peer's last; answers how long that is. */
  begin(peer: bigint, tell: () => void): number {
    const { snapshotRetryMsMin, snapshotRetryMsMax } = this.#limits;
    const last = this.#pauses.get(peer);
    const ms = Math.min(last === undefined ? snapshotRetryMsMin : 2 * last.ms, snapshotRetryMsMax);
    const pause: Pause = { ms, timer: undefined, waiting: [tell] };
    this.#pauses.set(peer, pause);
    if (this.#isClosed) tellAll(pause);
    else pause.timer = this.#clock.after(ms, () => tellAll(pause));
    return ms;
  }

  /** Calls `tell` at the end of the peer's pause; false when it has none now. */
  join(peer: bigint, tell: () => void): boolean {
    const pause = this.#pauses.get(peer);
    if (pause?.timer === undefined) return false;
    pause.waiting.push(tell);
    return true;
  }

  /** The peer has taken a snapshot, has come back, or is none any more: its next pause is the first. */
  forget(peer: bigint): void {
    const pause = this.#pauses.get(peer);
    this.#pauses.delete(peer);
    // Not in this call: who sets the peers is not told of anything before.
    if (pause?.timer !== undefined) this.#clock.defer(() => tellAll(pause));
  }

  /** Ends all, and whatever is begun from now on. */
  close(): void {
    this.#isClosed = true;
    for (const pause of this.#pauses.values()) tellAll(pause);
  }
}

function tellAll(pause: Pause): void {
  pause.timer?.cancel();
  pause.timer = undefined;
  for (const tell of pause.waiting.splice(0)) tell();
}
