import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { StorageFailure } from "../../../../src/lib/errors.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { BackupReader, inspectBackup } from "../../../../src/server/backup/reader.ts";
import { encodeBackup } from "../../../../src/server/backup-format/etcd/index.ts";
import { encodeStateChunk } from "../../../../src/server/state/index.ts";
import { encodeSnapshot, type VersionedRecord } from "../../../../src/server/storage/index.ts";
import { crc32c } from "../../../../src/server/util/crc32c.ts";
import { backupOf, busyState, fileOf, header, joined, liveKeys, note } from "./backup-fixture.ts";

const isFull = process.env["METASTORE_FULL"] === "1";

async function assertRejected(bytes: Uint8Array, pattern: RegExp): Promise<void> {
  await assert.rejects(inspectBackup(fileOf(bytes)), (error) => {
    assert.ok(error instanceof StorageFailure, String(error));
    assert.match(error.message, pattern);
    assert.match(error.hint, /another backup|newer MetaStore/);
    return true;
  });
}

function record(key: string, modRevision: number, changed: Partial<VersionedRecord> = {}): VersionedRecord {
  return {
    key: fromUtf8(key),
    modRevision,
    sub: 0,
    createRevision: modRevision,
    version: 1,
    value: fromUtf8("v"),
    lease: 0n,
    tombstone: false,
    ...changed,
  };
}

/** Returns a backup with a valid SHA-256 that contains exactly these records. */
async function backupWith(...records: VersionedRecord[]): Promise<Buffer> {
  const view = busyState(1, 50).openView();
  const state = { ...view, pages: [records] };
  return await joined(encodeBackup({ header, state, note }, async () => {}).pieces).finally(view.close);
}

const recordChunk = (...records: VersionedRecord[]): Buffer =>
  encodeStateChunk({ meta: undefined, leases: [], records });

describe("BackupReader", function () {
  this.timeout(isFull ? 3_600_000 : 20_000);

  it("reports a backup's contents and origin", async () => {
    const state = busyState(1);
    await state.store.compactionFinished();
    const bytes = await backupOf(state);
    const report = await inspectBackup(fileOf(bytes));
    assert.equal(report.revision, state.store.currentRevision);
    assert.equal(report.compactRevision, state.store.compactRevision);
    assert.equal(report.keys, liveKeys(state));
    assert.equal(report.records, state.store.stats().records);
    assert.equal(report.leases, state.lessor.size);
    assert.equal(report.sizeBytes, bytes.length);
    assert.deepEqual(report.sha256, bytes.subarray(-32));
    assert.deepEqual([report.clusterId, report.memberId], [header.clusterId, header.memberId]);
    assert.deepEqual([report.index, report.term], [77, 5]);
    assert.deepEqual(
      report.members.map(({ id }) => id),
      [header.memberId],
    );
    assert.deepEqual(report.note, { ...note, storageVersion: "3.7.0" });
  });

  it("rejects a member's internal snapshot file", async () => {
    const snapshot = busyState(1).openSnapshot();
    const bytes = await joined(encodeSnapshot(header, snapshot.chunks)).finally(snapshot.close);
    await assertRejected(bytes, /does not start with the header of an etcd database/);
  });

  it("counts the live keys correctly during and after a compaction", async () => {
    for (let seed = 1; seed <= 25; seed++) {
      const state = busyState(seed, 40 * seed);
      // Immediately after compact(), none or only some of the old records have been removed.
      state.store.compact(
        Math.max(state.store.compactRevision + 1, state.store.currentRevision - (seed % 7)),
      );
      const early = await inspectBackup(fileOf(await backupOf(state)));
      assert.equal(early.keys, liveKeys(state), `seed ${seed}, during compaction`);
      await state.store.compactionFinished();
      const late = await inspectBackup(fileOf(await backupOf(state)));
      assert.equal(late.keys, liveKeys(state), `seed ${seed}, after compaction`);
    }
  });

  it("computes the same hash for backups of the same state from different members", async () => {
    const state = busyState(2);
    await state.store.compactionFinished();
    const one = await inspectBackup(fileOf(await backupOf(state)));
    const other = await inspectBackup(fileOf(await backupOf(state, { ...header, memberId: 0x52n })));
    assert.equal(one.hash, other.hash);
    assert.notDeepEqual(one.sha256, other.sha256);
    const changed = await inspectBackup(fileOf(await backupOf(busyState(3))));
    assert.notEqual(one.hash, changed.hash);
  });

  it("returns a backup's key-value data in encoded chunks, and reports the CRC-32C of that data as the backup's hash", async () => {
    const records = [record("a", 2), record("b", 3)];
    const file = fileOf(await backupWith(...records));
    const found: Buffer[] = [];
    for await (const chunk of (await BackupReader.open(file)).chunks()) found.push(Buffer.from(chunk));
    assert.deepEqual(found.at(-1), recordChunk(...records));
    assert.equal((await inspectBackup(file)).hash, crc32c(recordChunk(...records)));
  });

  it("rejects a backup with any single bit flipped, naming the file", async () => {
    const bytes = await backupOf(busyState(4, 120));
    const prng = createPrng(4);
    const step = isFull ? 1 : 509;
    let flips = 0;
    for (let at = 0; at < bytes.length * 8; at += step) {
      const bit = isFull ? at : Math.min(bytes.length * 8 - 1, at + prng.below(step));
      const corrupt = Buffer.from(bytes);
      corrupt[bit >> 3] = corrupt[bit >> 3]! ^ (1 << (bit & 7));
      await assertRejected(corrupt, /b\.snap/);
      flips++;
    }
    assert.ok(flips > 400, `${flips} flips`);
    const middle = Buffer.from(bytes);
    middle[bytes.length >> 1] = middle[bytes.length >> 1]! ^ 1;
    await assertRejected(
      middle,
      /^the snapshot is corrupt: b\.snap: the file's SHA-256 does not match its contents$/,
    );
  });

  it("throws no error other than StorageFailure if a backup is randomly corrupted and its SHA-256 is recomputed to match", async () => {
    const whole = await backupOf(busyState(4, 200));
    const pages = whole.length / 4_096 - 2;
    const prng = createPrng(8);
    let rejections = 0;
    for (let time = 0; time < (isFull ? 50_000 : 600); time++) {
      const bytes = Buffer.from(whole);
      for (let left = 1 + prng.below(3); left > 0; left--) {
        const at = 4_096 * (2 + prng.below(pages)) + prng.below(prng.below(2) === 0 ? 4_096 : 100);
        bytes[at] = prng.below(256);
      }
      createHash("sha256")
        .update(bytes.subarray(0, -32))
        .digest()
        .copy(bytes, bytes.length - 32);
      const outcome: unknown = await inspectBackup(fileOf(bytes)).catch((error: unknown) => error);
      if (!(outcome instanceof Error)) continue;
      assert.ok(outcome instanceof StorageFailure, `${time}: ${outcome.stack}`);
      rejections++;
    }
    assert.ok(rejections > 50, `only ${rejections} files were rejected`);
  });

  it("rejects a truncated backup and one with trailing bytes", async () => {
    const bytes = await backupOf(busyState(5, 60));
    for (let length = 0; length < bytes.length; length += isFull ? 1 : 41) {
      await assertRejected(
        bytes.subarray(0, length),
        /no SHA-256 at its end|SHA-256 does not match|header of an etcd database/,
      );
    }
    await assertRejected(Buffer.concat([bytes, Buffer.alloc(1)]), /no SHA-256 at its end/);
  });

  it("rejects a file that is not a backup, and a database without a SHA-256", async () => {
    await assertRejected(
      Buffer.from("plain text that is not an etcd database"),
      /header of an etcd database/,
    );
    const database = (await backupOf(busyState(1, 20))).subarray(0, -32);
    await assertRejected(database, /no SHA-256 at its end/);
  });

  it("rejects two records with the same revision", async () => {
    const bytes = await backupWith(record("a", 3), record("a", 3, { tombstone: true }));
    await assertRejected(
      bytes,
      /revision 3 \(sub-revision 0\) is out of order: it follows revision 3 \(sub-revision 0\)/,
    );
  });
});
