/**
 * Injects randomly chosen faults into a cluster during a chaos round. The name "nemesis" comes from Jepsen.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { Cluster } from "../harness/index.ts";
import { type Fault, type FaultContext, faults } from "./faults.ts";
import { between } from "./targets.ts";

export interface NemesisOptions extends Pick<FaultContext, "loggedRevision" | "compact"> {
  readonly cluster: Cluster;
  readonly seed: number;
  /** Restricts the faults to those whose name contains one of these strings. Defaults to all faults. */
  readonly only?: readonly string[];
  /** Receives the name of each fault, and the reason if a fault could not be injected. */
  readonly log?: (text: string) => void;
}

/** Range of the pause between two faults, during which the cluster can recover. */
const PAUSE_MS = { low: 500, high: 4_000 } as const;

/** Injects faults whose kind, duration and target are derived from a seed. */
export class Nemesis {
  readonly #options: NemesisOptions;
  readonly #weightedFaults: readonly Fault[];
  /** Number of times that each fault was injected, by name. */
  readonly counts = new Map<string, number>();
  /** Number of faults that had no target or whose request failed. */
  skippedCount = 0;

  constructor(options: NemesisOptions) {
    this.#options = options;
    const { only } = options;
    const chosen = faults.filter(({ name }) => only?.some((part) => name.includes(part)) ?? true);
    if (chosen.length === 0) throw new Error(`no fault name contains ${only?.join(" or ")}`);
    this.#weightedFaults = chosen.flatMap((fault) => Array.from({ length: fault.weight }, () => fault));
  }

  get faultCount(): number {
    return [...this.counts.values()].reduce((sum, count) => sum + count, 0);
  }

  /**
   * Injects faults for `forMs`. Two loops run concurrently so that faults overlap: one for processes and
   * requests, and one for links. An "alone" fault blocks both.
   */
  async run(forMs: number): Promise<void> {
    const endMs = performance.now() + forMs;
    const isStopped = (): boolean => performance.now() >= endMs;
    const prng = createPrng(this.#options.seed);
    const select = (of: (fault: Fault) => boolean): Fault[] => this.#weightedFaults.filter(of);
    const busy = { alone: false, links: false, members: false };
    const injectLoop = async (touched: "members" | "links", seed: number): Promise<void> => {
      const loopPrng = createPrng(seed);
      const candidates = select(
        ({ touches }) => touches === touched || (touches === "alone" && touched === "members"),
      );
      while (candidates.length > 0 && !isStopped()) {
        await sleep(
          Math.min(between(loopPrng, PAUSE_MS.low, PAUSE_MS.high), Math.max(0, endMs - performance.now())),
        );
        const fault = candidates[loopPrng.below(candidates.length)]!;
        const faultSeed = loopPrng.below(2 ** 31);
        if (busy.alone) continue;
        if (fault.touches === "alone") {
          busy.alone = true;
          while (busy.links && !isStopped()) await sleep(20);
        }
        if (isStopped()) break;
        busy[touched] = true;
        try {
          await this.#apply(fault, faultSeed, isStopped);
        } finally {
          busy[touched] = false;
          if (fault.touches === "alone") busy.alone = false;
        }
      }
    };
    await Promise.all([injectLoop("members", prng.below(2 ** 31)), injectLoop("links", prng.below(2 ** 31))]);
  }

  async #apply(fault: Fault, seed: number, isStopped: () => boolean): Promise<void> {
    const { log = () => {}, ...shared } = this.#options;
    log(fault.name);
    const wasDone = await fault.apply({ ...shared, prng: createPrng(seed), log, isStopped });
    if (wasDone) this.counts.set(fault.name, (this.counts.get(fault.name) ?? 0) + 1);
    else this.skippedCount += 1;
  }
}
