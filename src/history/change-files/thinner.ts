/**
 * Frees space by rewriting files without the values of short-lived versions. thinning-rule.ts says which those are. Every change
 * stays, with its stamp, so lists and their IDs are the same however a log has been thinned.
 */

import type { Logger } from "../../lib/logger.ts";
import { RUN_PAUSE_MS_MAX } from "../index.ts";
import { isSameVersion } from "./block.ts";
import { fileCovering } from "./coverage.ts";
import type { ChangeDirectory } from "./directory.ts";
import type { ChangeFile } from "./file-format.ts";
import { mergeFiles } from "./merge.ts";
import {
  bytesUpTo,
  followsInnerVersion,
  mayBeInner,
  newThinnable,
  RANK_MAX,
  type Successor,
  type Thinnable,
  ThinningPass,
  type Threshold,
} from "./thinning-rule.ts";
import type { ChangeRecord, StoredChange, TimeRow } from "./types.ts";

/** The share of a file's size on disk that a rewrite must be able to save, if the dropped values do not compress. */
const GAIN_SHARE_MIN = 0.1;
/**
 * The share of the log from which the versions before a key is busy are dropped too. A loop over many keys can fill the log before
 * its tenth round. A person's few edits never take that much. Thinning lowers the share, so it continues down to a second one.
 */
const EARLY_SHARE = { start: 1 / 5, end: 1 / 50 };
/**
 * A log that is far over its limit has no time for several passes over each file. It uses the rank that yields most of the possible
 * gain, and does not lower it until it has caught up, because the estimates of new files are too optimistic.
 */
const BEHIND = { excessShare: 0.2, gainShare: 0.9 };
/** Limits on the later files that are searched for the changes which replaced a file's last versions. */
const LOOKAHEAD = { changes: 50_000, rawBytes: 256 * 1024 * 1024 };
/** Memory for the result of that search. A version whose successor is unknown is kept. */
const SUCCESSOR_BYTES = { each: 160, max: 8 * 1024 * 1024 };

type Pause = () => Promise<void>;

/** What a pass has found out about a file. It replaces the file's own estimate until a file after `lastRevision` exists. */
interface Attempt {
  readonly remaining: Thinnable;
  readonly lastRevision: number;
}

export class Thinner {
  readonly #directory: ChangeDirectory;
  readonly #log: Logger;
  readonly #attempts = new WeakMap<ChangeFile, Attempt>();
  readonly #successors: Successors;
  #hasEarly = false;
  #catchUpRank = 0;
  #lastFailure = "";

  constructor(directory: ChangeDirectory, log: Logger) {
    this.#directory = directory;
    this.#log = log;
    this.#successors = new Successors(directory);
  }

  /**
   * Thins the oldest file that has values of the lowest ranks which together could free `excessBytes`. Returns false if no file is
   * worth it. Calls must not overlap.
   *
   * @param fileBytesMax - The free space for the new file, which is written before the old one is deleted.
   * @param pause - Called after each block. Only its rejection rejects the result.
   */
  async thinOneFile(excessBytes: number, fileBytesMax: number, pause: Pause): Promise<boolean> {
    const directory = this.#directory;
    const { file, threshold } = this.#choose(excessBytes, fileBytesMax) ?? {};
    if (file === undefined || threshold === undefined) return false;
    const isFirst = directory.files.every(({ thinnedCount }) => thinnedCount === 0);
    // The distance doubles with each attempt, so that a steady supply of new files cannot keep the thinner on the same old ones.
    const lastRevision = 2 * (directory.files.at(-1)?.to ?? 0) - file.to;
    const pass = new ThinningPass(threshold);
    try {
      this.#successors.startAt(file);
      const thinned = await mergeFiles(directory, [file], file.from, pause, (blocks) =>
        this.#thinned(blocks, pass, pause),
      );
      this.#attempts.set(thinned, {
        remaining: pass.remaining,
        lastRevision: this.#successors.lacksFiles ? lastRevision : Number.POSITIVE_INFINITY,
      });
      if (isFirst && thinned.thinnedCount > 0)
        this.#log.info(
          "thinned the change log at its size limit, so busy keys keep only samples of their values",
        );
    } catch (error) {
      await pause();
      // A merge has replaced the file, or it was corrupt.
      if (!directory.files.includes(file)) return true;
      this.#attempts.set(file, { remaining: newThinnable(), lastRevision });
      const reason = (error as Error).message;
      if (reason !== this.#lastFailure) this.#log.warn("could not thin a file of the change log", { reason });
      this.#lastFailure = reason;
    }
    return true;
  }

  /**
   * Returns what a file that is added above the size limit should leave out. The rank rises until the log stops growing.
   * @param backlog - How far this thinner lags behind. From 1 on, the result covers all ranks.
   */
  thresholdForNewFile(backlog: number): Threshold {
    return { rank: Math.floor(backlog * RANK_MAX), hasEarly: this.#hasEarly };
  }

  #choose(
    excessBytes: number,
    fileBytesMax: number,
  ): { file: ChangeFile | undefined; threshold: Threshold } | undefined {
    const directory = this.#directory;
    const files = directory.files.filter(
      (file) => directory.isReadable(file) && file.sizeBytes <= fileBytesMax,
    );
    let earlyBytes = 0;
    let rankCount = this.#catchUpRank + 1;
    for (const file of files) {
      const thinnable = this.#thinnableOf(file);
      for (const bytes of thinnable.early) earlyBytes += (bytes * file.sizeBytes) / file.rawBytes;
      rankCount = Math.max(rankCount, thinnable.busy.length, thinnable.early.length);
    }
    this.#hasEarly = earlyBytes >= EARLY_SHARE[this.#hasEarly ? "end" : "start"] * directory.sizeBytes;
    const options = Array.from({ length: rankCount }, (_, rank) => {
      const threshold = { rank, hasEarly: this.#hasEarly };
      const gainOf = (file: ChangeFile) =>
        Math.min(file.sizeBytes, bytesUpTo(this.#thinnableOf(file), threshold));
      const worthwhile = files.filter((file) => gainOf(file) > GAIN_SHARE_MIN * file.sizeBytes);
      return {
        threshold,
        file: worthwhile[0],
        gainBytes: worthwhile.reduce((sum, file) => sum + gainOf(file), 0),
      };
    });
    const totalBytes = options.at(-1)?.gainBytes ?? 0;
    const isBehind = excessBytes > BEHIND.excessShare * directory.sizeBytes;
    const wantedBytes = isBehind ? BEHIND.gainShare * totalBytes : Math.min(excessBytes, totalBytes);
    const rank = options.findIndex(({ gainBytes }) => gainBytes >= wantedBytes);
    this.#catchUpRank = isBehind ? Math.max(rank, this.#catchUpRank) : 0;
    return options[Math.max(rank, this.#catchUpRank)];
  }

  #thinnableOf(file: ChangeFile): Thinnable {
    const attempt = this.#attempts.get(file);
    const isCurrent =
      attempt !== undefined && attempt.lastRevision >= (this.#directory.files.at(-1)?.to ?? 0);
    return isCurrent ? attempt.remaining : file.thinnable;
  }

  /** Each change is held back until the next one shows what has replaced its version. */
  async *#thinned(
    batches: AsyncIterable<readonly StoredChange[]>,
    pass: ThinningPass,
    pause: Pause,
  ): AsyncGenerator<StoredChange[]> {
    const times = new CommitTimes(this.#directory);
    const completed = (
      { record, previous }: StoredChange,
      successor: Successor | undefined,
    ): StoredChange => ({
      record: pass.thin(record, successor),
      previous,
    });
    const successors = this.#successors;
    let held: StoredChange | undefined;
    for await (const changes of batches) {
      const result: StoredChange[] = [];
      for (const change of changes) {
        const { record, previous } = change;
        if (held !== undefined && isSameVersion(held.record, previous)) {
          result.push(completed(held, record));
          // An erasure can take the value from a put, and leave it to the change that has replaced it.
          held = held.record.isErased ? change : { record, previous: result.at(-1)?.record };
          continue;
        }
        if (held !== undefined) result.push(completed(held, await successors.find(held.record, pause)));
        held = await withThinnedPrevious(change, pass, times);
      }
      yield result;
    }
    if (held !== undefined) yield [completed(held, await successors.find(held.record, pause))];
  }
}

async function withThinnedPrevious(
  change: StoredChange,
  pass: ThinningPass,
  times: CommitTimes,
): Promise<StoredChange> {
  const { record, previous } = change;
  if (!previous?.value || !followsInnerVersion(record)) return change;
  return { record, previous: pass.thin(previous, record, await times.of(previous)) };
}

/** The changes in later files that continue the runs of one file. Files are thinned in order, so most of the search is reused. */
class Successors {
  /** True if a search for the current file has failed that a file which does not exist yet could satisfy. */
  lacksFiles = false;
  readonly #directory: ChangeDirectory;
  readonly #found = new Map<string, Successor & { readonly replacedRevision: number }>();
  #sizeBytes = 0;
  /** The first revision whose successors are collected, and the last one that has been searched. */
  #from = 0;
  #to = 0;
  /** The files that may still be searched for the current one, and whether they reach as far as a search may. */
  #unread: ChangeFile[] = [];
  #isComplete = false;

  constructor(directory: ChangeDirectory) {
    this.#directory = directory;
  }

  /** Searches only as many files as it needs. Returns undefined for a version that is kept in any case. */
  async find(version: ChangeRecord, pause: Pause): Promise<Successor | undefined> {
    const { modRevision, key, value } = version;
    if (value === "" || !mayBeInner(version)) return undefined;
    for (;;) {
      const found = this.#found.get(`${modRevision} ${key}`);
      if (found !== undefined) return found;
      const next = this.#unread.shift();
      if (next === undefined) break;
      // A file that has been merged or is unreadable only means that more versions are kept for now.
      await this.#read(next, pause).catch(() => {
        this.#unread = [];
        this.#isComplete = false;
      });
    }
    this.lacksFiles ||= !this.#isComplete;
    return undefined;
  }

  startAt(file: ChangeFile): void {
    this.#forgetBefore(file);
    this.lacksFiles = false;
    this.#isComplete = false;
    this.#unread = [];
    let [changes, rawBytes] = [0, 0];
    for (const later of this.#directory.files.filter(({ to }) => to > file.to)) {
      if (later.to > this.#to) this.#unread.push(later);
      changes += later.changeCount;
      rawBytes += later.rawBytes;
      const isLate = later.timeMsMax > file.timeMsMax + RUN_PAUSE_MS_MAX;
      this.#isComplete = isLate || changes >= LOOKAHEAD.changes || rawBytes >= LOOKAHEAD.rawBytes;
      if (this.#isComplete) return;
    }
  }

  #forgetBefore({ from, to }: ChangeFile): void {
    const isReusable = from >= this.#from && this.#sizeBytes < SUCCESSOR_BYTES.max;
    for (const [id, { replacedRevision }] of this.#found) {
      if (isReusable && replacedRevision >= from) continue;
      this.#found.delete(id);
      this.#sizeBytes -= SUCCESSOR_BYTES.each + id.length;
    }
    this.#from = from;
    if (!isReusable) this.#to = to;
  }

  #read(file: ChangeFile, pause: Pause): Promise<void> {
    // Files from different members can overlap.
    const firstRevision = Math.max(
      file.from,
      (this.#directory.files.findLast(({ to }) => to < file.to)?.to ?? 0) + 1,
    );
    return this.#directory.read(file, async (reader) => {
      for (const entry of await reader.index()) {
        for (const change of await reader.block(entry, { hasKey: () => true, keysOnly: true }))
          this.#add(change, firstRevision);
        await pause();
      }
      this.#to = file.to;
    });
  }

  #add({ record, previous }: StoredChange, firstRevision: number): void {
    const replacedRevision = previous?.modRevision ?? 0;
    if (replacedRevision < this.#from || replacedRevision >= firstRevision || !followsInnerVersion(record))
      return;
    const id = `${replacedRevision} ${record.key}`;
    if (this.#sizeBytes >= SUCCESSOR_BYTES.max || this.#found.has(id)) return;
    this.#found.set(id, {
      replacedRevision,
      streak: record.streak,
      stamp: { timeMs: record.stamp?.timeMs ?? 0 },
    });
    this.#sizeBytes += SUCCESSOR_BYTES.each + id.length;
  }
}

/** Looks up the times of earlier revisions, because etcd gives a recorder no time for a previous version. */
class CommitTimes {
  readonly #directory: ChangeDirectory;
  readonly #rows = new Map<ChangeFile, TimeRow[]>();
  #rowCount = 0;

  constructor(directory: ChangeDirectory) {
    this.#directory = directory;
  }

  /** The result is too early if the time is not known, which keeps the version for longer. */
  async of({ modRevision: revision, stamp }: ChangeRecord): Promise<number> {
    if (stamp !== undefined) return stamp.timeMs;
    const file = fileCovering(this.#directory.files, revision);
    if (file === undefined) return 0;
    if (!this.#rows.has(file) && this.#rowCount < 2 * LOOKAHEAD.changes) {
      const read = await this.#directory.read(file, (reader) => reader.times()).catch(() => []);
      this.#rows.set(file, read);
      this.#rowCount += read.length;
    }
    const rows = this.#rows.get(file) ?? [];
    let [low, high] = [0, rows.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (rows[middle]![0] <= revision) low = middle + 1;
      else high = middle;
    }
    return rows[low - 1]?.[1] ?? file.timeMsMin;
  }
}
