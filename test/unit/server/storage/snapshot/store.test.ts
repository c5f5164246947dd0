import assert from "node:assert/strict";
import * as fc from "fast-check";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { DecodeError, isResourceShortage, StorageFailure } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { FileSnapshotStore } from "../../../../../src/server/storage/index.ts";
import {
  decodeSnapshotHeader,
  encodeSnapshotHeader,
  snapshotHeaderBytes,
} from "../../../../../src/server/storage/snapshot/layout.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";
import { identity, metadata, snapshotDirectory } from "../wal/wal-fixture.ts";

async function newStore(fs = new SimFs({ seed: 1 })) {
  await fs.createDirectory(snapshotDirectory);
  await fs.syncDirectory("/data");
  await fs.syncDirectory("/");
  return { fs, store: new FileSnapshotStore({ fs, directory: snapshotDirectory, ...identity }) };
}

/** Runs the event loop until pending work has finished or is blocked. */
async function runPending(): Promise<void> {
  for (let i = 0; i < 100; i++) await new Promise((resolve) => setImmediate(resolve));
}

async function read(store: FileSnapshotStore, index: number): Promise<Buffer[]> {
  const chunks: Buffer[] = [];
  for await (const chunk of (await store.open(metadata(index))).chunks) chunks.push(Buffer.from(chunk));
  return chunks;
}

describe("FileSnapshotStore", () => {
  it("reports a read error behind the header as a storage failure that names the file", async () => {
    const { fs, store } = await newStore();
    await store.write(metadata(9), Array(8).fill(Buffer.alloc(1_000_000)));
    const open = fs.open.bind(fs);
    fs.open = async (...args) => {
      const file = await open(...args);
      const readAt = file.read.bind(file);
      const failure = Object.assign(new Error("EIO: i/o error, read"), { code: "EIO" });
      file.read = (buffer, at) => (at === 0 ? readAt(buffer, at) : Promise.reject(failure));
      return file;
    };
    await assert.rejects(read(store, 9), { name: "StorageFailure", message: /snapshot .*\.snap.*EIO/ });
  });

  it("round-trips a snapshot's metadata and chunks", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.uint8Array({ minLength: 1, maxLength: 2000 }), { maxLength: 20 }),
        async (chunks) => {
          const { fs, store } = await newStore();
          const sizeBytes = await store.write(metadata(9), chunks);
          assert.deepEqual(
            await read(store, 9),
            chunks.map((chunk) => Buffer.from(chunk)),
          );
          const [name] = await fs.readDirectory(snapshotDirectory);
          assert.equal(fs.contentOf(`${snapshotDirectory}/${name}`).length, sizeBytes);
        },
      ),
      { numRuns: 30 },
    );
    const { store } = await newStore();
    await store.write(metadata(9), []);
    const content = await store.open(metadata(9));
    assert.deepEqual(content.header, { ...identity, metadata: metadata(9) });
    assert.deepEqual(await content.chunks.next(), { done: true, value: undefined });
  });

  it("writes chunks from an asynchronous producer, including large ones, and skips empty ones", async () => {
    const { store } = await newStore();
    const large = Buffer.alloc(3_000_000, 5);
    async function* produce(): AsyncGenerator<Uint8Array> {
      yield Buffer.from("first");
      await new Promise((resolve) => setImmediate(resolve));
      yield Buffer.alloc(0);
      yield large;
      yield Buffer.from("last");
    }
    await store.write(metadata(3), produce());
    assert.deepEqual(await read(store, 3), [Buffer.from("first"), large, Buffer.from("last")]);
  });

  it("writes in small durable blocks, so that syncs of the log are not delayed", async () => {
    const { fs, store } = await newStore();
    const written: number[] = [];
    const { open } = fs;
    fs.open = async (path, options) => {
      assert.ok(options.durable, "each write must be durable before the next starts");
      const file = await open.call(fs, path, options);
      const { write } = file;
      file.write = (buffers, position, done) => {
        written.push(buffers.reduce((sum, { length }) => sum + length, 0));
        write.call(file, buffers, position, done);
      };
      return file;
    };
    const chunks = Array.from({ length: 40 }, () => Buffer.alloc(100_000, 7));
    const sizeBytes = await store.write(metadata(3), chunks);
    assert.equal(
      written.reduce((sum, length) => sum + length, 0),
      sizeBytes,
    );
    assert.ok(Math.max(...written) < 512 * 1_024, `${Math.max(...written)} bytes in one write`);
  });

  it("keeps a completed snapshot across a power loss, and creates none if the producer throws", async () => {
    const { fs, store } = await newStore();
    await store.write(metadata(3), [Buffer.from("x")]);
    const failing = function* (): Generator<Uint8Array> {
      yield Buffer.from("y");
      throw new RangeError("no more");
    };
    await assert.rejects(store.write(metadata(4), failing()), RangeError);
    const survivor = fs.reboot("dropped", { seed: 1 });
    const { store: later } = await newStore(survivor);
    assert.deepEqual(await read(later, 3), [Buffer.from("x")]);
    await assert.rejects(later.open(metadata(4)), /cannot read the snapshot .* ENOENT/);
  });

  it("leaves no file behind if reading the snapshot's data or writing it to disk fails", async () => {
    const chunk = Buffer.alloc(1 << 20, 7);
    async function* breaksOff(): AsyncGenerator<Uint8Array> {
      yield chunk;
      throw new Error("the stream broke off");
    }
    const { fs, store } = await newStore();
    await assert.rejects(store.write(metadata(4), breaksOff()), /broke off/);
    assert.deepEqual(await fs.readDirectory(snapshotDirectory), []);
    async function* fails(): AsyncGenerator<Uint8Array> {
      yield chunk;
      fs.failNext("ENOSPC");
      yield chunk;
    }
    await assert.rejects(store.write(metadata(4), fails()), StorageFailure);
    assert.deepEqual(await fs.readDirectory(snapshotDirectory), []);
  });

  it("aborts a snapshot that starts to use the disk space reserved for the write-ahead log (snapshotSpareBytes)", async () => {
    const { fs, store } = await newStore();
    fs.capacityBytes = limits.snapshotSpareBytes + (10 << 20);
    let leastFreeBytes = fs.capacityBytes;
    const chunks = async function* (count: number): AsyncGenerator<Uint8Array> {
      for (let i = 0; i < count; i++) {
        leastFreeBytes = Math.min(leastFreeBytes, await fs.freeBytes());
        yield Buffer.alloc(1 << 20, 7);
      }
    };
    await assert.rejects(
      store.write(metadata(4), chunks(40)),
      (error) => error instanceof StorageFailure && isResourceShortage(error),
    );
    assert.ok(leastFreeBytes > limits.snapshotSpareBytes - (5 << 20), `${leastFreeBytes}`);
    assert.equal(await fs.freeBytes(), fs.capacityBytes);
    await store.write(metadata(4), chunks(8));
  });

  it("does not start a snapshot whose minimum size does not fit on the disk (etcd PR 22145)", async () => {
    const { fs, store } = await newStore();
    fs.capacityBytes = limits.snapshotSpareBytes + (10 << 20);
    let isRead = false;
    function* chunks(): Generator<Uint8Array> {
      isRead = true;
      yield Buffer.from("x");
    }
    await assert.rejects(store.write(metadata(4), chunks(), 11 << 20), isResourceShortage);
    assert.equal(isRead, false);
    await store.write(metadata(4), chunks(), 9 << 20);
  });

  it("replaces an existing snapshot of the same index", async () => {
    const { fs, store } = await newStore();
    await store.write(metadata(3), [Buffer.from("old")]);
    await store.write(metadata(3), [Buffer.from("new")]);
    assert.deepEqual(await read(store, 3), [Buffer.from("new")]);
    assert.equal((await fs.readDirectory(snapshotDirectory)).length, 1);
  });

  it("keeps the snapshot that was started last if two are written concurrently for the same log index", async () => {
    // A member takes its own snapshot at the same entry as one that it is still receiving from the leader.
    for (const endsFirst of ["received", "own"]) {
      const { store } = await newStore();
      const ends = { received: Promise.withResolvers<void>(), own: Promise.withResolvers<void>() };
      async function* slow(name: "received" | "own"): AsyncGenerator<Uint8Array> {
        yield Buffer.alloc(1 << 20, name);
        await ends[name].promise;
        yield Buffer.from(name);
      }
      const received = assert.rejects(store.write(metadata(3), slow("received")), /has superseded this one/);
      await runPending();
      const own = store.write(metadata(3), slow("own"));
      await runPending();
      ends[endsFirst as "received" | "own"].resolve();
      await (endsFirst === "own" ? own : received);
      ends.received.resolve();
      ends.own.resolve();
      await Promise.all([received, own]);
      assert.deepEqual(await read(store, 3), [Buffer.alloc(1 << 20, "own"), Buffer.from("own")]);
    }
  });

  it("does not remove a snapshot that is being written when it removes older ones", async () => {
    const { fs, store } = await newStore();
    const end = Promise.withResolvers<void>();
    async function* slow(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(1 << 20, 7);
      await end.promise;
    }
    const received = store.write(metadata(3), slow());
    await runPending();
    await store.write(metadata(5), [Buffer.from("own")]);
    await store.removeBefore(5);
    end.resolve();
    await received;
    assert.deepEqual(await read(store, 3), [Buffer.alloc(1 << 20, 7)]);
    await store.removeBefore(5);
    assert.equal((await fs.readDirectory(snapshotDirectory)).length, 1);
  });

  it("does not fail removeBefore() if a write finishes after the directory was listed", async () => {
    const { fs, store } = await newStore();
    const end = Promise.withResolvers<void>();
    async function* slow(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(1 << 20, 7);
      await end.promise;
    }
    const received = store.write(metadata(3), slow());
    await runPending();
    const readDirectory = fs.readDirectory.bind(fs);
    fs.readDirectory = async (path) => {
      const names = await readDirectory(path);
      end.resolve();
      await received;
      return names;
    };
    await store.removeBefore(5);
  });

  it("rejects a snapshot that belongs to another member or does not match its file name, and closes the file", async () => {
    const { fs, store } = await newStore();
    await store.write(metadata(3), [Buffer.from("x")]);
    const open = fs.open.bind(fs);
    let closes = 0;
    fs.open = async (path, options) => {
      const file = await open(path, options);
      const close = file.close.bind(file);
      file.close = () => close().then(() => void closes++);
      return file;
    };
    const other = new FileSnapshotStore({ fs, directory: snapshotDirectory, ...identity, memberId: 5n });
    await assert.rejects(other.open(metadata(3)), /belongs to member abc of cluster c1, not to member 5/);
    assert.equal(closes, 1);
    const [name] = await fs.readDirectory(snapshotDirectory);
    await fs.rename(
      `${snapshotDirectory}/${name}`,
      `${snapshotDirectory}/0000000000000008-0000000000000001.snap`,
    );
    await assert.rejects(store.open(metadata(8)), /the snapshot header is for log entry 3/);
    assert.equal(closes, 2);
  });

  it("rejects a snapshot with a newer format", async () => {
    const { fs, store } = await newStore();
    await store.write(metadata(3), [Buffer.from("x")]);
    const path = `${snapshotDirectory}/${(await fs.readDirectory(snapshotDirectory))[0]}`;
    const newer = fs.contentOf(path);
    newer.writeUInt32LE(3, 8);
    fs.place(path, newer);
    await assert.rejects(
      store.open(metadata(3)),
      /snapshot format 3, but this MetaStore reads only format 2/,
    );
  });

  it("removes obsolete and temporary snapshot files, but leaves other files in the directory alone", async () => {
    const { fs, store } = await newStore();
    for (const index of [3, 5, 8]) await store.write(metadata(index), [Buffer.from("x")]);
    fs.place(`${snapshotDirectory}/other`, Buffer.from("not ours"));
    await store.removeBefore(5);
    assert.equal((await fs.readDirectory(snapshotDirectory)).length, 3);
    for (const index of [5, 9]) {
      fs.place(
        `${snapshotDirectory}/000000000000000${index}-0000000000000001.snap.tmp`,
        Buffer.from("draft"),
      );
    }
    await store.removeOthers(metadata(5));
    assert.deepEqual(await fs.readDirectory(snapshotDirectory), [
      "0000000000000005-0000000000000001.snap",
      "other",
    ]);
    await store.removeOthers(undefined);
    assert.deepEqual(await fs.readDirectory(snapshotDirectory), ["other"]);
  });

  it("removes the temporary file that an older snapshot left behind, when removal is throttled", async () => {
    const { fs, store } = await newStore();
    fs.place(`${snapshotDirectory}/0000000000000003-0000000000000001.snap.tmp`, Buffer.from("draft"));
    await store.removeBefore(5, { clock: new SystemClock(), isUrgent: () => true });
    assert.deepEqual(await fs.readDirectory(snapshotDirectory), []);
  });

  it("reports a full disk or a missing directory as StorageFailure", async () => {
    for (let operation = 6; operation <= 9; operation++) {
      const fs = new SimFs({ seed: 1, failAt: { operation, code: "ENOSPC" } });
      const { store } = await newStore(fs);
      const writing = store.write(metadata(3), [Buffer.from("x")]);
      if (operation === 9) await writing;
      else
        await assert.rejects(writing, (error) => error instanceof StorageFailure && /space/.test(error.hint));
    }
    const gone = new FileSnapshotStore({ fs: new SimFs({ seed: 1 }), directory: "/none", ...identity });
    await assert.rejects(gone.removeBefore(5), StorageFailure);
  });

  it("throws only StorageFailure or DecodeError when decoding random bytes as a header", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.boolean(), (noise, hasMagic) => {
        const bytes = Buffer.concat([Buffer.from(hasMagic ? "MSTOSNAP\x02\0\0\0" : ""), noise]);
        try {
          const size = snapshotHeaderBytes(bytes.subarray(0, 16), "file");
          if (bytes.length >= size) decodeSnapshotHeader(bytes.subarray(0, size), "file");
        } catch (error) {
          if (!(error instanceof StorageFailure || error instanceof DecodeError)) throw error;
        }
      }),
    );
    const whole = encodeSnapshotHeader({ ...identity, metadata: metadata(3) });
    assert.deepEqual(decodeSnapshotHeader(whole, "file"), { ...identity, metadata: metadata(3) });
  });
});
