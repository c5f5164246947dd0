import assert from "node:assert/strict";
import { StorageFailure } from "../../../../src/lib/errors.ts";
import { type Logger, silentLogger } from "../../../../src/lib/logger.ts";
import {
  type MemberState,
  type MemberStorage,
  openMemberStorage,
} from "../../../../src/server/bootstrap/open-storage.ts";
import { type Entry, emptyConfState, entryType } from "../../../../src/server/raft/index.ts";
import type { StateMachine } from "../../../../src/server/state/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { applyTo, createState, digestOf, inMemory } from "../../../simulation/members/state-member.ts";
import { usageError } from "../config/config-fixture.ts";
import { putRequest } from "../node/node-fixture.ts";

const fresh = { clusterId: 0xc1n, memberId: 0x51n };
const metadata = { index: 3, term: 1, confState: { ...emptyConfState, voters: [fresh.memberId] } };

function open(
  fs: SimFs,
  options: {
    readonly state?: StateMachine;
    readonly identity?: typeof fresh;
    readonly identify?: () => Promise<typeof fresh>;
    readonly clock?: SimClock;
    readonly log?: Logger;
    readonly openState?: () => Promise<MemberState>;
    readonly onFailure?: (failure: StorageFailure) => void;
  } = {},
): Promise<MemberStorage> {
  return openMemberStorage({
    fs,
    path: "/data",
    identify: options.identify ?? (async () => options.identity ?? fresh),
    engine: "memory",
    openState: options.openState ?? (async () => inMemory(options.state ?? createState())),
    clock: options.clock ?? new SimClock(),
    log: options.log ?? silentLogger,
    segmentBytes: 16_384,
    onFailure: options.onFailure ?? (() => {}),
  });
}

function entry(index: number): Entry {
  return { term: 1, index, type: entryType.normal, data: Buffer.from(`entry ${index}`) };
}

function append(storage: MemberStorage, entries: readonly Entry[]): Promise<void> {
  const hardState = { term: 1, vote: fresh.memberId, commit: entries.length };
  return new Promise((resolve) => storage.opened.wal.append({ hardState, entries }, resolve));
}

/**
 * Creates a storage with three log entries and a snapshot at the third. Returns the snapshot's state, which
 * has one key.
 */
async function withSnapshot(fs: SimFs): Promise<StateMachine> {
  const state = createState();
  applyTo(state, { kind: "put", request: putRequest("a", "1") });
  const storage = await open(fs);
  await append(storage, [entry(1), entry(2), entry(3)]);
  const snapshot = state.openSnapshot();
  await storage.snapshots.write(metadata, snapshot.chunks);
  snapshot.close();
  await storage.opened.wal.appendSnapshotRecord(metadata);
  await storage.close();
  return state;
}

describe("Opening a member's data directory", () => {
  it("initializes a new directory with the given identity and keeps that identity when reopened", async () => {
    const fs = new SimFs({ seed: 1 });
    const first = await open(fs);
    assert.deepEqual(first.identity, fresh);
    assert.deepEqual(first.opened.entries, []);
    assert.equal(first.opened.snapshotRecord, undefined);
    await first.close();
    const again = await open(fs, { identity: { clusterId: 1n, memberId: 2n } });
    assert.deepEqual(again.identity, fresh);
    await again.close();
  });

  it("opens even if old snapshots cannot be removed because file descriptors have run out", async () => {
    const fs = new SimFs({ seed: 1 });
    await withSnapshot(fs);
    const readDirectory = fs.readDirectory.bind(fs);
    fs.readDirectory = async (path) => {
      if (path.endsWith("/snap")) throw Object.assign(new Error("too many open files"), { code: "EMFILE" });
      return await readDirectory(path);
    };
    await (await open(fs)).close();
  });

  it("keeps checking the directory lock afterwards, and reports an error and rejects WAL writes if another process takes the lock", async () => {
    const fs = new SimFs({ seed: 1 });
    const clock = new SimClock();
    const failures: StorageFailure[] = [];
    const storage = await open(fs, { clock, onFailure: (failure) => failures.push(failure) });
    clock.advance(1_000);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(failures.length, 0);
    fs.takeLock("/data/lock");
    clock.advance(1_000);
    await new Promise((resolve) => setImmediate(resolve));
    assert.match(String(failures.at(0)), /another process has taken the data directory/);
    assert.throws(() => storage.opened.wal.append({ hardState: undefined, entries: [] }, assert.fail));
    await storage.close();
    assert.equal(failures.length, 1);
  });

  it("returns the entries and hard state from the WAL", async () => {
    const fs = new SimFs({ seed: 1 });
    const first = await open(fs);
    await append(first, [entry(1), entry(2)]);
    await first.close();
    const { opened, close } = await open(fs);
    assert.deepEqual(
      opened.entries.map(({ data }) => Buffer.from(data).toString()),
      ["entry 1", "entry 2"],
    );
    assert.deepEqual(opened.hardState, { term: 1, vote: fresh.memberId, commit: 2 });
    await close();
  });

  it("loads the snapshot that the WAL refers to, and deletes all other snapshot files", async () => {
    const fs = new SimFs({ seed: 1 });
    const state = await withSnapshot(fs);
    fs.place("/data/member/snap/00000000000000ff-0000000000000001.snap", Buffer.from("not in the WAL"));
    const restored = createState();
    const { opened, close } = await open(fs, { state: restored });
    assert.equal(await digestOf(restored), await digestOf(state));
    assert.deepEqual(opened.snapshotRecord, metadata);
    assert.deepEqual(opened.entries, []);
    assert.equal((await fs.readDirectory("/data/member/snap")).length, 1);
    await close();
  });

  it('logs "Recovering from snapshot backend", as etcd does, only if a snapshot is loaded', async () => {
    const messages: string[] = [];
    const log = { ...silentLogger, info: (message: string) => void messages.push(message) };
    const isLogged = (): boolean => messages.includes("Recovering from snapshot backend");
    const fs = new SimFs({ seed: 1 });
    await (await open(fs, { log })).close();
    assert.equal(isLogged(), false);
    await withSnapshot(fs);
    await (await open(fs, { log })).close();
    assert.equal(isLogged(), true);
  });

  it("fails while the directory is already open, and succeeds once it has been closed", async () => {
    const fs = new SimFs({ seed: 1 });
    const first = await open(fs);
    await assert.rejects(open(fs), usageError(/data/));
    await first.close();
    await (await open(fs)).close();
  });

  it("releases the directory lock on close, even if closing the WAL fails", async () => {
    const trial = new SimFs({ seed: 1 });
    const storage = await open(trial);
    await append(storage, [entry(1)]);
    const before = trial.operations;
    await storage.close();
    let failedCloses = 0;
    for (let operation = before + 1; operation <= trial.operations; operation++) {
      const fs = new SimFs({ seed: 1, failAt: { operation, code: "EIO" } });
      const first = await open(fs);
      await append(first, [entry(1)]);
      await first.close().catch((error: unknown) => {
        assert.ok(error instanceof StorageFailure);
        failedCloses++;
      });
      await (await open(fs)).close();
    }
    assert.ok(failedCloses > 0, "at least one injected failure must hit the closing of the WAL");
  });

  it("fails and releases the directory lock if the snapshot is corrupt or missing", async () => {
    for (const fault of ["corrupt", "lost"]) {
      const fs = new SimFs({ seed: 1 });
      await withSnapshot(fs);
      const [name] = await fs.readDirectory("/data/member/snap");
      const path = `/data/member/snap/${name}`;
      const content = fs.contentOf(path);
      if (fault === "lost") await fs.unlink(path);
      else {
        const corrupt = Buffer.from(content);
        corrupt[corrupt.length - 40]! ^= 1;
        fs.place(path, corrupt);
      }
      await assert.rejects(open(fs), StorageFailure, fault);
      fs.place(path, content);
      await (await open(fs)).close();
    }
  });

  it("reports corrupt data as the error, even if closing the database afterwards also fails", async () => {
    const fs = new SimFs({ seed: 1 });
    const assertConsistent = (): never => {
      throw new Error("the membership is corrupt");
    };
    const openState = async (): Promise<MemberState> => ({
      ...inMemory(createState()),
      durable: { assertConsistent } as never,
      close: () => Promise.reject(new Error("the database cannot be closed")),
    });
    await assert.rejects(open(fs, { openState }), /the membership is corrupt/);
  });

  it("fails and releases the directory lock if the WAL is corrupt", async () => {
    const fs = new SimFs({ seed: 1 });
    await withSnapshot(fs);
    const [name] = await fs.readDirectory("/data/member/wal");
    const path = `/data/member/wal/${name}`;
    const content = fs.contentOf(path);
    const corrupt = Buffer.from(content);
    corrupt[20]! ^= 1;
    fs.place(path, corrupt);
    await assert.rejects(open(fs), StorageFailure);
    fs.place(path, content);
    await (await open(fs)).close();
  });

  it("determines the cluster id and member id only if the directory is new, and creates nothing if they cannot be determined", async () => {
    const fs = new SimFs({ seed: 1 });
    const identify = () => Promise.reject(new Error("unknown member"));
    await assert.rejects(open(fs, { identify }), /unknown member/);
    assert.equal(await fs.stat("/data"), undefined);
    await (await open(fs)).close();
    await (await open(fs, { identify })).close();
  });
});
