/**
 * Derives the streaks of etcd's puts, which src/history/streak.ts defines.
 *
 * The time of a change that was received late is known only to lie between two bounds. Such a put continues the run of a key that is
 * not busy only if its pause must have been short. It continues the run of a busy key if its pause may have been short.
 */

import {
  type ChangeDirectory,
  type ChangeFileReader,
  type ChangeRecord,
  FILE_FORMAT,
  RecentKeys,
} from "../history/change-files/index.ts";
import {
  earlierPutCountOf,
  isRoutine,
  isUnchanged,
  overwriteCountOf,
  overwriteStreakAfter,
  ROUTINE_OVERWRITES,
  RUN_PAUSE_MS_MAX,
  streakOf,
  unchangedStreakAfter,
} from "../history/index.ts";

/** Number of changes after which `load` stops. */
const LOADED_CHANGES_MAX = 50_000;

/** The last real change of a key. */
interface LastPut extends Pick<ChangeRecord, "modRevision" | "createRevision" | "version" | "lease"> {
  readonly streak: number;
  /** The bounds of the commit time. */
  readonly earliestMs: number;
  readonly latestMs: number;
}

export class Streaks {
  readonly #puts = new RecentKeys<LastPut>();
  /** The last write of each key that has had an unchanged put. These are kept apart, so that constant keys do not displace busy ones. */
  readonly #unchanged = new RecentKeys<Pick<ChangeRecord, "streak">>();
  /** A time that every further change follows. */
  #currentAtMs = 0;

  /** Returns the runs that were going on at the end of the files before `revision`. An unreadable file only interrupts runs. */
  static async load(directory: ChangeDirectory, revision: number): Promise<Streaks> {
    const streaks = new Streaks();
    const files = directory.files.filter(({ to }) => to < revision);
    const sinceMs = (files.at(-1)?.timeMsMax ?? 0) - RUN_PAUSE_MS_MAX;
    let count = 0;
    for (const file of files.reverse()) {
      if (file.timeMsMax < sinceMs || count >= LOADED_CHANGES_MAX || streaks.#puts.isFull) break;
      // The runs in such a file may consist of unchanged puts.
      if (file.format < FILE_FORMAT) break;
      count += await directory.read(file, (reader) => streaks.#loadFile(reader, sinceMs)).catch(() => 0);
    }
    return streaks;
  }

  /** Notes that every change before a time has been added. */
  advanceTo(timeMs: number): void {
    this.#currentAtMs = Math.max(this.#currentAtMs, timeMs);
  }

  /**
   * Returns the streaks of the changes of the next revision, and remembers them. Each record's own streak must say whether it is
   * unchanged.
   */
  add(records: readonly ChangeRecord[]): number[] {
    const streaks = interrupted(records.map((record) => this.#streakOf(record, false)));
    for (const [index, record] of records.entries())
      this.#remember(record, streaks[index] ?? 0, this.#earliestMsOf(record));
    return withoutMixedRoutine(streaks);
  }

  /** Returns the streaks of the changes of any later revision. Each record has the streak that the client has derived from etcd. */
  streaksOf(records: readonly ChangeRecord[]): number[] {
    return withoutMixedRoutine(interrupted(records.map((record) => this.#streakOf(record, true))));
  }

  /** @param hasUnseenPuts - Whether the puts since the last added one are unknown. Otherwise they were unchanged. */
  #streakOf(record: ChangeRecord, hasUnseenPuts: boolean): number {
    const { key, createRevision, version, stamp } = record;
    if (isUnchanged(record)) return unchangedStreakAfter(this.#unchanged.get(key) ?? {});
    const last = this.#puts.get(key);
    if (last?.createRevision !== createRevision || stamp === undefined) return 0;
    const pauseMs = isRoutine(last)
      ? this.#earliestMsOf(record) - last.latestMs
      : stamp.timeMs - last.earliestMs;
    const { lease, streak } = last;
    const count = version - last.version;
    // A key without a run may hold a Kubernetes object, which a record without its value does not show.
    if (pauseMs > RUN_PAUSE_MS_MAX || (hasUnseenPuts && streak === 0 && record.streak === 0)) return 0;
    if (overwriteStreakAfter({ lease, streak, stamp }, record, stamp) === 0) return 0;
    const realCount = hasUnseenPuts && (isRoutine(last) || isRoutine(record)) ? count : 1;
    return streakOf(overwriteCountOf(streak) + realCount, earlierPutCountOf(streak) + count);
  }

  #earliestMsOf({ stamp }: ChangeRecord): number {
    return stamp === undefined || stamp.isTimeUpperBound ? this.#currentAtMs : stamp.timeMs;
  }

  #remember(record: ChangeRecord, streak: number, earliestMs: number): void {
    const { key, modRevision, createRevision, version, lease, tombstone, stamp } = record;
    this.advanceTo(earliestMs);
    const isReal = !isUnchanged({ streak });
    if (!isReal || this.#unchanged.get(key) !== undefined) this.#unchanged.set(key, { streak });
    if (!isReal || tombstone || modRevision < (this.#puts.get(key)?.modRevision ?? 0)) return;
    const latestMs = stamp?.timeMs ?? 0;
    this.#puts.set(key, { modRevision, createRevision, version, lease, streak, earliestMs, latestMs });
  }

  /** Returns the number of changes that were read. */
  async #loadFile(reader: ChangeFileReader, sinceMs: number): Promise<number> {
    let count = 0;
    for (const entry of await reader.index()) {
      if (entry.isInterior || entry.isUnchanged || count >= LOADED_CHANGES_MAX) continue;
      for (const { record } of await reader.block(entry, { hasKey: () => true, keysOnly: true })) {
        const { stamp, streak = 0 } = record;
        if (stamp !== undefined && stamp.timeMs >= sinceMs)
          this.#remember(record, streak, stamp.isTimeUpperBound ? 0 : stamp.timeMs);
        count++;
      }
    }
    return count;
  }
}

/**
 * Without authors, the only sign of a person's write to a busy key is that its transaction does other work too. Such a transaction
 * interrupts the runs of all its keys.
 */
function interrupted(streaks: number[]): number[] {
  if (!streaks.includes(0) || !streaks.some((streak) => isRoutine({ streak }))) return streaks;
  return streaks.map((streak) => (isUnchanged({ streak }) ? streak : 0));
}

/** The real changes of a revision are routine only together, so that its entry is the same with and without a recorder. */
function withoutMixedRoutine(streaks: number[]): number[] {
  if (streaks.every((streak) => isRoutine({ streak }) || isUnchanged({ streak }))) return streaks;
  return streaks.map((streak) =>
    isRoutine({ streak }) ? streakOf(ROUTINE_OVERWRITES - 1, earlierPutCountOf(streak)) : streak,
  );
}
