import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  alarmAction,
  alarmType,
  decodeSnapshotResponse,
  type SnapshotResponse,
} from "../../../../../../src/codec/index.ts";
import {
  corruptSourceText,
  errorTable,
  RequestError,
  StatusError,
} from "../../../../../../src/lib/errors.ts";
import { NodeFs } from "../../../../../../src/lib/fs/fs.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { SpillFiles } from "../../../../../../src/server/api/index.ts";
import { inspectBackup } from "../../../../../../src/server/backup/reader.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { settleIo, until } from "../../../../../support/harness/polling.ts";
import { TestClock } from "../../../../../support/harness/test-clock.ts";
import { failReads, startTestNode, stub, type TestNode } from "../../../../../support/test-node.ts";
import { fileOf } from "../../../backup/backup-fixture.ts";
import { FakeApi, type FakeStream } from "../../fake-call.ts";
import { putRequest } from "../../requests.ts";

const PATH = "/etcdserverpb.Maintenance/Snapshot";
const empty = Buffer.alloc(0);

describe("The Maintenance.Snapshot RPC, which streams a backup", () => {
  let node: TestNode;
  let clock: SimClock;
  let api: FakeApi;
  let openViews: number;

  beforeEach(async () => {
    node = await startTestNode();
    openViews = 0;
    const openView = node.state.openView.bind(node.state);
    node.state.openView = () => {
      const state = openView();
      openViews++;
      const close = (): void => {
        openViews--;
        state.close();
      };
      return { ...state, close };
    };
    clock = new SimClock();
    // Timers are simulated, but deferred callbacks use the real event loop.
    clock.defer = (fn) => void setImmediate(fn);
    api = new FakeApi(node, { clock });
  });

  function fill(count: number, valueBytes: number): void {
    for (let i = 0; i < count; i++) node.kv.put(putRequest(`k${i}`, "v".repeat(valueBytes)));
  }

  function messagesOf(stream: FakeStream): SnapshotResponse[] {
    return stream.sent.map((message) => decodeSnapshotResponse(message));
  }

  async function read(): Promise<SnapshotResponse[]> {
    const stream = api.stream(PATH, empty);
    await until(() => stream.ended !== undefined);
    assert.equal(stream.ended, "ok");
    return messagesOf(stream);
  }

  const contentOf = (messages: readonly SnapshotResponse[]): Buffer =>
    Buffer.concat(messages.map(({ blob }) => blob));

  it("passes etcdctl's integrity check: the size modulo 512 is 32 and the data ends with its SHA-256", async () => {
    for (const count of [0, 1, 2, 3, 50, 400]) {
      fill(count, 7 * count);
      const content = contentOf(await read());
      assert.equal(content.length % 512, 32);
      const digest = createHash("sha256").update(content.subarray(0, -32)).digest();
      assert.deepEqual(content.subarray(-32), digest);
    }
  });

  it("sends blobs of at most backupMessageBytes and the digest in its own last message, as etcd does", async () => {
    fill(40, 20_000);
    const messages = await read();
    assert.ok(messages.length > 20);
    for (const { blob, version } of messages) {
      assert.ok(blob.length <= limits.backupMessageBytes);
      assert.equal(version, "3.7.0");
    }
    assert.ok(messages.slice(0, -2).every(({ blob }) => blob.length === limits.backupMessageBytes));
    assert.equal(messages.at(-1)?.blob.length, 32);
  });

  it("catches up before it reads its data if the client requires a leader, and reports the revision first", async () => {
    stub(node.reads, { waitForReadIndex: () => settleIo().then(() => fill(3, 1)) });
    const stream = api.stream(PATH, empty, true, { hasleader: "true" });
    await until(() => stream.ended !== undefined);
    const [first, ...rest] = messagesOf(stream);
    const { revision, keys } = await inspectBackup(fileOf(contentOf(messagesOf(stream))));
    assert.deepEqual([keys, first?.header?.revision], [3, revision]);
    assert.ok(rest.every(({ header }) => header === undefined));
  });

  it("sends a backup without a quorum only if the client does not require a leader", async () => {
    failReads(node, new RequestError("leaderChanged"));
    const stream = api.stream(PATH, empty, true, { hasleader: "true" });
    await until(() => stream.ended !== undefined);
    assert.deepEqual([(stream.ended as Error).message, stream.sent], [errorTable.noLeader.text, []]);
    await read();
  });

  function raiseCorrupt(memberId: bigint): void {
    node.state.alarms.apply({ action: alarmAction.activate, memberId, alarm: alarmType.corrupt });
  }

  it("sends no backup if the CORRUPT alarm names this member or no member", async () => {
    for (const memberId of [node.memberId, 0n]) {
      node.state.alarms.restore([]);
      raiseCorrupt(node.memberId + 1n);
      await read();
      raiseCorrupt(memberId);
      const stream = api.stream(PATH, empty);
      await until(() => stream.ended !== undefined);
      assert.deepEqual([(stream.ended as Error).message, stream.sent], [corruptSourceText, []]);
    }
  });

  it("aborts a backup if the CORRUPT alarm names this member during the download", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    raiseCorrupt(node.memberId);
    stream.take();
    await until(() => stream.ended !== undefined);
    assert.deepEqual([(stream.ended as Error).message, openViews], [corruptSourceText, 0]);
  });

  it("reports the exact number of remaining bytes in every message", async () => {
    fill(300, 5_000);
    const messages = await read();
    let left = contentOf(messages).length;
    for (const { remainingBytes, blob } of messages) {
      left -= blob.length;
      assert.equal(remainingBytes, left);
    }
  });

  it("sends the data as of the start of the call, despite concurrent writes and compaction", async () => {
    fill(200, 2_000);
    const revision = node.kv.currentRevision;
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages > 0);
    fill(200, 10);
    node.kv.compact(node.kv.currentRevision);
    await settleIo();
    stream.take();
    await until(() => stream.ended !== undefined);
    const report = await inspectBackup(fileOf(contentOf(messagesOf(stream))));
    assert.deepEqual([report.revision, report.records, report.keys], [revision, 200, 200]);
    assert.deepEqual([report.clusterId, report.memberId], [node.clusterId, node.memberId]);
    assert.deepEqual([report.index, report.term], [node.appliedIndex, node.term]);
    assert.deepEqual(report.note, {
      storageVersion: "3.7.0",
      productVersion: report.note?.productVersion,
      takenAtMs: clock.wallMs(),
      memberName: node.name,
    });
  });

  it("applies backpressure to a slow client, with at most two full messages queued", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    await settleIo();
    assert.ok(stream.queuedBytes < 3 * limits.backupMessageBytes, `${stream.queuedBytes} bytes are queued`);
    assert.equal(openViews, 1);
    stream.take();
    await until(() => stream.ended === "ok");
    assert.equal(openViews, 0);
  });

  it("buffers the backup in a temporary file if the client is still downloading after backupHoldMsMax", async () => {
    const directory = mkdtempSync(join(tmpdir(), "backup-"));
    writeFileSync(join(directory, "left.tmp"), "left by a killed process");
    const freed: number[] = [Number.POSITIVE_INFINITY];
    const freeBytes = async (): Promise<number> => freed.shift() ?? 0;
    const space = new SpillFiles(new NodeFs(), directory, freeBytes, silentLogger);
    const slowClock = new TestClock();
    const slowApi = new FakeApi(node, { clock: slowClock, spillFiles: space });
    fill(100, 40_000);
    const revision = node.kv.currentRevision;
    const slow = slowApi.stream(PATH, empty, false);
    await until(() => slow.queuedMessages >= 2);
    assert.equal(openViews, 1);
    await slowClock.advanceUntil(until(() => openViews === 0));
    assert.ok(slow.queuedBytes < 3 * limits.backupMessageBytes);
    assert.deepEqual(readdirSync(directory), []);
    // The disk has no space for a second file, so this backup holds the state until the client has read it.
    const second = slowApi.stream(PATH, empty, false);
    await until(() => second.queuedMessages >= 2);
    await slowClock.advanceInSteps(1.5 * limits.backupHoldMsMax);
    assert.equal(openViews, 1);
    for (const stream of [slow, second]) {
      stream.take();
      await until(() => stream.ended !== undefined);
      const report = await inspectBackup(fileOf(contentOf(messagesOf(stream))));
      assert.deepEqual([report.revision, report.records], [revision, 100]);
    }
    assert.equal(openViews, 0);
    rmSync(directory, { recursive: true });
  });

  it("ends the stream without waiting until the kernel has freed the temporary file", async () => {
    const directory = mkdtempSync(join(tmpdir(), "backup-"));
    const spillFiles = new SpillFiles(
      new NodeFs(),
      directory,
      async () => Number.POSITIVE_INFINITY,
      silentLogger,
    );
    const file = (await spillFiles.open(0))!;
    let closes = 0;
    stub(spillFiles, { open: async () => ({ ...file, close: () => new Promise<void>(() => closes++) }) });
    const slowClock = new TestClock();
    fill(100, 40_000);
    const stream = new FakeApi(node, { clock: slowClock, spillFiles }).stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    await slowClock.advanceUntil(until(() => openViews === 0));
    stream.take();
    await until(() => closes === 1);
    await settleIo();
    assert.equal(stream.ended, "ok");
    await file.close();
    rmSync(directory, { recursive: true });
  });

  it("buffers a backup on disk only if there is room for twice its size plus backupFreeBytesMin", async () => {
    const directory = mkdtempSync(join(tmpdir(), "backup-"));
    let free = limits.backupFreeBytesMin + 300;
    const space = new SpillFiles(new NodeFs(), directory, async () => free, silentLogger);
    const first = await space.open(100);
    assert.ok(first !== undefined);
    assert.equal(await space.open(101), undefined);
    await first.close();
    free--;
    const second = await space.open(149);
    assert.ok(second !== undefined);
    await second.close();
    assert.equal(await space.open(150), undefined);
    rmSync(directory, { recursive: true });
  });

  it("closes its snapshot of the store when the call is cancelled", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    stream.context.cancel();
    await until(() => stream.ended !== undefined);
    assert.equal(openViews, 0);
  });

  it("aborts the backup if the client reads nothing for backupStallMsMax", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(limits.backupStallMsMax - 1);
    await settleIo();
    assert.ok(!stream.ended);
    clock.advance(1);
    await until(() => stream.ended !== undefined);
    const end: unknown = stream.ended;
    assert.ok(end instanceof StatusError);
    assert.match(end.message, /waiting 60 s for the client to read/);
    assert.equal(openViews, 0);
  });

  it("rejects a new backup while the maximum number (backupsMax) are in progress", async () => {
    fill(100, 20_000);
    const streams = Array.from({ length: limits.backupsMax }, () => api.stream(PATH, empty, false));
    const further = api.stream(PATH, empty);
    await until(() => further.ended !== undefined);
    assert.ok(further.ended instanceof StatusError);
    assert.match(further.ended.message, /8 snapshots are already in progress/);
    streams[3]!.context.cancel();
    await until(() => openViews === limits.backupsMax - 1);
    await read();
    for (const stream of streams) stream.context.cancel();
    await until(() => openViews === 0);
  });

  it("works on a learner and without a leader", async () => {
    stub(node, { isLearner: true });
    stub(node, { leaderId: 0n });
    fill(3, 3);
    const report = await inspectBackup(fileOf(contentOf(await read())));
    assert.equal(report.keys, 3);
  });

  it("fails if a Raft snapshot replaces the state during the backup", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    const restore = node.kv.restore({ currentRevision: 5, compactRevision: -1, finishedCompactRevision: -1 });
    await restore.prepare();
    restore.finish();
    stream.take();
    await until(() => stream.ended !== undefined);
    assert.match(String(stream.ended), /leader changed/);
    assert.equal(openViews, 0);
  });
});
