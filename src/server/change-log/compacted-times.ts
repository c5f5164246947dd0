/**
 * Converts between compacted revisions and their commit times. A compaction drops those times from the replicated table immediately,
 * and the files get them later. In between, they are kept here, so that a lookup need not wait for the save.
 */

import {
  type ChangeDirectory,
  type ChangeFile,
  fileCovering,
  type Span,
  type TimeRow,
} from "../../history/change-files/index.ts";
import { ambiguousTimeError, CLOCK_STEP_MS_MAX, type StateMachine } from "../state/index.ts";

/** The times of the revisions that are compacted and not saved, in the form of a file. */
interface Unsaved extends Span, Pick<ChangeFile, "timeMsMin" | "timeMsMax"> {
  readonly rows: readonly TimeRow[];
}

type TimeSource = ChangeFile | Unsaved;

/** The parts of `ChangeLog` that a lookup needs. */
interface TimedLog {
  readonly state: StateMachine;
  readonly directory: ChangeDirectory;
  readonly files: readonly ChangeFile[];
  readonly firstRevision: number;
  readonly savedRevision: number;
  open(): Promise<void>;
  waitUntilSaved(): Promise<void>;
}

export class CompactedTimes {
  readonly #changeLog: TimedLog;
  /** Consecutive rows of the table. The last one applies up to `#lastRevision`. */
  #rows: readonly TimeRow[] = [];
  #lastRevision = 0;

  constructor(changeLog: TimedLog) {
    this.#changeLog = changeLog;
  }

  /** Keeps the rows that the table has up to the compact revision. Call this at each compaction, before the table drops them. */
  keep(rows: readonly TimeRow[]): void {
    const { state, savedRevision } = this.#changeLog;
    // The table keeps its last compacted row. If that row is missing, a snapshot or the table's limit has left a hole.
    const isContinued = rows[0]?.[0] === this.#rows.at(-1)?.[0];
    const joined = isContinued ? this.#rows.slice(0, -1).concat(rows) : rows;
    this.#rows = rowsFrom(joined, savedRevision + 1) ?? joined;
    this.#lastRevision = state.store.compactRevision;
  }

  /** The commit time of the first revision that is not saved, or else a later time. It is 0 if nothing has been written. */
  get firstUnsavedTimeMs(): number {
    return this.#unsaved?.timeMsMin ?? this.#changeLog.state.commitTimes.earliestTimeMs ?? 0;
  }

  /** Undefined if everything is saved, or if the compaction happened before a restart or a snapshot. */
  get #unsaved(): Unsaved | undefined {
    const { state, savedRevision } = this.#changeLog;
    const [from, to] = [savedRevision + 1, state.store.compactRevision];
    const rows = from <= to && to === this.#lastRevision ? rowsFrom(this.#rows, from) : undefined;
    if (rows === undefined) return undefined;
    const timeMsMin = rows.reduce((lowest, [, timeMs]) => Math.min(lowest, timeMs), Number.POSITIVE_INFINITY);
    const timeMsMax = rows.reduce((highest, [, timeMs]) => Math.max(highest, timeMs), 0);
    return { from, to, timeMsMin, timeMsMax, rows };
  }

  /** Returns the commit times of compacted revisions, with 0 for one that is unknown. */
  async timesOf(revisions: readonly number[]): Promise<number[]> {
    const { compactRevision } = this.#changeLog.state.store;
    const sources = await this.#sources((files) =>
      revisions.every(
        (revision) =>
          revision <= this.#changeLog.savedRevision ||
          revision >= compactRevision ||
          fileCovering(files, revision) !== undefined,
      ),
    );
    const { firstRevision } = this.#changeLog;
    const timesMs = revisions.map(() => 0);
    for (const source of sources) {
      const isInSource = (revision: number) =>
        revision >= Math.max(source.from, firstRevision) && revision <= source.to;
      if (!revisions.some(isInSource)) continue;
      const rows = await this.#rowsOf(source);
      if (rows === "replaced") return await this.timesOf(revisions);
      const ordered = [...revisions.entries()].filter(([, revision]) => isInSource(revision));
      let row = -1;
      for (const [index, revision] of ordered.sort(([, left], [, right]) => left - right)) {
        while ((rows[row + 1]?.[0] ?? Number.POSITIVE_INFINITY) <= revision) row++;
        timesMs[index] = rows[row]?.[1] ?? 0;
      }
    }
    return timesMs;
  }

  /**
   * Returns the latest revision that was committed at or before a time that precedes the store's own commit times. Returns
   * undefined if that time is in a gap or before the log.
   *
   * @throws StatusError if the time is ambiguous, because a clock was set back.
   */
  async revisionAt(timeMs: number): Promise<number | undefined> {
    const changeLog = this.#changeLog;
    const all = await this.#sources((files) => files.some(({ timeMsMax }) => timeMsMax > timeMs));
    const sources = all.filter(({ timeMsMin }) => timeMsMin > 0);
    const source = sources.findLast(({ timeMsMin }) => timeMsMin <= timeMs);
    if (source === undefined) return undefined;
    const rows = await this.#rowsOf(source);
    if (rows === "replaced") return await this.revisionAt(timeMs);
    if (rows.length === 0) return undefined;
    const last = rows.findLastIndex(([, rowMs]) => rowMs <= timeMs);
    const revision = (rows[last + 1]?.[0] ?? source.to + 1) - 1;
    const isLater = (otherMs: number): boolean => otherMs > timeMs + CLOCK_STEP_MS_MAX;
    const earlier =
      sources.find(({ to, timeMsMax }) => to < source.from && isLater(timeMsMax))?.from ??
      rows.slice(0, last).find(([, rowMs]) => isLater(rowMs))?.[0];
    if (earlier !== undefined) throw ambiguousTimeError(timeMs, [earlier - 1, revision]);
    // The time may belong to a later revision whose time is lost.
    const isBeforeGap =
      revision < changeLog.savedRevision && fileCovering(changeLog.files, revision + 1) === undefined;
    return isBeforeGap || revision < changeLog.firstRevision - 1 ? undefined : revision;
  }

  /** Returns the sources, oldest first. It waits for the save only if the unsaved times are unknown and the files are not enough. */
  async #sources(areEnough: (files: readonly ChangeFile[]) => boolean): Promise<readonly TimeSource[]> {
    const changeLog = this.#changeLog;
    await changeLog.open();
    if (this.#unsaved === undefined && !areEnough(changeLog.files)) await changeLog.waitUntilSaved();
    const unsaved = this.#unsaved;
    return unsaved === undefined ? changeLog.files : [...changeLog.files, unsaved];
  }

  /** A file that the disk cannot read has no rows. One that has been merged, thinned or deleted meanwhile is "replaced". */
  async #rowsOf(source: TimeSource): Promise<readonly TimeRow[] | "replaced"> {
    if ("rows" in source) return source.rows;
    const { directory } = this.#changeLog;
    return await directory
      .read(source, (reader) => reader.times())
      .catch(() => (directory.files.includes(source) ? [] : "replaced"));
  }
}

/** Returns the rows from the one that applies to `revision` on, or undefined if none does. */
function rowsFrom(rows: readonly TimeRow[], revision: number): readonly TimeRow[] | undefined {
  const first = rows.findLastIndex(([rowRevision]) => rowRevision <= revision);
  return first < 0 ? undefined : rows.slice(first);
}
