/**
 * Collects the runs of busy keys while a list is read, newest first. A routine write shows where its run began, so the writes
 * from before the key counted as busy are folded too. streak.ts defines the terms.
 */

import {
  type Change,
  commonFolderOf,
  isRoutine,
  overwriteCountOf,
  RUN_PAUSE_MS_MAX,
  runIdOf,
} from "../../history/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { originOf, SAMPLE_KEYS_MAX } from "./change-set.ts";

export interface BusyRun extends Span {
  readonly id: string;
  readonly key: ByteString;
  /** The number of writes from the start of the run, even if that precedes `from`. */
  readonly count: number;
  /** The stamp of the write at `from`. */
  readonly stamp: JsonStamp;
  readonly endTime: string | undefined;
  /** True if the run began before `from`. */
  readonly isPartial: boolean;
}

export class BusyRuns {
  readonly keys = new Set<ByteString>();
  readonly #runs = new Map<string, BusyRun>();

  /** The runs in the order of their last writes, newest first. */
  get runs(): BusyRun[] {
    return [...this.#runs.values()];
  }

  /** Returns whether the next older change is a part of a busy key's run. */
  absorb(change: Change): boolean {
    const { key, revision, stamp, streak } = change;
    if (isRoutine(change)) this.keys.add(key);
    else if (!this.keys.has(key) || !this.#runs.has(runIdOf(change))) return false;
    const id = runIdOf(change);
    const earlierCount = overwriteCountOf(streak);
    const end = this.#runs.get(id) ?? { id, key, to: revision, endTime: stamp.time, count: earlierCount + 1 };
    this.#runs.set(id, { ...end, from: revision, stamp, isPartial: earlierCount > 0 });
    return true;
  }
}

/**
 * Returns the runs as the entries of a list. Many runs that one author began together in one folder are one entry, because a job
 * that loops can write thousands of keys.
 */
export function groupRuns(runs: readonly BusyRun[]): BusyRun[][] {
  const startMsOf = ({ isPartial, stamp }: BusyRun) => (isPartial ? 0 : Date.parse(stamp.time ?? ""));
  const places = new Map<string, { readonly startMs: number; readonly runs: BusyRun[] }[]>();
  for (const run of runs) {
    const place = originOf(run.stamp) + commonFolderOf(run.key, run.key);
    const groups = places.get(place) ?? [];
    const group = groups.find(({ startMs }) => Math.abs(startMs - startMsOf(run)) <= RUN_PAUSE_MS_MAX);
    if (group === undefined) places.set(place, [...groups, { startMs: startMsOf(run), runs: [run] }]);
    else group.runs.push(run);
  }
  return [...places.values()]
    .flat()
    .sort((left, right) => right.startMs - left.startMs)
    .flatMap(({ runs }) => (runs.length > SAMPLE_KEYS_MAX ? [runs] : runs.map((run) => [run])));
}
