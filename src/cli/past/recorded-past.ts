/**
 * Reads the past from the directory of `metastore record`, and from etcd where no file covers it. It never modifies the directory,
 * in which the recorder may be adding, merging and deleting files.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { type KeyRange, KeyValue, type Namespace, thinnedError } from "../../client/index.ts";
import {
  ChangeDisk,
  type ChangeFile,
  type ChangeRecord,
  fileCovering,
  fileNameOf,
  type Gap,
  gapAround,
  mayBeInPeriod,
  PageCollector,
  type Position,
  RunEnds,
  type Span,
  type StoredChange,
} from "../../history/change-files/index.ts";
import type { ChangePage, ChangeQuery } from "../../lib/api/change-query.ts";
import { type ByteString, EMPTY, fromUtf8, OPEN_END, prefixEnd } from "../../lib/bytes.ts";
import { SystemClock } from "../../lib/clock.ts";
import { errorCode, UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { isRecording, readHeader, Streaks, stampAt, Timeline } from "../../recorder/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { SortedList, SpillFile } from "../plans/index.ts";
import { excludedCommandError, gapCommandError, WITHOUT_FILES_HINT } from "./omissions.ts";

/** Each page decodes a file again, so pages are large. */
const PAGE = { limit: 50_000, sizeBytesMax: 32 * 1024 * 1024 };
const PAGE_KEYS = 1_000;
/** Maximum number of times that the directory is listed until two lists agree. */
const SCANS_MAX = 5;
/** A recorder is not behind if its last file is this recent, and lacks at most this many revisions. */
const USUAL_LAG = { timeMs: 10_000, revisions: 10_000 };
/** The last file of an idle cluster is old. Its recorder gets this long to save a new change, which takes up to 3 s. */
const SAVE_TIMEOUT_MS = 4_000;
const SAVE_POLL_MS = 200;

export class RecordedPast {
  readonly #store: Namespace;
  readonly #namespace: ByteString;
  readonly #timeline: Timeline;
  /** The names of the corrupt files, which only the recorder may delete. */
  readonly #unreadable = new Set<string>();

  private constructor(store: Namespace, timeline: Timeline) {
    this.#store = store;
    this.#namespace = fromUtf8(store.prefix);
    this.#timeline = timeline;
  }

  /** @throws UsageError if the directory cannot be read, or CommandError if it belongs to another cluster or timeline. */
  static async open(path: string, store: Namespace): Promise<RecordedPast> {
    const hint = `set --changes to the directory of "${commandText("record")}", and run the command as its owner`;
    const reject = (reason: string): never => {
      throw new UsageError(`cannot read the recorded changes in ${path}: ${reason}`, hint);
    };
    const disk = new ChangeDisk(new NodeFs(process.platform, false), new SystemClock());
    const timelines = await Timeline.list(path, disk).catch((error: Error) => reject(error.message));
    const timeline = timelines.at(-1) ?? reject("nothing has been recorded there");
    const past = new RecordedPast(store, timeline);
    await past.#refresh().catch((error: Error) => reject(error.message));
    const evidence = await timeline.findDivergence(store);
    if (evidence === undefined) return past;
    throw new CommandError(
      "FAILED_PRECONDITION",
      exitCode.runtime,
      `the changes in ${path} are from another cluster, or from before a restore: ${evidence}`,
      "check --endpoints and --changes; after a restore, only the changes that are recorded from then on can be undone",
    );
  }

  get path(): string {
    return this.#timeline.directory.path;
  }

  get startTimeMs(): number {
    return this.#timeline.origin.timeMs;
  }

  /** Returns the last recorded revision with its time, and etcd's revision, unless a recorder is keeping the files up to date. */
  async findLag() {
    const timeline = this.#timeline;
    const { revision: latest } = await readHeader(this.#store);
    const isStopped = !(await isRecording(timeline, new NodeFs(process.platform, false)));
    for (let waitedMs = 0; ; waitedMs += SAVE_POLL_MS) {
      const recorded = timeline.lastRevision;
      const timeMs = this.#files.at(-1)?.timeMsMax ?? timeline.origin.timeMs;
      const isUsual = Date.now() - timeMs <= USUAL_LAG.timeMs && latest - recorded <= USUAL_LAG.revisions;
      if (!isStopped && (recorded >= latest || isUsual)) return undefined;
      if (isStopped || waitedMs >= SAVE_TIMEOUT_MS) return { isStopped, recorded, timeMs, latest };
      await sleep(SAVE_POLL_MS);
      await this.#refresh();
    }
  }

  /** Gives the recorder its usual time to save a revision. */
  async waitFor(revision: number): Promise<void> {
    for (let ms = 0; this.#timeline.lastRevision < revision && ms < SAVE_TIMEOUT_MS; ms += SAVE_POLL_MS) {
      await sleep(SAVE_POLL_MS);
      await this.#refresh();
    }
  }

  /** Yields the pages of a query, as `Namespace.changePages` does. */
  async *changePages(query: ChangeQuery): AsyncGenerator<ChangePage<StoredChange>, void> {
    if (!query.skipsRoutine) return yield* this.#readPages(query);
    // Each file has its own last write of a run.
    const runEnds = new RunEnds();
    for await (const page of this.#readPages(query))
      yield { ...page, changes: page.changes.filter(({ record }) => !runEnds.skips(record)) };
  }

  async *#readPages(query: ChangeQuery): AsyncGenerator<ChangePage<StoredChange>, void> {
    // Revision 1 is the empty store.
    let rest: Span = { from: Math.max(query.from, 2), to: query.to };
    let start: Position | undefined;
    while (rest.from <= rest.to) {
      const revision = query.isOldestFirst ? rest.from : rest.to;
      const file = await this.#findFile(revision);
      const { from, to } = file ?? gapAround(this.#files, revision, rest, 0);
      const span = { from: Math.max(from, rest.from), to: Math.min(to, rest.to) };
      if (file === undefined) {
        yield* this.#readUnrecorded({ ...query, ...span });
        start = undefined;
      } else {
        const page = await this.#readFile(file, query, span, start);
        if (page === undefined) continue;
        yield page;
        start = page.next;
      }
      rest = query.isOldestFirst
        ? { from: start?.revision ?? span.to + 1, to: rest.to }
        : { from: rest.from, to: start?.revision ?? span.from - 1 };
    }
  }

  /** Returns the last revision that was recorded up to a time. Returns undefined if the time is before the history, or in a gap. */
  async revisionAt(timeMs: number): Promise<number | undefined> {
    const { directory, origin, start } = this.#timeline;
    const file = this.#files.findLast(({ timeMsMin }) => timeMsMin <= timeMs);
    if (file === undefined) {
      const before = start.dropped.revision > 0 ? start.dropped : origin;
      return timeMs >= before.timeMs ? before.revision : undefined;
    }
    const rows = await directory.read(file, (reader) => reader.times()).catch(this.#dropFile(file));
    if (rows === undefined) return this.revisionAt(timeMs);
    return (rows.find(([, rowMs]) => rowMs > timeMs)?.[0] ?? file.to + 1) - 1;
  }

  /**
   * Yields the keys of a range at a compacted revision. Each of them is either unchanged, or is the previous version in exactly
   * one later change. In both cases, its own revision is not after the requested one.
   *
   * @throws CommandError (exit code 8) if a later change is missing.
   */
  async *pastPages(
    range: KeyRange,
    options: { readonly revision: number; readonly keysOnly: boolean; readonly acceptsThinned?: boolean },
  ) {
    const { revision, keysOnly } = options;
    const spillFile = new SpillFile();
    const kept = new SortedList<Omit<KeyValue["message"], "lease"> & { readonly lease: string }>(spillFile);
    const keep = (kv: (KeyValue["message"] & Pick<ChangeRecord, "isThinned">) | undefined): void => {
      if (kv === undefined || kv.modRevision > revision) return;
      if (kv.isThinned && !keysOnly && !options.acceptsThinned) throw thinnedError(kv);
      const { key, value, createRevision, modRevision, version, lease, isThinned } = kv;
      kept.push(
        {
          key,
          value,
          createRevision,
          modRevision,
          version,
          lease: String(lease),
          ...(isThinned && { isThinned }),
        },
        value.length,
      );
    };
    try {
      // The live keys are read first and in one go, because etcd may soon compact their revision too.
      let to = 0;
      for await (const live of this.#store.pastPages(range, { revision: 0, keysOnly })) {
        to = live.revision;
        for (const { message } of live.kvs) keep(message);
      }
      const query = { ranges: [range], from: revision + 1, to, hasPrevious: true, keysOnly };
      for await (const { changes, gap, excluded } of this.changePages(query)) {
        if (gap !== undefined) throw gapCommandError([gap], `specify revision ${gap.to} or a later one`);
        for (const prefix of excluded)
          throw excludedCommandError(prefix, `select other keys; ${WITHOUT_FILES_HINT}`);
        for (const { previous } of changes) keep(previous);
      }
      const page = {
        revision,
        count: -1,
        clusterId: BigInt(`0x${this.#timeline.clusterId}`),
        timelineId: undefined,
      };
      let kvs: KeyValue[] = [];
      for (const kv of kept) {
        if (kvs.push(new KeyValue({ ...kv, lease: BigInt(kv.lease) })) < PAGE_KEYS) continue;
        yield { ...page, kvs };
        kvs = [];
      }
      yield { ...page, kvs };
    } finally {
      spillFile.close();
    }
  }

  get #files(): readonly ChangeFile[] {
    return this.#timeline.directory.files.filter((file) => !this.#unreadable.has(fileNameOf(file)));
  }

  /** A list that was made during a merge can lack both the inputs and the result, so this repeats until nothing changes. */
  async #refresh(): Promise<void> {
    const { directory } = this.#timeline;
    for (let count = 0, before: unknown; before !== directory.files && count < SCANS_MAX; count++) {
      before = directory.files;
      await this.#timeline.load();
    }
  }

  async #findFile(revision: number): Promise<ChangeFile | undefined> {
    if (fileCovering(this.#files, revision) === undefined) await this.#refresh();
    return fileCovering(this.#files, revision);
  }

  /** Returns the handler for a failed read of a file, after which the read can be repeated without that file. */
  #dropFile(file: ChangeFile) {
    return async (error: unknown): Promise<undefined> => {
      if (this.#timeline.directory.files.includes(file)) throw error;
      if (errorCode(error) !== "ENOENT") this.#unreadable.add(fileNameOf(file));
      await this.#refresh();
    };
  }

  /** Returns undefined if the file has turned out to be gone or corrupt. */
  async #readFile(file: ChangeFile, query: ChangeQuery, span: Span, start: Position | undefined) {
    const namespace = this.#namespace;
    const ranges = query.ranges.map(({ key, rangeEnd }) => ({
      key: (namespace + key) as ByteString,
      rangeEnd:
        rangeEnd === OPEN_END ? prefixEnd(namespace) : ((rangeEnd && namespace + rangeEnd) as ByteString),
    }));
    const page = new PageCollector({ ...query, ...PAGE, ranges, start, note: "", operation: "" });
    const read = page.addFrom(this.#timeline.directory, file, span, async () => undefined);
    const changes = await read.then(() => page.settle(), this.#dropFile(file));
    if (changes === undefined) return undefined;
    const relative = (key: ByteString) => key.slice(namespace.length) as ByteString;
    const strip = (record: ChangeRecord) => ({ ...record, key: relative(record.key) });
    const stripped = ({ record, previous }: StoredChange) => ({
      record: strip(record),
      previous: previous && strip(previous),
    });
    return {
      changes: namespace === EMPTY ? changes : changes.map(stripped),
      endsWithinRevision: (page.next?.sub ?? 0) > 0,
      gap: undefined,
      excluded: [...page.excluded].map(relative),
      next: page.next,
    };
  }

  /** Asks etcd for revisions that no file covers. Usually those are the last seconds, which are known only to precede the present. */
  async *#readUnrecorded(query: ChangeQuery): AsyncGenerator<ChangePage<StoredChange>, void> {
    const { directory, start, origin } = this.#timeline;
    const around = gapAround(this.#files, query.to, { from: 1, to: Number.MAX_SAFE_INTEGER }, Date.now());
    const stamp = stampAt(around.toTimeMs, true);
    if (!mayBeInPeriod(query, around.fromTimeMs, start.timeOf(query.to) || around.toTimeMs)) return;
    let streaks: Streaks | undefined;
    // A page from etcd has one revision.
    const stamped = (changes: readonly StoredChange[]): StoredChange[] => {
      const found = streaks?.streaksOf(
        changes.map(({ record }) => ({
          ...record,
          stamp,
          key: (this.#namespace + record.key) as ByteString,
        })),
      );
      // A change from before the recording can be of any age, so a time would make --since select too much.
      return changes.map(({ record, previous }, index) => ({
        record:
          record.modRevision <= origin.revision ? record : { ...record, stamp, streak: found?.[index] ?? 0 },
        previous,
      }));
    };
    for await (const page of this.#store.changePages(query)) {
      if (page.changes.some(({ record }) => record.version > 1))
        streaks ??= await Streaks.load(directory, query.from);
      // etcd's gap ends at its compaction, although later files may cover a part of that.
      const to = Math.min(page.gap?.to ?? 0, query.to);
      const gap: Gap | undefined = page.gap && {
        ...around,
        from: page.gap.from,
        to,
        isStart: to <= start.revision,
      };
      yield { ...page, changes: stamped(page.changes), gap };
    }
  }
}
