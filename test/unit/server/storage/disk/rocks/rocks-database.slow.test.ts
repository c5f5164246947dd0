import assert from "node:assert/strict";
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDiskFull, StorageFailure, UsageError } from "../../../../../../src/lib/errors.ts";
import { NodeFs } from "../../../../../../src/lib/fs/fs.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { createPrng } from "../../../../../../src/lib/prng.ts";
import type { DiskDatabase, DiskPair } from "../../../../../../src/server/storage/disk/database.ts";
import type {
  Rocks,
  RocksConstructor,
  RocksSession,
  RocksWriteBatch,
} from "../../../../../../src/server/storage/disk/rocks/rocks-binding.ts";
import {
  openRocksDatabase,
  rocksPackage,
} from "../../../../../../src/server/storage/disk/rocks/rocks-database.ts";
import { rocksSkipReason } from "../../../../../contract/rocks-module.ts";
import { skipIf } from "../../../../../support/harness/skip.ts";

const isFull = process.env.METASTORE_FULL === "1";
const SEED = Number(process.env.METASTORE_SEED ?? 1);
const sizes = { cacheSizeBytes: 8 << 20, writeBufferSizeBytes: 1 << 20 };
const start = Buffer.from("k");
const end = Buffer.from("l");

describe("RocksDatabase", () => {
  let path: string;

  beforeEach(async () => {
    path = await mkdtemp(join(tmpdir(), "metastore-rocks-"));
  });
  afterEach(() => rm(path, { recursive: true }));

  it("purges a deleted value from its files, although an iterator could still read it during the call", async function () {
    skipIf(this, rocksSkipReason);
    const value = Buffer.from("Zq8vN3xLw1TbY6hKc0RmE5uJ");
    const filesWithValue = async (): Promise<string[]> => {
      const names = (await readdir(path)).filter((name) => /\.(sst|log)$/.test(name));
      const contents = await Promise.all(names.map((name) => readFile(join(path, name))));
      return names.filter((_, index) => contents[index]!.includes(value));
    };
    const database = await openRocksDatabase({ path, ...sizes });
    try {
      await database.write([{ key: start, value }], { isSynced: true });
      const iterator = database.iterate({ start, end });
      await database.write([{ key: start, value: undefined }], { isSynced: true });
      // This moves the value and its deletion to the last level, which an ordinary compaction does not rewrite.
      await database.compact(start, end);
      await database.write([{ key: end, value }], { isSynced: false });
      await database.write([{ key: end, value: undefined }], { isSynced: false });
      assert.equal((await filesWithValue()).length, 2);
      const purged = database.purge();
      assert.deepEqual(await iterator.next(1), [{ key: start, value }]);
      await iterator.close();
      await purged;
      assert.deepEqual(await filesWithValue(), []);
    } finally {
      await database.close();
    }
  });

  describe("without the rocksdb-native module", () => {
    const cannotLoad = async (): Promise<RocksConstructor> => {
      throw new Error("Cannot find package 'rocksdb-native'");
    };

    it("explains how to install the module, and that the memory engine does not need it", async () => {
      await assert.rejects(openRocksDatabase({ path, ...sizes }, cannotLoad), (error) => {
        assert.ok(error instanceof UsageError);
        assert.equal(
          error.message,
          "--storage rocksdb needs the module rocksdb-native, which cannot be loaded: Cannot find package 'rocksdb-native'",
        );
        assert.match(error.hint, /^Use "--storage memory", .*: npm install rocksdb-native@3\.21\.2$/);
        return true;
      });
      assert.deepEqual(await readdir(path), []);
    });

    it("names the module version that the tests use, of an optional peer dependency", async () => {
      const manifest = JSON.parse(
        await readFile(new URL("../../../../../../package.json", import.meta.url), "utf8"),
      ) as {
        devDependencies: Record<string, string>;
        peerDependenciesMeta: Record<string, { optional: boolean }>;
      };
      assert.equal(manifest.devDependencies[rocksPackage.name], rocksPackage.version);
      assert.equal(manifest.peerDependenciesMeta[rocksPackage.name]?.optional, true);
    });
  });

  it("syncs the parent directory before opening the database", async () => {
    const directory = join(path, "db");
    const durable: string[] = [];
    const fs = new (class extends NodeFs {
      override async syncDirectory(synced: string): Promise<void> {
        await super.syncDirectory(synced);
        durable.push(...(await readdir(synced)).map((name) => join(synced, name)));
      }
    })();
    const load = async (): Promise<RocksConstructor> => {
      const Binding = await new FakeBinding().load();
      const open = function open(...args: ConstructorParameters<RocksConstructor>): Rocks {
        assert.ok(durable.includes(directory));
        return new Binding(...args);
      };
      return open as unknown as RocksConstructor;
    };
    await (await openRocksDatabase({ path: directory, ...sizes }, load, fs)).close();
  });

  describe("with a fake binding", () => {
    it("rejects every write after a failed write with the same error, without calling the binding", async () => {
      const binding = new FakeBinding();
      const database = await openRocksDatabase({ path, ...sizes }, binding.load);
      await write(database, 1, false);
      binding.failWrites = true;
      const failed = write(database, 2, false);
      const behind = write(database, 3, true);
      const failure = await failureOf(failed);
      binding.failWrites = false;
      const writes = binding.writes;
      assert.match(failure.message, /cannot write to the database in .*: IO error: No space left on device/);
      assert.equal(await failureOf(behind), failure);
      assert.equal(await failureOf(write(database, 4, true)), failure);
      assert.equal(await failureOf(write(database, 5, false)), failure);
      assert.equal(await failureOf(database.clear(start, end)), failure);
      assert.equal(await failureOf(database.compact(start, end)), failure);
      assert.deepEqual([binding.writes, binding.flushes], [writes, 0]);
      await database.close();
      assert.deepEqual([binding.flushes, binding.isClosed], [0, true]);
    });

    it("rejects every write after a failed flush", async () => {
      const binding = new FakeBinding();
      const database = await openRocksDatabase({ path, ...sizes }, binding.load);
      binding.failFlushes = true;
      const failure = await failureOf(write(database, 1, true));
      binding.failFlushes = false;
      assert.equal(await failureOf(write(database, 2, false)), failure);
      assert.equal(binding.writes, 1);
      await database.close();
    });

    it("does not start a file compaction that would leave the WAL without disk space, and still accepts writes", async () => {
      const binding = new FakeBinding();
      binding.filesSizeBytes = 1_000_000;
      const fs = new NodeFs();
      let freeBytes = limits.snapshotSpareBytes + 2 * sizes.writeBufferSizeBytes + binding.filesSizeBytes - 1;
      fs.freeBytes = async () => freeBytes;
      const database = await openRocksDatabase({ path, ...sizes }, binding.load, fs);
      await assert.rejects(database.compact(start, end), isDiskFull);
      assert.equal(binding.compactions, 0);
      await database.write([], { isSynced: false });
      freeBytes++;
      await database.compact(start, end);
      assert.equal(binding.compactions, 1);
      await database.close();
    });

    it("keeps accepting writes after a failed RocksDB compaction only if the cause was a full disk", async () => {
      const binding = new FakeBinding();
      const database = await openRocksDatabase({ path, ...sizes }, binding.load);
      binding.compactionError = new Error(
        "IO error: No space left on device: While appending to file: 9.sst",
      );
      await assert.rejects(database.compact(start, end), isDiskFull);
      await write(database, 1, false);
      binding.compactionError = new Error("Corruption: block checksum mismatch");
      const failure = await failureOf(database.compact(start, end));
      assert.match(failure.message, /is corrupt: Corruption: block checksum mismatch/);
      assert.match(failure.hint, /A restart does not repair it/);
      assert.equal(await failureOf(write(database, 2, false)), failure);
      await database.close();
    });

    it("shares one flush among all synced writes made during the previous flush", async () => {
      const binding = new FakeBinding();
      const database = await openRocksDatabase({ path, ...sizes }, binding.load);
      const done: number[] = [];
      const writes = [1, 2, 3, 4, 5].map((i) => write(database, i, true).then(() => done.push(i)));
      while (binding.writes < 5) await new Promise((resolve) => setImmediate(resolve));
      assert.deepEqual([binding.flushes, done], [1, []]);
      binding.endFlush();
      await writes[0];
      while (binding.flushes < 2) await new Promise((resolve) => setImmediate(resolve));
      assert.deepEqual(done, [1]);
      binding.endFlush();
      await Promise.all(writes);
      assert.equal(binding.flushes, 2);
      await write(database, 6, false);
      const closed = database.close();
      while (binding.flushes < 3) await new Promise((resolve) => setImmediate(resolve));
      assert.equal(binding.isClosed, false);
      binding.endFlush();
      await closed;
    });
  });

  describe(`with the real rocksdb-native module${rocksSkipReason === undefined ? "" : ` (skipped: ${rocksSkipReason})`}`, function () {
    this.timeout(isFull ? 600_000 : 60_000);
    before(function () {
      skipIf(this, rocksSkipReason);
    });

    const open = (at = path): Promise<DiskDatabase> => openRocksDatabase({ path: at, ...sizes });
    const fill = async (count: number): Promise<void> => {
      const database = await open();
      for (let i = 0; i < count; i++) await write(database, i, i % 100 === 99);
      await database.compact(start, end);
      await database.close();
    };

    it("rejects a directory that is already open, and opens it after it has been closed", async () => {
      const first = await open();
      await assert.rejects(open(), (error) => error instanceof UsageError && error.message.includes(path));
      await write(first, 1, false);
      await first.close();
      const second = await open();
      assert.equal((await allOf(second)).length, 1);
      await second.close();
    });

    it("rejects a path that is a file or is below a file, and names the path", async () => {
      const file = join(path, "file");
      await writeFile(file, "");
      for (const bad of [file, join(file, "below")]) {
        await assert.rejects(
          open(bad),
          (error) => error instanceof StorageFailure && error.message.includes(bad),
        );
      }
    });

    it("recovers exactly the synced writes after a power loss, even if RocksDB's write-ahead log is corrupt or missing", async () => {
      const database = await open();
      for (let i = 0; i < 50; i++) await write(database, i, i === 29);
      // Simulate a power loss by copying the files, with RocksDB's log intact, truncated, overwritten or
      // missing.
      for (const damage of ["none", "cut", "flipped", "zeroed", "missing"]) {
        const copy = `${path}.${damage}`;
        await cp(path, copy, { recursive: true, filter: (name) => !name.includes("metastore.lock") });
        const logs = (await readdir(copy)).filter((name) => name.endsWith(".log"));
        assert.equal(logs.length, 1);
        const log = join(copy, logs[0]!);
        const content = await readFile(log);
        assert.ok(content.length > 2_000);
        if (damage === "missing") await rm(log);
        else if (damage === "cut") await writeFile(log, content.subarray(0, 700));
        else {
          content.fill(damage === "flipped" ? 0x55 : 0, 700, 800);
          await writeFile(log, content);
        }
        const found = await open(copy);
        assert.equal((await allOf(found)).length, 30, damage);
        await write(found, 30, true);
        await found.close();
        await rm(copy, { recursive: true });
      }
      await database.close();
    });

    it("never returns wrong data after a bit flip in its files, from lookups or from iterators in either direction", async () => {
      await fill(2_000);
      const prng = createPrng(SEED);
      const reported = { start: 0, read: 0 };
      for (let run = 0; run < (isFull ? 2_000 : 20); run++) {
        const copy = `${path}.damaged`;
        await cp(path, copy, { recursive: true });
        const names = (await readdir(copy)).filter((name) => /\.sst$|^MANIFEST|^CURRENT$/.test(name));
        const tables = names.filter((name) => name.endsWith(".sst"));
        const drawn = run % 6 === 0 ? names[prng.below(names.length)]! : tables[prng.below(tables.length)]!;
        // Some seeds draw only bytes that are not read at the start, so the first run damages a file that is.
        const name = run === 0 ? "CURRENT" : drawn;
        const content = await readFile(join(copy, name));
        const at = prng.below(content.length);
        content[at]! ^= 1 << prng.below(8);
        await writeFile(join(copy, name), content);
        const context = `METASTORE_SEED=${SEED}, run ${run}: a bit of byte ${at} of ${name}`;
        const database = await open(copy).catch((error: unknown) => {
          assert.ok(error instanceof StorageFailure && error.message.includes(copy), context);
          reported.start++;
        });
        if (database !== undefined) {
          const reads = [
            () => allOf(database),
            () => allOf(database, { isReverse: true }).then((pairs) => pairs.reverse()),
            () => allOf(database, { isKeysOnly: true }),
            async () => {
              const keys = Array.from({ length: 2_000 }, (_, i) => keyAt(i));
              const values = await database.getMany(keys);
              return keys.map((key, i) => ({ key, value: values[i] ?? Buffer.alloc(0) }));
            },
          ];
          for (const [kind, read] of reads.entries()) {
            try {
              const pairs = await read();
              assert.equal(pairs.length, 2_000, context);
              for (const [i, { key, value }] of pairs.entries()) {
                assert.ok(key.equals(keyAt(i)) && (kind === 2 || value.equals(valueAt(i))), context);
              }
            } catch (error) {
              if (!(error instanceof StorageFailure)) throw error;
              assert.ok(error.message.includes(copy), context);
              reported.read++;
            }
          }
          await database.close();
        }
        await rm(copy, { recursive: true });
      }
      assert.ok(reported.start > 0 && reported.read > 30, JSON.stringify({ seed: SEED, ...reported }));
    });

    it("fails to open if a table file is truncated or missing", async () => {
      await fill(100);
      const name = (await readdir(path)).find((each) => each.endsWith(".sst"))!;
      const content = await readFile(join(path, name));
      await writeFile(join(path, name), content.subarray(0, content.length - 1));
      await assert.rejects(open(), StorageFailure);
      await rm(join(path, name));
      await assert.rejects(open(), StorageFailure);
      await writeFile(join(path, name), content);
      const database = await open();
      assert.equal((await allOf(database)).length, 100);
      await database.close();
    });

    it("disables the block cache and reads at most two large values at a time if memory is low", async () => {
      const { load, seen } = await observeBinding();
      const database = await openRocksDatabase({ path, ...sizes, isMemoryLow: true }, load);
      const keys = Array.from({ length: 20 }, (_, i) => keyAt(i));
      const operations = keys.map((key) => ({ key, value: Buffer.alloc(500_000, key) }));
      await database.write(operations, { isSynced: true });
      const iterator = database.iterate({ start, end });
      const pairs: DiskPair[] = [];
      for (let count = -1; count < pairs.length;) {
        count = pairs.length;
        pairs.push(...(await iterator.next(256, 1 << 20)));
      }
      await database.close();
      assert.deepEqual(pairs, operations);
      assert.deepEqual(seen, { hasBlockCache: false, iteratorLimitMax: 2 });
    });

    it("prefetches no more key-value pairs than a scan first requested, and can still continue after them", async () => {
      const { load, seen } = await observeBinding();
      const database = await openRocksDatabase({ path, ...sizes }, load);
      const operations = Array.from({ length: 1_000 }, (_, i) => ({ key: keyAt(i), value: valueAt(i) }));
      await database.write(operations, { isSynced: false });
      const iterator = database.iterate({ start, end });
      assert.deepEqual(await iterator.next(501, 1 << 20), operations.slice(0, 501));
      // The first fetch reads 16 pairs to find out their size.
      assert.equal(seen.iteratorLimitMax, 501 - 16);
      assert.deepEqual(await iterator.next(1_000, 1 << 20), operations.slice(501));
      await database.close();
    });

    it("does not accumulate RocksDB's LOG.old files", async () => {
      for (let i = 0; i < 4; i++) await fill(1);
      assert.ok((await readdir(path)).filter((name) => name.startsWith("LOG.old")).length <= 1);
    });
  });
});

/** Returns the real binding, and a record of the options that determine how much it keeps in memory. */
async function observeBinding() {
  const { default: RocksDB }: { default: RocksConstructor } = await import(rocksPackage.name as string);
  const seen = { hasBlockCache: true, iteratorLimitMax: 0 };
  class Observed extends RocksDB {
    constructor(path: string, options: Record<string, unknown>) {
      super(path, options);
      seen.hasBlockCache = options["blockCache"] !== false;
    }

    override snapshot(): RocksSession {
      const session = super.snapshot();
      const iterator = session.iterator.bind(session);
      session.iterator = (range, options) => {
        seen.iteratorLimitMax = Math.max(seen.iteratorLimitMax, options.limit);
        return iterator(range, options);
      };
      return session;
    }
  }
  return { load: async () => Observed, seen };
}

function keyAt(i: number): Buffer {
  return Buffer.from(`k${String(i).padStart(6, "0")}`);
}

function valueAt(i: number): Buffer {
  return Buffer.alloc(100, `value ${i} `);
}

function write(database: DiskDatabase, i: number, isSynced: boolean): Promise<void> {
  return database.write([{ key: keyAt(i), value: valueAt(i) }], { isSynced });
}

async function allOf(
  database: DiskDatabase,
  how: { isReverse?: boolean; isKeysOnly?: boolean } = {},
): Promise<DiskPair[]> {
  const iterator = database.iterate({ start, end, ...how });
  try {
    return await iterator.next(10_000);
  } finally {
    await iterator.close();
  }
}

async function failureOf(work: Promise<unknown>): Promise<StorageFailure> {
  const error = await work.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  assert.ok(error instanceof StorageFailure, String(error));
  return error;
}

/**
 * A fake binding whose writes and flushes can be made to fail. A successful flush completes only when
 * endFlush() is called.
 */
class FakeBinding {
  writes = 0;
  flushes = 0;
  compactions = 0;
  compactionError: Error | undefined;
  filesSizeBytes = 0;
  failWrites = false;
  failFlushes = false;
  isClosed = false;
  endFlush: () => void = () => undefined;

  readonly load = async (): Promise<RocksConstructor> => {
    const rocks: Rocks = {
      ready: async () => undefined,
      close: async () => {
        this.isClosed = true;
      },
      flush: () => {
        this.flushes++;
        if (this.failFlushes) return Promise.reject(new Error("IO error: No space left on device"));
        return new Promise((resolve) => {
          this.endFlush = resolve;
        });
      },
      write: () => this.#batch(),
      getProperty: async (name) => String(name.includes("sst") ? this.filesSizeBytes : 0),
      compactRange: async () => {
        this.compactions++;
        if (this.compactionError !== undefined) throw this.compactionError;
      },
      read: () => assert.fail(),
      iterator: () => assert.fail(),
      snapshot: () => assert.fail(),
    };
    return class {
      constructor() {
        // biome-ignore lint/correctness/noConstructorReturn: stands for the module's class
        return rocks;
      }
    } as unknown as RocksConstructor;
  };

  #batch(): RocksWriteBatch {
    return {
      tryPut: () => undefined,
      tryDelete: () => undefined,
      tryDeleteRange: () => undefined,
      destroy: () => undefined,
      flush: async () => {
        this.writes++;
        const cause = new Error("IO error: No space left on device");
        if (this.failWrites) throw new Error("Batch was not applied", { cause });
      },
    };
  }
}
