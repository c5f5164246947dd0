/**
 * An in-memory replacement for RocksDB that injects crashes and I/O failures, for testing the disk engine.
 */

import { assert } from "../../../src/lib/assert.ts";
import { type ByteString, fromBytes, toBytes } from "../../../src/lib/bytes.ts";
import { StorageFailure } from "../../../src/lib/errors.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import type {
  DiskDatabase,
  DiskIterator,
  DiskOperation,
  DiskPair,
  DiskRange,
} from "../../../src/server/storage/disk/database.ts";
import { SortedMap } from "../../../src/server/util/sorted-map.ts";
import type { CrashMode } from "./disk.ts";

/** Number of keys that `clear()` deletes atomically. A crash can occur between two such batches. */
const CLEAR_PIECE_KEYS = 3;

export interface SimDiskDatabaseOptions {
  readonly seed: number;
  /**
   * Number of the operation (write, clear or compact, counted from 1) at which the database crashes. That
   * operation never completes, and later ones have no effect.
   */
  readonly crashAt?: number;
  /** Number of the operation that fails. All later modifying operations fail too. */
  readonly failAt?: number;
  /** Simulates the latency of an operation. By default, operations complete in a later microtask. */
  readonly delay?: (operation: string) => Promise<void>;
}

type Change = readonly (readonly [key: ByteString, value: Buffer | undefined])[];
type Content = SortedMap<Buffer>;

/**
 * A `DiskDatabase` that behaves as adversarially as the interface's contract allows.
 *
 * A write takes effect at either the start or the end of its duration, a read may see concurrent writes, and
 * a crash keeps only a prefix of the unsynced writes. The same seed and calls always produce the same
 * behaviour.
 */
export class SimDiskDatabase implements DiskDatabase {
  /** Number of modifying operations so far. */
  operations = 0;
  readonly #options: SimDiskDatabaseOptions;
  readonly #prng: Prng;
  readonly #content: Content;
  /** The content that is guaranteed to survive a power loss. `#pending` lists the later writes, in order. */
  readonly #durable: Content;
  #pending: Change[] = [];
  /** Total size of the written data that compaction has not reclaimed yet, in bytes. */
  #sizeBytes = 0;
  #written: Promise<void> = Promise.resolve();
  #failure: StorageFailure | undefined;
  #failNext = false;
  #isCrashed = false;
  #isClosed = false;
  readonly #crash = Promise.withResolvers<void>();

  constructor(options: SimDiskDatabaseOptions, content: Content = new SortedMap()) {
    this.#options = options;
    this.#prng = createPrng(options.seed);
    this.#content = content;
    this.#durable = copyOf(content);
    this.#sizeBytes = sizeBytesOf(content);
  }

  /** Resolves when the database crashes. */
  get crashed(): Promise<void> {
    return this.#crash.promise;
  }

  get isCrashed(): boolean {
    return this.#isCrashed;
  }

  crash(): void {
    this.#isCrashed = true;
    this.#crash.resolve();
  }

  /** Makes the next modifying operation fail. */
  failNext(): void {
    this.#failNext = true;
  }

  /**
   * Crashes the database if it is still running, and returns it as the next process would find it.
   *
   * "dropped" keeps only the synced writes. The other modes also keep a random prefix of the unsynced writes.
   * This applies even if only the process was killed, because RocksDB's log is not replayed
   * (src/server/storage/disk/rocks/rocks-database.ts).
   */
  reboot(mode: CrashMode, options: SimDiskDatabaseOptions): SimDiskDatabase {
    this.crash();
    const kept = mode === "dropped" ? 0 : this.#prng.below(this.#pending.length + 1);
    const content = copyOf(this.#durable);
    for (const change of this.#pending.slice(0, kept)) apply(content, change);
    return new SimDiskDatabase(options, content);
  }

  /** Returns an independent copy of the current content. This database keeps running. */
  copy(options: SimDiskDatabaseOptions): SimDiskDatabase {
    return new SimDiskDatabase(options, copyOf(this.#content));
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]> {
    this.#checkOpen();
    const get = (): (Buffer | undefined)[] =>
      keys.map((key) => {
        const value = this.#content.get(fromBytes(key));
        return value && Buffer.from(value);
      });
    const early = this.#prng.below(2) === 0 ? get() : undefined;
    await this.#elapse("getMany");
    return early ?? get();
  }

  iterate(range: DiskRange): DiskIterator {
    this.#checkOpen();
    const pairs = pairsIn(this.#content, range);
    if (range.isReverse === true) pairs.reverse();
    let at = 0;
    const next = async (countMax: number, sizeBytesMax = Number.POSITIVE_INFINITY): Promise<DiskPair[]> => {
      await this.#elapse("next");
      const taken: DiskPair[] = [];
      let sizeBytes = 0;
      while (at < pairs.length && taken.length < countMax && sizeBytes < sizeBytesMax) {
        const [key, value] = pairs[at++]!;
        const pair = { key: toBytes(key), value: Buffer.from(range.isKeysOnly === true ? "" : value) };
        sizeBytes += pair.key.length + pair.value.length;
        taken.push(pair);
      }
      return taken;
    };
    return { next, close: () => this.#elapse("close of an iterator") };
  }

  write(operations: readonly DiskOperation[], options: { readonly isSynced: boolean }): Promise<void> {
    for (const { key } of operations) assert(key.length > 0, "a key must not be empty");
    const change = (): Change[] => [
      operations.flatMap(({ key, value, end }): Change => {
        if (end === undefined) return [[fromBytes(key), value && Buffer.from(value)]];
        return pairsIn(this.#content, { start: key, end }).map(([each]) => [each, undefined]);
      }),
    ];
    return this.#enqueue("write", change, () => {
      if (options.isSynced) this.#sync();
    });
  }

  clear(start: Uint8Array, end: Uint8Array): Promise<void> {
    const changes = (): Change[] => {
      const keys = pairsIn(this.#content, { start, end }).map(([key]) => [key, undefined] as const);
      const pieces: Change[] = [];
      for (let at = 0; at < keys.length; at += CLEAR_PIECE_KEYS) {
        pieces.push(keys.slice(at, at + CLEAR_PIECE_KEYS));
      }
      return pieces;
    };
    return this.#enqueue("clear", changes, () => undefined);
  }

  compact(_start: Uint8Array, _end: Uint8Array): Promise<void> {
    const done = (): void => {
      this.#sizeBytes = sizeBytesOf(this.#content);
    };
    return this.#enqueue("compact", () => [], done);
  }

  purge(): Promise<void> {
    return this.compact(new Uint8Array(0), new Uint8Array(0));
  }

  sizeBytes(): number {
    return this.#sizeBytes;
  }

  async close(): Promise<void> {
    this.#checkOpen();
    this.#isClosed = true;
    await this.#written;
    await this.#elapse("close");
    if (this.#failure === undefined) this.#sync();
  }

  /** Queues an operation. Operations run one at a time, in call order. */
  #enqueue(operation: string, changes: () => Change[], done: () => void): Promise<void> {
    this.#checkOpen();
    const finished = this.#written.then(() => this.#perform(operation, changes, done));
    this.#written = finished.catch(() => undefined);
    return finished;
  }

  async #perform(operation: string, changes: () => Change[], done: () => void): Promise<void> {
    if (this.#isCrashed) return forever();
    if (this.#failure !== undefined) throw this.#failure;
    this.operations++;
    const isEarly = this.#prng.below(2) === 0;
    if (this.#failNext || this.#options.failAt === this.operations) {
      // A failed operation may still have taken effect.
      if (isEarly) this.#applyChanges(changes());
      this.#failure = new StorageFailure(
        `writing to the simulated database failed: ${operation} ${this.operations}`,
        "Check the disk.",
      );
      throw this.#failure;
    }
    if (isEarly) this.#applyChanges(changes());
    if (this.#options.crashAt === this.operations) {
      this.crash();
      return forever();
    }
    await this.#elapse(operation);
    if (!isEarly) this.#applyChanges(changes());
    done();
  }

  #applyChanges(changes: readonly Change[]): void {
    for (const change of changes) {
      apply(this.#content, change);
      this.#pending.push(change);
      for (const [key, value] of change) this.#sizeBytes += key.length + (value?.length ?? 0);
    }
  }

  #sync(): void {
    for (const change of this.#pending) apply(this.#durable, change);
    this.#pending = [];
  }

  /**
   * Writes in progress complete only once this promise resolves. Tests use it to let reads, which come from a
   * cache, overtake writes.
   */
  heldWrites: Promise<void> = Promise.resolve();

  /** Waits for the latency of an operation. Never resolves if the database crashes first. */
  async #elapse(operation: string): Promise<void> {
    await this.#options.delay?.(operation);
    if (operation === "write") await this.heldWrites;
    if (this.#isCrashed) await forever();
  }

  #checkOpen(): void {
    assert(!this.#isClosed, "the database is closed");
  }
}

function forever(): Promise<never> {
  return new Promise(() => undefined);
}

function pairsIn(content: Content, range: DiskRange): [ByteString, Buffer][] {
  const end = fromBytes(range.end);
  const pairs: [ByteString, Buffer][] = [];
  for (
    const cursor = content.seek(fromBytes(range.start));
    !cursor.isDone && cursor.key < end;
    cursor.advance()
  ) {
    pairs.push([cursor.key, cursor.value]);
  }
  return pairs;
}

function apply(content: Content, change: Change): void {
  for (const [key, value] of change) {
    if (value === undefined) content.delete(key);
    else content.set(key, value);
  }
}

function copyOf(content: Content): Content {
  const copy: Content = new SortedMap();
  for (const cursor = content.seek("" as ByteString); !cursor.isDone; cursor.advance()) {
    copy.set(cursor.key, cursor.value);
  }
  return copy;
}

function sizeBytesOf(content: Content): number {
  let sizeBytes = 0;
  for (const cursor = content.seek("" as ByteString); !cursor.isDone; cursor.advance()) {
    sizeBytes += cursor.key.length + cursor.value.length;
  }
  return sizeBytes;
}
