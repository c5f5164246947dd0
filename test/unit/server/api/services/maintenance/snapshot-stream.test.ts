import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { decodeSnapshotResponse, type SnapshotResponse } from "../../../../../../src/codec/index.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { StatusError } from "../../../../../../src/lib/errors.ts";
import { NodeFs } from "../../../../../../src/lib/fs/fs.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { SpillFiles } from "../../../../../../src/server/api/index.ts";
import { inspectBackup } from "../../../../../../src/server/backup/reader.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { fileOf } from "../../../backup/backup-fixture.ts";
import { FakeApi, type FakeStream, until } from "../../fake-call.ts";
import { FakeNode } from "../../fake-node.ts";
import { putRequest } from "../../requests.ts";

const PATH = "/etcdserverpb.Maintenance/Snapshot";
const empty = Buffer.alloc(0);

describe("Maintenance.Snapshot", () => {
  let node: FakeNode;
  let clock: SimClock;
  let api: FakeApi;

  beforeEach(() => {
    node = new FakeNode();
    clock = new SimClock();
    // Time stands still, turns of the loop do not.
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

  it("is what etcdctl takes for whole: its size modulo 512 is 32, and it ends with the SHA-256 of all before", async () => {
    for (const count of [0, 1, 2, 3, 50, 400]) {
      fill(count, 7 * count);
      const content = contentOf(await read());
      assert.equal(content.length % 512, 32);
      const digest = createHash("sha256").update(content.subarray(0, -32)).digest();
      assert.deepEqual(content.subarray(-32), digest);
    }
  });

  it("comes in messages of backupMessageBytes at most, the digest alone in the last, as from etcd", async () => {
    fill(40, 20_000);
    const messages = await read();
    assert.ok(messages.length > 20);
    for (const { blob, header, version } of messages) {
      assert.ok(blob.length <= limits.backupMessageBytes);
      assert.equal(header, undefined);
      assert.equal(version, "3.7.0");
    }
    assert.ok(messages.slice(0, -2).every(({ blob }) => blob.length === limits.backupMessageBytes));
    assert.equal(messages.at(-1)?.blob.length, 32);
  });

  it("says how much is left, to the byte, from the first message on", async () => {
    fill(300, 5_000);
    const messages = await read();
    let left = contentOf(messages).length;
    for (const { remainingBytes, blob } of messages) {
      left -= blob.length;
      assert.equal(remainingBytes, left);
    }
  });

  it("holds the state at the moment of the call, whatever is written and compacted while it is read", async () => {
    fill(200, 2_000);
    const revision = node.kv.currentRevision;
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages > 0);
    fill(200, 10);
    node.kv.compact(node.kv.currentRevision);
    await new Promise((resolve) => setTimeout(resolve, 20));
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
      memberName: "fake",
    });
  });

  it("waits for a peer that is slow, with two messages on the way", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    await new Promise((resolve) => setTimeout(resolve, 20));
    assert.ok(stream.queuedBytes < 3 * limits.backupMessageBytes, `${stream.queuedBytes} bytes wait`);
    assert.equal(node.openSnapshots, 1);
    stream.take();
    await until(() => stream.ended === "ok");
    assert.equal(node.openSnapshots, 0);
  });

  it("keeps the state backupHoldMsMax for a slow peer, and has the rest in a file without a name", async () => {
    const directory = mkdtempSync(join(tmpdir(), "backup-"));
    writeFileSync(join(directory, "left.tmp"), "by a run that was killed");
    const freed: number[] = [Number.POSITIVE_INFINITY];
    const freeBytes = async (): Promise<number> => freed.shift() ?? 0;
    const space = new SpillFiles(new NodeFs(), directory, freeBytes, silentLogger);
    const slowApi = new FakeApi(node, { clock: new SystemClock(), spillFiles: space });
    fill(100, 40_000);
    const revision = node.kv.currentRevision;
    const slow = slowApi.stream(PATH, empty, false);
    await until(() => slow.queuedMessages >= 2);
    assert.equal(node.openSnapshots, 1);
    await until(() => node.openSnapshots === 0);
    assert.ok(slow.queuedBytes < 3 * limits.backupMessageBytes);
    assert.deepEqual(readdirSync(directory), []);
    // There is no room for another: it holds the state as long as it takes.
    const second = slowApi.stream(PATH, empty, false);
    await new Promise((resolve) => setTimeout(resolve, 1.5 * limits.backupHoldMsMax));
    assert.equal(node.openSnapshots, 1);
    for (const stream of [slow, second]) {
      stream.take();
      await until(() => stream.ended !== undefined);
      const report = await inspectBackup(fileOf(contentOf(messagesOf(stream))));
      assert.deepEqual([report.revision, report.records], [revision, 100]);
    }
    assert.equal(node.openSnapshots, 0);
    rmSync(directory, { recursive: true });
  });

  it("needs backupFreeBytesMin, and as much again as it takes, on the disk for a file", async () => {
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

  it("lets go of the state when the call is cancelled", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    stream.context.cancel();
    await until(() => stream.ended !== undefined);
    assert.equal(node.openSnapshots, 0);
  });

  it("is given up when its peer takes nothing for backupStallMsMax, since it keeps space from being freed", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(limits.backupStallMsMax - 1);
    await new Promise((resolve) => setTimeout(resolve, 5));
    assert.ok(!stream.ended);
    clock.advance(1);
    await until(() => stream.ended !== undefined);
    const end: unknown = stream.ended;
    assert.ok(end instanceof StatusError);
    assert.match(end.message, /not read for 60 s/);
    assert.equal(node.openSnapshots, 0);
  });

  it("is refused beyond backupsMax at a time, and given again when one has ended", async () => {
    fill(100, 20_000);
    const streams = Array.from({ length: limits.backupsMax }, () => api.stream(PATH, empty, false));
    const further = api.stream(PATH, empty);
    await until(() => further.ended !== undefined);
    assert.ok(further.ended instanceof StatusError);
    assert.match(further.ended.message, /8 snapshots are being sent already/);
    streams[3]!.context.cancel();
    await until(() => node.openSnapshots === limits.backupsMax - 1);
    await read();
    for (const stream of streams) stream.context.cancel();
    await until(() => node.openSnapshots === 0);
  });

  it("is given by a learner, and by a member without a leader: it may be all that is left", async () => {
    node.isLearner = true;
    node.leaderId = 0n;
    fill(3, 3);
    const report = await inspectBackup(fileOf(contentOf(await read())));
    assert.equal(report.keys, 3);
  });

  it("ends with the error of a state that is replaced while it is read", async () => {
    fill(100, 20_000);
    const stream = api.stream(PATH, empty, false);
    await until(() => stream.queuedMessages >= 2);
    const restore = node.kv.restore({ currentRevision: 5, compactRevision: -1, finishedCompactRevision: -1 });
    await restore.prepare();
    restore.finish();
    stream.take();
    await until(() => stream.ended !== undefined);
    assert.match(String(stream.ended), /leader changed/);
    assert.equal(node.openSnapshots, 0);
  });
});
