/** The checks of the lock chaos test, on what the contenders report and on the history of the store. */

import type { WatchEvent } from "../../../src/client/index.ts";

/** The name of the lock, and the name of the election. */
export const queues = ["lock", "election"] as const;
export type QueueName = (typeof queues)[number];

/** One acquisition. Times are those of `hostNowMs()`. */
export interface Hold {
  readonly contender: string;
  readonly queue: QueueName;
  readonly token: number;
  /** A time at which the contender had already acquired. */
  readonly fromMs: number;
  /** A time after which the contender still saw an unaborted signal. Go's holders have no such signal. */
  readonly untilMs?: number;
  /** True if the signal was aborted before the contender released. */
  readonly wasLost?: boolean;
  /** The number of fenced writes that were started with an unaborted signal and that the server rejected. */
  readonly fencedOut?: number;
}

/** Returns the host's monotonic clock, which is the same in all processes, in milliseconds. */
export function hostNowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/**
 * Reports each holder whose signal was still unaborted after a contender with the same or a higher token had
 * acquired. This covers both overlapping holders and a token that is lower than an earlier one.
 */
export function findOverlaps(holds: readonly Hold[]): string[] {
  return queues.flatMap((queue) => {
    const violations: string[] = [];
    let earliest: Hold | undefined;
    for (const hold of holds.filter((each) => each.queue === queue).sort((a, b) => b.token - a.token)) {
      const overlapMs =
        (hold.untilMs ?? Number.NEGATIVE_INFINITY) - (earliest?.fromMs ?? Number.POSITIVE_INFINITY);
      if (overlapMs > 0) {
        violations.push(
          `${queue}: ${hold.contender} (token ${hold.token}) had an unaborted signal ${overlapMs.toFixed(1)} ms ` +
            `after ${earliest?.contender} (token ${earliest?.token}) had acquired`,
        );
      }
      if (earliest === undefined || hold.fromMs < earliest.fromMs) earliest = hold;
    }
    return violations;
  });
}

/** Replays the history of the store, and checks each fenced write against the holder at its revision. */
export class History {
  readonly violations: string[] = [];
  /** The revision of the latest event. */
  revision = 0;
  fencedWrites = 0;
  /** The create revision of each key in each queue, in the order of creation. */
  readonly #queues = { lock: new Map<string, number>(), election: new Map<string, number>() };
  /** The create revisions of all keys that have been first in their queue. */
  readonly #firsts = new Set<number>();

  add({ type, kv, revision }: WatchEvent): void {
    this.revision = revision;
    const [folder, name] = kv.keyString().split("/") as [QueueName | "fenced" | "end", QueueName];
    if (folder === "end") return;
    if (folder === "fenced") {
      this.fencedWrites += 1;
      const holder = this.#first(name);
      if (Number(kv.string()) !== holder)
        this.violations.push(
          `${name}: token ${kv.string()} wrote at revision ${revision}, but the holder was ${holder}`,
        );
      return;
    }
    if (type === "put") this.#queues[folder].set(name, kv.createRevision);
    else this.#queues[folder].delete(name);
    this.#firsts.add(this.#first(folder) ?? 0);
  }

  /** Reports each acquisition whose token was reported twice, or whose key was never first in its queue. */
  findFalseHolds(holds: readonly Hold[]): string[] {
    const unclaimed = new Set(this.#firsts);
    return holds
      .filter(({ token }) => !unclaimed.delete(token))
      .map(
        ({ queue, contender, token }) => `${queue}: ${contender} acquired out of turn with token ${token}`,
      );
  }

  #first(queue: QueueName): number | undefined {
    return this.#queues[queue].values().next().value;
  }
}
