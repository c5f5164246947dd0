/** A populated store on either engine, with a meter that counts the work of a request instead of timing it. */

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { DiskDatabase } from "../../src/server/storage/disk/database.ts";
import { openRocksDatabase } from "../../src/server/storage/disk/rocks/rocks-database.ts";
import { type Engine, MemoryEngine, type VersionedRecord } from "../../src/server/storage/index.ts";
import { RecordLog } from "../../src/server/storage/record-log.ts";
import { SortedMapCursor } from "../../src/server/util/sorted-map.ts";
import { op, putOf, StoreDriver, txnOf } from "../unit/server/mvcc/store-fixture.ts";
import { open } from "../unit/server/storage/disk/disk-engine-fixture.ts";

export type EngineName = "memory" | "rocksdb";

let steps = 0;

/**
 * Runs `work` and returns its number of steps. A step is a move to the next key of a sorted index, a visit to
 * a record in the memory engine's history, or an entry that is read from or written to RocksDB.
 */
export async function stepsOf(work: () => unknown): Promise<number> {
  const { advance } = SortedMapCursor.prototype;
  const { visit } = RecordLog.prototype;
  SortedMapCursor.prototype.advance = function () {
    steps++;
    advance.call(this);
  };
  RecordLog.prototype.visit = function (from, to, after, recordsMax, take) {
    return visit.call(this, from, to, after, recordsMax, (record, history) => {
      steps++;
      take(record, history);
    });
  };
  const before = steps;
  try {
    await work();
    return steps - before;
  } finally {
    SortedMapCursor.prototype.advance = advance;
    RecordLog.prototype.visit = visit;
  }
}

/** The key that has many versions in a {@link MeteredStore}. */
export const hotKey = "/hot/m";

/** Counts each read of the revision of a version of {@link hotKey} as a step, to meter searches among them. */
class MeteredMemoryEngine extends MemoryEngine {
  override append(records: readonly VersionedRecord[]): void {
    const metered = (record: VersionedRecord): VersionedRecord => ({
      ...record,
      get modRevision() {
        steps++;
        return record.modRevision;
      },
    });
    super.append(records.map((record) => (record.key === hotKey ? metered(record) : record)));
  }
}

function meteredDatabase(database: DiskDatabase): DiskDatabase {
  return {
    getMany: (keys) => {
      steps += keys.length;
      return database.getMany(keys);
    },
    iterate: (range) => {
      const iterator = database.iterate(range);
      steps++;
      return {
        next: async (countMax, sizeBytesMax) => {
          const page = await iterator.next(countMax, sizeBytesMax);
          steps += page.length;
          return page;
        },
        close: () => iterator.close(),
      };
    },
    write: (operations, options) => {
      steps += operations.length;
      return database.write(operations, options);
    },
    clear: (start, end) => database.clear(start, end),
    compact: (start, end) => database.compact(start, end),
    sizeBytes: () => database.sizeBytes(),
    close: () => database.close(),
  };
}

export const keyAt = (index: number, prefix = "/keys/"): string => prefix + String(index).padStart(8, "0");

/** A store whose work {@link stepsOf} can count. On RocksDB it has no record cache. */
export class MeteredStore extends StoreDriver {
  /** Writes the buffered records to RocksDB. Does nothing with the memory engine. */
  readonly flush: () => Promise<void>;
  readonly close: () => Promise<void>;

  private constructor(engine: Engine, flush = async () => {}, close = async () => {}) {
    super(engine);
    this.flush = flush;
    this.close = close;
  }

  static async open(name: EngineName): Promise<MeteredStore> {
    if (name === "memory") return new MeteredStore(new MeteredMemoryEngine());
    const path = await mkdtemp(join(tmpdir(), "metastore-complexity-"));
    const database = await openRocksDatabase({
      path,
      cacheSizeBytes: 8 << 20,
      writeBufferSizeBytes: 8 << 20,
    });
    const engine = await open(meteredDatabase(database), undefined, 0);
    const close = async (): Promise<void> => {
      await engine.close();
      await rm(path, { recursive: true });
    };
    return new MeteredStore(engine, () => engine.sync(), close);
  }

  /** Puts `count` keys that start with `prefix`, in transactions of 1,000. */
  async fill(prefix: string, count: number): Promise<void> {
    for (let from = 0; from < count; from += 1_000) {
      const length = Math.min(1_000, count - from);
      await this.txn(
        txnOf({ success: Array.from({ length }, (_, i) => op.put(keyAt(from + i, prefix), "v")) }),
      );
      await this.flush();
    }
  }

  /** Puts {@link hotKey} `count` times. */
  async overwrite(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await this.put(putOf(hotKey, "v"));
    await this.flush();
  }
}
