import assert from "node:assert/strict";
import { StorageFailure } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { Snapshotter } from "../../../../../src/server/node/snapshots/snapshotter.ts";
import {
  type Entry,
  emptyConfState,
  entryType,
  type SnapshotMetadata,
} from "../../../../../src/server/raft/index.ts";
import { FileSnapshotStore } from "../../../../../src/server/storage/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";
import { createState, digestOf } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";
import { identity, snapshotDirectory } from "../../storage/wal/wal-fixture.ts";
import { putRequest } from "../node-fixture.ts";

function entries(count: number, bytes: number): Entry[] {
  return Array.from({ length: count }, (_, i) => ({
    term: 1,
    index: i + 1,
    type: entryType.normal,
    data: new Uint8Array(bytes),
  }));
}

function setUp(
  options: {
    writeFails?: boolean;
    isCompactionUrgent?: boolean;
    logBytesMax?: number;
    /** Returns whether the disk currently has free space. */
    hasSpace?: () => boolean;
    written?: Promise<void>;
    chunkWritten?: (clock: SimClock, count: number) => Promise<void>;
    removed?: Promise<void>;
    /** The system error code with which removing older snapshots fails. */
    removalFails?: string;
  } = {},
) {
  const clock = new SimClock();
  const events: string[] = [];
  const failures: Error[] = [];
  const warnings: string[] = [];
  const metadata: SnapshotMetadata = { index: 42, term: 3, confState: emptyConfState };
  const node = partialNode({
    clock,
    log: { ...silentLogger, warn: (text) => warnings.push(text) },
    settings: {
      snapshotCount: 10,
      snapshotLogBytesMin: 10_000,
      memory: { storeBytes: 2 * (options.logBytesMax ?? Number.POSITIVE_INFINITY) },
    },
    snapshots: {
      async write({ index }, chunks) {
        if (options.writeFails) throw new StorageFailure("disk broken", "replace it");
        if (options.hasSpace?.() === false) {
          const cause = Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
          throw new StorageFailure("disk full", "free space", { cause });
        }
        let count = 0;
        for await (const _ of chunks) {
          count++;
          await options.chunkWritten?.(clock, count);
        }
        events.push(`write ${index} ${count}`);
        await options.written;
        return 40_000;
      },
      open: () => Promise.reject(new Error("no snapshot is opened in this test")),
      async removeBefore(index) {
        events.push(`remove before ${index}`);
        await options.removed;
        if (options.removalFails === undefined) return;
        const cause = Object.assign(new Error("cannot list the folder"), { code: options.removalFails });
        throw new StorageFailure("cannot remove", "", { cause });
      },
    },
    wal: {
      async appendSnapshotRecord({ index }) {
        events.push(`mark ${index}`);
      },
      release(index) {
        events.push(`release ${index}`);
      },
    },
    state: {
      position: metadata,
      openSnapshot: () => ({
        chunks: [Buffer.from("a"), Buffer.from("b")],
        extent: { headChunks: 1, revision: 1, compactRevision: 0 },
        isContinued: false,
        close: () => events.push("close"),
      }),
    },
    writeThrottle: { isCompactionUrgent: options.isCompactionUrgent ?? false },
    fail: (error) => failures.push(error),
  });
  const snapshotter = new Snapshotter(node);
  snapshotter.saveSeconds.observe = (seconds) => void events.push(`saved after ${seconds * 1e3} ms`);
  const settle = async (): Promise<void> => {
    for (let i = 0; i < 10; i++) {
      clock.runDeferred();
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { clock, snapshotter, events, failures, warnings, settle };
}

describe("Snapshotter", () => {
  it("warns and retries after a minute if the disk is full", async () => {
    let hasSpace = false;
    const fixture = setUp({ hasSpace: () => hasSpace });
    const { clock, snapshotter, events, failures, warnings, settle } = fixture;
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    assert.deepEqual([failures, events, warnings.length], [[], ["close"], 1]);
    hasSpace = true;
    clock.advance(59_000);
    snapshotter.onEntriesApplied(entries(1, 1));
    await settle();
    assert.deepEqual(events, ["close"]);
    clock.advance(1_000);
    // The log growth from before the failed attempt still counts.
    snapshotter.onEntriesApplied(entries(1, 1));
    await settle();
    assert.equal(events[1], "write 42 2");
    assert.equal(warnings.length, 1);
  });

  it("tolerates running out of file descriptors (EMFILE) while deleting old snapshots, but fails on an I/O error (EIO)", async () => {
    for (const [removalFails, failures] of [
      ["EMFILE", 0],
      ["EIO", 1],
    ] as const) {
      const fixture = setUp({ removalFails });
      fixture.snapshotter.onEntriesApplied(entries(10, 500));
      await fixture.settle();
      fixture.snapshotter.removeBefore(42);
      await fixture.settle();
      assert.equal(fixture.failures.length, 2 * failures);
      assert.equal(fixture.events.includes("saved after 0 ms"), failures === 0);
    }
  });

  it("makes a new snapshot file durable and records it in the write-ahead log before deleting older files", async () => {
    const { snapshotter, events, settle } = setUp();
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    const order = ["write 42 2", "close", "mark 42", "release 42", "remove before 42", "saved after 0 ms"];
    assert.deepEqual(events, order);
  });

  it("takes no snapshot of a small Raft log until the log has reached both the minimum entry count and the minimum size", async () => {
    const { snapshotter, events, settle } = setUp();
    snapshotter.onEntriesApplied(entries(9, 10_000));
    await settle();
    assert.deepEqual(events, []);
    const other = setUp();
    other.snapshotter.onEntriesApplied(entries(19, 10));
    await other.settle();
    assert.deepEqual(other.events, []);
  });

  it("takes a snapshot if a few large applied entries reach the size limit (appliedLogBytesMax)", async () => {
    const { snapshotter, events, settle } = setUp();
    const [large] = entries(1, limits.appliedLogBytesMax / 2);
    snapshotter.onEntriesApplied([large!]);
    await settle();
    assert.deepEqual(events, []);
    snapshotter.onEntriesApplied([large!]);
    await settle();
    assert.equal(events[0], "write 42 2");
  });

  it("takes a snapshot once the Raft log has grown by the configured maximum, however large the previous snapshot was", async () => {
    const { snapshotter, events, settle } = setUp({ logBytesMax: 20_000 });
    for (const count of [10, 10, 10]) {
      snapshotter.onEntriesApplied(entries(count, 500));
      await settle();
    }
    assert.equal(events.filter((event) => event.startsWith("write")).length, 2);
  });

  it("by default, takes the next snapshot only after the Raft log has grown by twice the size of the previous snapshot", async () => {
    const { snapshotter, events, settle } = setUp();
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    snapshotter.onEntriesApplied(entries(10, 1_000));
    await settle();
    // The log is now about as large as the snapshot.
    snapshotter.onEntriesApplied(entries(50, 0));
    await settle();
    assert.equal(events.filter((event) => event.startsWith("write")).length, 1);
    // The log is now twice as large as the snapshot.
    snapshotter.onEntriesApplied(entries(80, 0));
    await settle();
    assert.equal(events.filter((event) => event.startsWith("write")).length, 2);
  });

  it("adds a fixed overhead per entry when measuring the Raft log's size, so that many tiny entries also trigger a snapshot", async () => {
    const { snapshotter, events, settle } = setUp();
    snapshotter.onEntriesApplied(entries(20, 1));
    await settle();
    assert.equal(events[0], "write 42 2");
  });

  it("takes a snapshot at startup if the number of replayed log entries reaches the minimum, however small they are", async () => {
    const { snapshotter, events, settle } = setUp();
    snapshotter.onEntriesApplied(entries(9, 1));
    snapshotter.started();
    await settle();
    assert.equal(events.length, 0);
    snapshotter.onEntriesApplied(entries(1, 1));
    snapshotter.started();
    await settle();
    assert.equal(events[0], "write 42 2");
  });

  it("reports a failure to write the snapshot, releases the state that it was reading, and keeps the old files", async () => {
    const { snapshotter, events, failures, settle } = setUp({ writeFails: true });
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    assert.equal(failures[0]?.message, "disk broken");
    assert.deepEqual(events, ["close"]);
  });

  it("does not count log entries that were applied while snapshots were paused towards the next snapshot", async () => {
    const { snapshotter, events, settle } = setUp();
    let end = (): void => {};
    const pause = snapshotter.pauseFor(() => new Promise((resolve) => (end = resolve)));
    snapshotter.onEntriesApplied(entries(10, 5_000));
    await settle();
    assert.deepEqual(events, []);
    end();
    await pause;
    snapshotter.onEntriesApplied(entries(9, 5_000));
    await settle();
    assert.deepEqual(events, []);
    snapshotter.onEntriesApplied(entries(1, 5_000));
    await settle();
    assert.equal(events[0], "write 42 2");
  });

  it("finishes the snapshot in progress if it is asked to pause", async () => {
    const written = Promise.withResolvers<void>();
    const { snapshotter, events, settle } = setUp({ written: written.promise });
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    const pause = snapshotter.pauseFor(async () => {
      events.push("pause");
    });
    await settle();
    assert.deepEqual(events, ["write 42 2"]);
    written.resolve();
    await settle();
    await pause;
    assert.deepEqual(events.slice(1, 3), ["close", "mark 42"]);
    assert.equal(events.at(-1), "pause");
  });

  it("throttles the writing of a snapshot by sleeping three times as long as each write took, unless the member is stopping", async () => {
    const chunkWritten = async (clock: SimClock): Promise<void> => clock.advance(7);
    const { clock, snapshotter, events, settle } = setUp({ chunkWritten });
    snapshotter.onEntriesApplied(entries(10, 500));
    for (const pauseMs of [21, 21]) {
      await settle();
      clock.advance(pauseMs - 1);
      await settle();
      assert.deepEqual(events, []);
      clock.advance(1);
    }
    await settle();
    assert.equal(events[0], "write 42 2");

    const other = setUp({ chunkWritten });
    other.snapshotter.onEntriesApplied(entries(10, 500));
    await other.settle();
    const stopped = other.snapshotter.stop();
    other.clock.advance(21);
    await other.settle();
    await stopped;
    assert.equal(other.events[0], "write 42 2");
  });

  it("writes a snapshot without pauses while a compaction near the quota may be waiting for it", async () => {
    const chunkWritten = async (clock: SimClock): Promise<void> => clock.advance(7);
    const { snapshotter, events, settle } = setUp({ chunkWritten, isCompactionUrgent: true });
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    assert.equal(events[0], "write 42 2");
  });

  it("yields to the event loop during an urgent snapshot whose chunks are slow to encode", async () => {
    const chunkWritten = async (clock: SimClock, count: number): Promise<void> => {
      clock.moveBy(1_000);
      if (count === 1) clock.defer(() => events.push("other work"));
      else events.push("next chunk");
    };
    const { snapshotter, events, settle } = setUp({ chunkWritten, isCompactionUrgent: true });
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    assert.deepEqual(events.slice(0, 2), ["other work", "next chunk"]);
  });

  it("abandons a snapshot that is still being written 5 s after stop(), and keeps the log", async () => {
    const firstChunk = Promise.withResolvers<void>();
    const { clock, snapshotter, events, failures, settle } = setUp({
      chunkWritten: () => firstChunk.promise,
    });
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    const stopped = snapshotter.stop();
    clock.advance(5_000);
    firstChunk.resolve();
    await settle();
    await stopped;
    assert.deepEqual(events, ["close"]);
    assert.deepEqual(failures, []);
  });

  it("takes no snapshot after stop()", async () => {
    const { snapshotter, events, settle } = setUp();
    await snapshotter.stop();
    snapshotter.onEntriesApplied(entries(10, 500));
    await settle();
    assert.deepEqual(events, []);
  });

  it("waits for a running deletion of old snapshot files when it is stopped", async () => {
    const removed = Promise.withResolvers<void>();
    const { snapshotter, events, settle } = setUp({ removed: removed.promise });
    snapshotter.removeBefore(30);
    snapshotter.onEntriesApplied(entries(20, 10_000));
    const stopped = snapshotter.stop().then(() => events.push("stopped"));
    await settle();
    assert.deepEqual(events, ["remove before 30"]);
    removed.resolve();
    await stopped;
    assert.deepEqual(events, ["remove before 30", "stopped"]);
  });

  it("does not remove old files after stop()", async () => {
    const { snapshotter, events, settle } = setUp();
    await snapshotter.stop();
    snapshotter.removeBefore(30);
    await settle();
    assert.deepEqual(events, []);
  });

  it("waits, when it is stopped, for a running task that has paused snapshots", async () => {
    for (const end of ["resolve", "reject"] as const) {
      const { snapshotter, events, settle } = setUp();
      const work = Promise.withResolvers<void>();
      const paused = snapshotter.pauseFor(() => work.promise).catch(() => events.push("work failed"));
      const stopped = snapshotter.stop().then(() => events.push("stopped"));
      await settle();
      assert.deepEqual(events, []);
      if (end === "resolve") work.resolve();
      else work.reject(new Error("no space"));
      await Promise.all([paused, stopped]);
      assert.equal(events.at(-1), "stopped");
    }
  });
});

/**
 * Creates a snapshotter that writes real snapshot files. `save` checks that each file restores to the current
 * state.
 */
async function setUpFiles() {
  const fs = new SimFs({ seed: 1 });
  await fs.createDirectory(snapshotDirectory);
  const store = new FileSnapshotStore({ fs, directory: snapshotDirectory, ...identity });
  const state = createState();
  const clock = new SimClock();
  const failures: Error[] = [];
  const errors: string[] = [];
  /** For each snapshot that was started, whether it reused the previous one's records. */
  const begun: boolean[] = [];
  let index = 0;
  const metadata = (): SnapshotMetadata => ({ index, term: 3, confState: emptyConfState });
  const node = partialNode({
    clock,
    log: { ...silentLogger, error: (text) => errors.push(text) },
    settings: { snapshotCount: 1, snapshotLogBytesMin: 1 },
    writeThrottle: { isCompactionUrgent: false },
    snapshots: store,
    wal: { appendSnapshotRecord: async () => {}, release() {} },
    state: {
      get position() {
        return metadata();
      },
      openSnapshot: (earlier) => {
        const snapshot = state.openSnapshot(earlier);
        begun.push(snapshot.isContinued);
        return snapshot;
      },
    },
    fail: (error) => failures.push(error),
  });
  const snapshotter = new Snapshotter(node);
  const put = (key: string, value: string): void => {
    state.apply({ kind: "put", request: putRequest(key, value) });
  };
  const save = async (): Promise<void> => {
    index++;
    const before = snapshotter.saveSeconds.count;
    snapshotter.onEntriesApplied(entries(1, 1_000_000));
    for (let i = 0; i < 100 && snapshotter.saveSeconds.count === before; i++) {
      clock.runDeferred();
      await new Promise((resolve) => setImmediate(resolve));
    }
    const copy = createState();
    const restore = copy.beginRestore();
    for await (const chunk of (await store.open(metadata())).chunks) await restore.load(chunk);
    await restore.prepare();
    restore.finish();
    assert.equal(await digestOf(copy), await digestOf(state));
  };
  return { fs, state, snapshotter, failures, errors, begun, put, save };
}

describe("Snapshotter with snapshot files", () => {
  it("copies unchanged records from the previous snapshot file even if new leases were granted in between", async () => {
    const { state, begun, put, save } = await setUpFiles();
    await save();
    for (let round = 0; round < 4; round++) {
      put("a", `${round}`);
      put(`key ${round}`, "value");
      for (let id = 0; id < 600; id++) {
        const grant = { id: BigInt(round * 1_000 + id + 1), ttl: 10, leaseTimeMs: 0 };
        state.apply({ kind: "leaseGrant", ...grant });
      }
      await save();
    }
    await save();
    assert.deepEqual(begun, [false, true, true, true, true, true]);
  });

  it("writes the next snapshot from scratch after a compaction or after installing a snapshot from the leader", async () => {
    const { state, snapshotter, begun, put, save } = await setUpFiles();
    for (const value of ["1", "2", "3"]) put("a", value);
    await save();
    state.apply({ kind: "compaction", request: { revision: 3, physical: false } });
    await save();
    put("a", "4");
    await save();
    await snapshotter.pauseFor(async () => {});
    await save();
    await save();
    assert.deepEqual(begun, [false, false, true, false, true]);
  });

  it("does not base the next snapshot on one that was still being written when a snapshot from the leader arrived", async () => {
    const { snapshotter, begun, put, save } = await setUpFiles();
    put("a", "1");
    const saved = save();
    // The snapshot has already been scheduled, so the installation waits for it.
    const paused = snapshotter.pauseFor(async () => {});
    await Promise.all([saved, paused]);
    await save();
    await save();
    assert.deepEqual(begun, [false, false, true]);
  });

  it("logs an error and writes a full snapshot if the previous file is corrupt or missing", async () => {
    const { fs, errors, failures, begun, put, save } = await setUpFiles();
    put("a", "1".repeat(1_000));
    await save();
    const [name = ""] = await fs.readDirectory(snapshotDirectory);
    const file = await fs.open(`${snapshotDirectory}/${name}`, { access: "write" });
    await new Promise((resolve) => file.write([Buffer.from("2")], 700, resolve));
    await file.close();
    await save();
    const [second = ""] = await fs.readDirectory(snapshotDirectory);
    await fs.unlink(`${snapshotDirectory}/${second}`);
    await save();
    assert.deepEqual(begun, [false, true, false, true, false]);
    assert.deepEqual(
      errors,
      Array(2).fill(
        "failed to read the previous snapshot file to reuse its data; writing the new snapshot entirely from memory",
      ),
    );
    assert.deepEqual(failures, []);
  });
});
