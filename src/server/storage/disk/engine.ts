/**
 * The top level of the disk engine (--storage rocksdb), which lets the key-value store hold more data than
 * fits in memory. The alternative is memory-engine.ts.
 */

import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { isDiskFull } from "../../../lib/errors.ts";
import type { Metrics } from "../../../lib/metrics/metrics.ts";
import type { Steps } from "../../util/time-slicing.ts";
import {
  type Engine,
  type EngineLoader,
  type EngineReplacement,
  type EngineStats,
  type KeyInterval,
  type KeyPage,
  keysPerStepMax,
  type RangeRead,
  type RangeSelection,
  type RecordCursor,
  type SelectedRead,
  type VersionedRecord,
} from "../engine.ts";
import type { DiskDatabase, DiskOperation } from "./database.ts";
import type { Checkpoint } from "./flush-encoding.ts";
import {
  DiskLayout,
  emptyTotals,
  generationStart,
  rootKey,
  type Space,
  type StoreTotals,
  space,
} from "./layout.ts";
import { PART_BYTES_MAX, RecordStore } from "./record-store.ts";
import { type DiskRoot, decodeRoot, encodeRoot, rootFormat } from "./root.ts";
import { undoAfter } from "./undo.ts";

/**
 * After old revisions are compacted, the RocksDB files are rewritten to reclaim space only if enough records
 * were removed. This is the threshold: the number of records removed since the last rewrite, divided by the
 * number remaining.
 */
const REWRITE_SHARE = 0.3;
/**
 * Defragmentation rewrites the database files only if, since they were last rewritten, they have grown by
 * more than this fraction or any records have been removed.
 */
const GROWTH_SHARE = 0.1;
/**
 * Number of key-value records that are buffered before each database write while a snapshot is being
 * installed.
 */
const REPLACEMENT_BATCH_RECORDS = 8_192;
const FIRST_GENERATION = 1;

/**
 * A put or delete of an auxiliary database entry. Auxiliary entries hold state other than users' keys and
 * values, such as leases.
 */
export interface SideChange {
  readonly name: Uint8Array;
  /** The new value of the database entry, or undefined to delete the entry. */
  readonly value: Uint8Array | undefined;
}

/**
 * The state machine's metadata, such as its applied index, to be saved in the database. It is written
 * atomically with the preceding key-value changes, so that the two stay consistent.
 */
export interface EngineCheckpoint {
  readonly meta: Uint8Array;
  /**
   * The puts and deletes that save the state machine's auxiliary data, such as its leases. Only changes since
   * the last save are listed.
   */
  readonly changes: readonly SideChange[];
}

/**
 * The state machine's metadata, such as its leases, as read from the database at startup. It does not include
 * the key-value records.
 */
export interface RecoveredEngine {
  /** The state machine's encoded metadata, as last saved in the database. Undefined for a new database. */
  readonly meta: Buffer | undefined;
  readonly side: readonly { readonly name: Buffer; readonly value: Buffer }[];
  readonly attachments: readonly { readonly lease: bigint; readonly key: ByteString }[];
}

export interface DiskEngineOptions {
  readonly database: DiskDatabase;
  readonly metrics?: Metrics | undefined;
  /**
   * Size, in bytes, of the latest versions of keys in the record cache. Superseded versions take a
   * quarter as much in addition. RocksDB's own block cache is separate.
   */
  readonly cacheSizeBytes: number;
  /**
   * Approximate limit, in bytes, on the key-value data that one read loads from disk into memory. A small
   * value also shrinks the buffer for data that is waiting to be written to disk. Default: unlimited.
   */
  readonly readBytesMax?: number;
  /**
   * Approximate size of the parts in which a very large command is written to the database, in bytes.
   * Default: 4 MiB.
   */
  readonly partBytesMax?: number;
  /**
   * Compactions do not start a rewrite of the database files until they have removed this many records or this
   * many bytes since the last rewrite. Default: no minimum.
   */
  readonly rewriteMin?: { readonly records: number; readonly sizeBytes: number } | undefined;
  /** Called when a background rewrite starts. The next one waits until the result resolves. Default: no wait. */
  readonly delayNextRewrite?: (() => Promise<void>) | undefined;
  /**
   * If true, opening writes nothing. The keys may then include those of an incomplete command, so only the metadata
   * may be used, and the engine must be closed without a flush.
   */
  readonly isReadOnly?: boolean;
  readonly yieldControl: () => Promise<void>;
  /** Resolves when a background flush of only a few records should start. Default: it starts immediately. */
  readonly delayFlush?: (() => Promise<void>) | undefined;
  /**
   * Called once if the engine fails, for example because a database read or write fails or data is corrupt.
   */
  readonly onFailure: (error: Error) => void;
  /** Called if the disk is too full to rewrite the files after a compaction. The next compaction tries again. */
  readonly onRewriteSkipped?: ((error: Error) => void) | undefined;
}

/**
 * The storage engine that keeps key-value records on disk, and only recently used data in memory (see
 * "The disk engine" in ../DESIGN.md).
 *
 * Durability comes from the Raft write-ahead log. After a crash, the engine recovers a consistent but
 * possibly older state together with its applied index, and the member replays the log from there.
 */
export class DiskEngine implements Engine {
  readonly keysPerStep = keysPerStepMax;
  readonly loader: EngineLoader;
  readonly recovered: RecoveredEngine;
  readonly #options: DiskEngineOptions;
  #store: RecordStore;
  /**
   * The state machine's encoded metadata, as last supplied for saving or as read from the database at
   * startup.
   */
  #meta: Uint8Array;
  #checkpointSource: (() => EngineCheckpoint) | undefined;
  #removedSinceRewrite = 0;
  #removedBytesSinceRewrite = 0;
  /**
   * Size of the database files just after they were last rewritten to reclaim space, in bytes. It is 0 until
   * the first rewrite after startup.
   */
  #rewrittenBytes = 0;
  #rewriting: Promise<void> | undefined;
  /** Defined while the next background rewrite has to wait. `isRequested` says whether a compaction has asked for one. */
  #rewriteDelay: { isRequested: boolean } | undefined;
  /** Resolves when no read or write is still using the old data that installing a snapshot has replaced. */
  #retired: Promise<unknown> = Promise.resolve();
  /**
   * Resolves when the old data that was replaced by installing a snapshot has been deleted from the database.
   */
  #clearing: Promise<void> = Promise.resolve();
  #hasFailed = false;
  /**
   * True once the storage engine has started to close. From then on, finishing a compaction no longer
   * triggers a rewrite of the database files.
   */
  #isClosing = false;

  private constructor(
    options: DiskEngineOptions,
    root: DiskRoot | undefined,
    found: Omit<RecoveredEngine, "meta">,
  ) {
    this.#options = options;
    const meta = root === undefined ? undefined : Buffer.from(root.side, "base64");
    this.recovered = { meta, ...found };
    this.#meta = meta ?? new Uint8Array(0);
    this.#store = this.#createStore(root?.generation ?? FIRST_GENERATION, root ?? emptyTotals);
    this.loader = {
      load: (readSet) => this.#store.load(readSet),
      scannedBytes: () => this.#store.loadedReads().scannedBytes,
      view: (readSet, isForResponse, bytesMax) => this.#store.view(readSet, isForResponse, bytesMax),
      viewKeys: (readSet) => this.#store.viewKeys(readSet),
      cachedPrevious: (page) => this.#store.cache.previousOf(page),
      beginIncrementalWrite: () => this.#store.beginIncrementalWrite(),
      responseBytesMax: options.readBytesMax ?? Number.POSITIVE_INFINITY,
    };
  }

  /**
   * Opens the on-disk storage engine and removes any incomplete data that a crash has left. Throws
   * StorageFailure on an I/O error, or if the database is corrupt or has an unknown format.
   */
  static async open(options: DiskEngineOptions): Promise<DiskEngine> {
    const { database } = options;
    const [bytes] = await database.getMany([rootKey]);
    const root = bytes === undefined ? undefined : decodeRoot(bytes);
    const generation = root?.generation ?? FIRST_GENERATION;
    const layout = new DiskLayout(generation);
    if (options.isReadOnly !== true) await repair(database, root, layout);
    const side = await readSpace(database, layout, space.side);
    const attachments = await readSpace(database, layout, space.attachments);
    const engine = new DiskEngine(options, root, {
      side: side.map(({ key, value }) => ({ name: layout.nameOf(key), value })),
      attachments: options.isReadOnly === true ? [] : attachments.map(({ key }) => layout.attachmentOf(key)),
    });
    await engine.#store.open();
    return engine;
  }

  append(records: readonly VersionedRecord[]): void {
    this.#store.append(records);
  }

  latest(key: ByteString): VersionedRecord | undefined {
    return this.#store.latest(key);
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return this.#store.at(key, revision);
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    return this.#store.newest(key, revision);
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    return this.#store.range(interval, revision, limit);
  }

  select(interval: KeyInterval, revision: number, selection: RangeSelection): Steps<SelectedRead> {
    return this.#store.loadedReads().select(interval, revision, selection);
  }

  page(interval: KeyInterval): KeyPage {
    return this.#store.page(interval);
  }

  count(interval: KeyInterval, revision: number): number {
    return this.#store.count(interval, revision);
  }

  countVisitedKeys({ start, end }: KeyInterval, _isHistorical: boolean): number {
    return end === EMPTY ? 1 : this.#store.counts.count(start, end).count;
  }

  records(fromRevision: number, toRevision: number, fromSub = 0): RecordCursor {
    return this.#store.records(fromRevision, toRevision, fromSub);
  }

  async compactStep(revision: number, recordsMax: number): Promise<boolean> {
    const store = this.#store;
    const before = store.removed;
    const isFinished = await store.compactStep(revision, recordsMax);
    this.#removedSinceRewrite += store.removed.records - before.records;
    this.#removedBytesSinceRewrite += store.removed.sizeBytes - before.sizeBytes;
    if (isFinished && this.#isRewriteDue()) this.#rewriteSoon();
    return isFinished;
  }

  #isRewriteDue(): boolean {
    const { records = 0, sizeBytes = 0 } = this.#options.rewriteMin ?? {};
    if (this.#removedSinceRewrite < records && this.#removedBytesSinceRewrite < sizeBytes) return false;
    return this.#removedSinceRewrite > REWRITE_SHARE * this.#store.totals.records;
  }

  stats(): EngineStats {
    const { records, sizeBytes, sizeInUseBytes } = this.#store.totals;
    return { liveKeys: this.#store.counts.total, records, sizeBytes, sizeInUseBytes };
  }

  /**
   * Returns an estimate of the database's size on disk, in bytes. A call may start a new measurement in the
   * background, so do not call this on the write path.
   */
  storedBytes(): number {
    return this.#options.database.sizeBytes();
  }

  /**
   * Registers the function that returns the state machine's data other than keys and values. The engine calls
   * it between two Raft commands, and writes the result atomically with the key-value records appended up to
   * then.
   */
  setCheckpointSource(source: () => EngineCheckpoint): void {
    this.#checkpointSource = source;
  }

  /** Starts a background write of the buffered key-value records to the database. */
  flushSoon(): void {
    this.#store.background.request();
  }

  /**
   * Resolves once all key-value records appended so far have been written to the database and synced to disk.
   */
  sync(): Promise<void> {
    return this.#store.flush(true);
  }

  /**
   * Rewrites the database files to reclaim the space of removed records, unless there is almost nothing to
   * gain. Reads and writes continue meanwhile. Rejects with code ENOSPC if the disk is too full, and the
   * engine stays usable.
   */
  async defragment(): Promise<void> {
    await this.#store.flush(false);
    await this.#rewriting;
    const { database } = this.#options;
    const isGrown = database.sizeBytes() > (1 + GROWTH_SHARE) * this.#rewrittenBytes;
    if (isGrown || this.#removedSinceRewrite > 0) await this.#rewrite();
  }

  /** Erases the records that compactions have removed from all of the database's files. Rejects like `DiskDatabase.purge`. */
  async purge(): Promise<void> {
    await this.#store.flush(false);
    await this.#clearing;
    await this.#rewriting;
    await this.#options.database.purge();
  }

  /**
   * Writes the pending records and closes the database. Pass `shouldFlush` false if a command was only partly
   * applied; the pending records are then dropped.
   */
  async close(shouldFlush = true): Promise<void> {
    this.#isClosing = true;
    try {
      if (shouldFlush && !this.#hasFailed) await this.#store.flush(true);
      await this.#store.close();
      await this.#retired;
      await this.#clearing;
      await this.#rewriting?.catch(() => undefined);
    } finally {
      await this.#options.database.close();
    }
  }

  beginReplacement(): EngineReplacement {
    const { database } = this.#options;
    const generation = this.#store.layout.generation + 1;
    const next = this.#createStore(generation, emptyTotals);
    let cleared: Promise<void> | undefined;
    let unwritten = 0;
    let isCommitted = false;
    return {
      append: async (records) => {
        cleared ??= clearAll(database, generationStart(generation), generationStart(generation + 1));
        await cleared;
        for (let rest = records; rest.length > 0;) {
          const count = await next.load(rest.map(({ key }) => ({ kind: "key", key, revision: undefined })));
          next.append(rest.slice(0, count));
          rest = rest.slice(count);
        }
        unwritten += records.length;
        if (unwritten < REPLACEMENT_BATCH_RECORDS) return;
        unwritten = 0;
        await next.flush(false);
      },
      prepare: () => next.flush(false),
      commit: () => {
        if (isCommitted) throw new Error("the storage engine cannot restore the same snapshot twice");
        isCommitted = true;
        this.#retired = Promise.all([this.#retired, this.#store.retire()]);
        this.#store = next;
        void next.rootWritten.then(() => this.#clearBefore(generation));
      },
    };
  }

  /**
   * Deletes the data that an installed snapshot has replaced, once no read uses that data any more. Each copy
   * of the data in the database has a generation number, and all copies before `generation` are deleted.
   */
  #clearBefore(generation: number): void {
    this.#clearing = this.#retired
      .then(() => clearAll(this.#options.database, generationStart(0), generationStart(generation)))
      .catch((error: unknown) => this.#fail(error as Error));
  }

  #createStore(generation: number, totals: StoreTotals): RecordStore {
    const { database, cacheSizeBytes, yieldControl } = this.#options;
    const { partBytesMax = PART_BYTES_MAX, readBytesMax = Number.POSITIVE_INFINITY } = this.#options;
    const layout = new DiskLayout(generation);
    const isInUse = (): boolean => this.#store === undefined || this.#store.layout === layout;
    const checkpointOf = (operations: readonly DiskOperation[]): Checkpoint => {
      const side = Buffer.from(this.#meta).toString("base64");
      const isWritten = isInUse();
      return {
        operations,
        root: (totals, format) => {
          if (!isWritten || !isInUse()) return undefined;
          return { key: rootKey, value: encodeRoot({ ...totals, format, generation, side }) };
        },
      };
    };
    return new RecordStore({
      database,
      layout,
      totals,
      cacheSizeBytes,
      partBytesMax,
      readBytesMax,
      yieldControl,
      delayFlush: this.#options.delayFlush,
      checkpoint: () => {
        if (!isInUse()) return checkpointOf([]);
        const { meta, changes }: EngineCheckpoint = this.#checkpointSource?.() ?? {
          meta: this.#meta,
          changes: [],
        };
        this.#meta = meta;
        return checkpointOf(changes.map(({ name, value }) => ({ key: layout.side(name), value })));
      },
      storedCheckpoint: checkpointOf([]),
      onFailure: (error) => this.#fail(error),
    });
  }

  #rewriteSoon(): void {
    if (this.#rewriteDelay !== undefined) {
      this.#rewriteDelay.isRequested = true;
      return;
    }
    if (this.#rewriting !== undefined || this.#hasFailed || this.#isClosing) return;
    const rewritten = this.#rewrite().catch((error: Error) => {
      if (isDiskFull(error)) this.#options.onRewriteSkipped?.(error);
      else this.#fail(error);
    });
    const delay = { isRequested: false };
    this.#rewriteDelay = delay;
    void Promise.all([rewritten, this.#options.delayNextRewrite?.()]).then(() => {
      this.#rewriteDelay = undefined;
      if (delay.isRequested && this.#isRewriteDue()) this.#rewriteSoon();
    });
  }

  /**
   * Starts rewriting the database files to reclaim space. If a rewrite is already running, returns its
   * promise instead.
   */
  #rewrite(): Promise<void> {
    this.#rewriting ??= this.#rewriteAll().finally(() => {
      this.#rewriting = undefined;
    });
    return this.#rewriting;
  }

  async #rewriteAll(): Promise<void> {
    const { database } = this.#options;
    const { generation } = this.#store.layout;
    const [removed, removedBytes] = [this.#removedSinceRewrite, this.#removedBytesSinceRewrite];
    await database.compact(generationStart(generation), generationStart(generation + 1));
    this.#removedSinceRewrite -= removed;
    this.#removedBytesSinceRewrite -= removedBytes;
    this.#rewrittenBytes = database.sizeBytes();
  }

  #fail(error: Error): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#options.onFailure(error);
  }
}

/** Removes the incomplete data that a crash has left. */
async function repair(database: DiskDatabase, root: DiskRoot | undefined, layout: DiskLayout): Promise<void> {
  const { generation } = layout;
  // Delete all copies of the data except the current one. An interrupted snapshot restore may have left one behind.
  await clearAll(database, generationStart(0), generationStart(root === undefined ? 0 : generation));
  await clearAll(database, generationStart(root === undefined ? 0 : generation + 1), rootKey);
  if (root === undefined || root.format === rootFormat.whole) return;
  await undoAfter(database, layout, root.last);
  await database.write([{ key: rootKey, value: encodeRoot({ ...root, format: rootFormat.whole }) }], {
    isSynced: true,
  });
}

async function readSpace(database: DiskDatabase, layout: DiskLayout, name: Space) {
  const iterator = database.iterate({ start: layout.start(name), end: layout.end(name) });
  const found: { readonly key: Buffer; readonly value: Buffer }[] = [];
  try {
    for (;;) {
      const page = await iterator.next(1_000);
      if (page.length === 0) return found;
      for (const pair of page) found.push(pair);
    }
  } finally {
    await iterator.close();
  }
}

/**
 * Deletes the keys in [start, end). Checks first whether there are any, because the range is usually empty.
 */
async function clearAll(database: DiskDatabase, start: Buffer, end: Buffer): Promise<void> {
  if (start.compare(end) >= 0) return;
  const iterator = database.iterate({ start, end, isKeysOnly: true });
  let hasAny: boolean;
  try {
    hasAny = (await iterator.next(1)).length > 0;
  } finally {
    await iterator.close();
  }
  if (hasAny) await database.clear(start, end);
}
