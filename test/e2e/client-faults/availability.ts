/** Measures for how long an operation of a client does not work although the client can reach a quorum. */

/** Maximum duration of such an outage, in milliseconds. */
export const OUTAGE_MS_MAX = 10_000;

export interface Outage {
  durationMs: number;
  /** The time at which the outage began. */
  readonly fromMs: number;
  /** The latest failure that the client reported before the outage ended. */
  failure: string;
}

/** The state of the network and of the processes at one time. */
export interface Topology<Member> {
  /** The members that are running and have finished starting. */
  readonly running: readonly Member[];
  readonly memberCount: number;
  /** Returns true if bytes from one member arrive at another. */
  readonly isLinked: (from: Member, to: Member) => boolean;
}

/** Returns the members that exchange messages with a majority, which includes themselves. */
export function quorumMembers<Member>({ running, memberCount, isLinked }: Topology<Member>): Member[] {
  const partnersOf = (member: Member): Member[] =>
    running.filter((other) => other === member || (isLinked(member, other) && isLinked(other, member)));
  return running.filter((member) => partnersOf(member).length > memberCount / 2);
}

/** The outages of one operation of one client. All times are those of `hostNowMs()`. */
export class OutageMeter {
  /** The outages that were longer than all earlier ones or longer than the limit. */
  readonly #outages: Outage[] = [];
  #excusedUntilMs: number | undefined;
  #failure = "none";

  get longestMs(): number {
    return Math.max(0, ...this.#outages.map(({ durationMs }) => durationMs));
  }

  get excessiveOutages(): Outage[] {
    return this.#outages.filter(({ durationMs }) => durationMs > OUTAGE_MS_MAX);
  }

  /** Records that the operation is known to have worked up to `timeMs`. */
  recordSuccess(timeMs: number): void {
    if (timeMs <= (this.#excusedUntilMs ?? Number.NEGATIVE_INFINITY)) return;
    this.#excusedUntilMs = timeMs;
    this.#failure = "none";
  }

  recordFailure(error: Error): void {
    this.#failure = error.message;
  }

  /** Extends the current outage up to `nowMs`. The first sample starts the measurement. */
  sample(nowMs: number, canReachQuorum: boolean): void {
    if (!canReachQuorum || this.#excusedUntilMs === undefined) this.recordSuccess(nowMs);
    const fromMs = this.#excusedUntilMs!;
    const durationMs = nowMs - fromMs;
    const last = this.#outages.at(-1);
    if (last?.fromMs === fromMs) Object.assign(last, { durationMs, failure: this.#failure });
    else if (durationMs > Math.min(this.longestMs, OUTAGE_MS_MAX))
      this.#outages.push({ durationMs, fromMs, failure: this.#failure });
  }
}
