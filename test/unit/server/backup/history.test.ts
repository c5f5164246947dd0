/** Tests the history in the appendix of a backup, by writing a state and reading it back. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { decodeAuthRecords } from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8, toBytes } from "../../../../src/lib/bytes.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import { BackupReader, inspectBackup, readToEnd } from "../../../../src/server/backup/reader.ts";
import { MAGIC } from "../../../../src/server/backup-format/appendix/layout.ts";
import {
  authorKind,
  clusterVersionBackupHistory,
  clusterVersionKnown,
  type StateMachine,
} from "../../../../src/server/state/index.ts";
import type { VersionedRecord } from "../../../../src/server/storage/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";
import { putRequest } from "../api/requests.ts";
import { backupOf, fileOf, joined } from "./backup-fixture.ts";

const SEED = 1;

/** Returns a state with busy keys, unchanged puts, deletions, operations and a compaction in the middle. */
function stampedState(count: number, version = clusterVersionBackupHistory): StateMachine {
  const prng = createPrng(SEED);
  const state = createState();
  state.apply({ kind: "clusterVersion", version });
  for (let i = 0; i < count; i++) {
    if (i % 7 === 0) state.apply({ kind: "commitTime", timeMs: 1_700_000_000_000 + i * 1_000 });
    const key = fromUtf8(i % 3 === 0 ? `once/${i}` : `busy/${prng.below(3)}`);
    const stamped = {
      authorKind: authorKind.address,
      author: fromUtf8(`10.0.0.${i % 3} é`),
      note: fromUtf8(i % 3 === 0 ? `note ${i}` : ""),
    };
    const origin =
      i % 50 === 0
        ? undefined
        : { ...stamped, ...(i % 9 === 0 && { operation: fromUtf8(`${i}-operation:${i - 1}`) }) };
    const command =
      prng.below(20) === 0
        ? ({ kind: "deleteRange", request: { key, rangeEnd: EMPTY, prevKv: false } } as const)
        : ({ kind: "put", request: putRequest(key, `${prng.below(3)}`) } as const);
    state.apply(command, true, true, undefined, origin);
  }
  state.compact(state.store.currentRevision >> 1);
  return state;
}

async function recordsIn(backup: Buffer): Promise<VersionedRecord[]> {
  const records: VersionedRecord[] = [];
  await inspectBackup(fileOf(backup), (record) => records.push(record));
  return records;
}

const withDigest = (database: Buffer): Buffer =>
  Buffer.concat([database, createHash("sha256").update(database).digest()]);

describe(`The history in a backup (seed ${SEED})`, () => {
  it("has the stamp and the streak of every version, including current ones from before the compaction", async () => {
    const state = stampedState(6_000);
    const view = state.openView();
    const expected = (await Array.fromAsync(view.pages)).flat();
    view.close();
    assert.ok(expected.some(({ lastChange }) => lastChange !== undefined));
    assert.ok(expected.some(({ stamp, modRevision }) => stamp && modRevision < state.store.compactRevision));
    const plain = (records: readonly VersionedRecord[]) =>
      records.map(({ lastChange, ...rest }) => ({ ...rest, lastChange }));
    assert.deepEqual(plain(await recordsIn(await backupOf(state))), plain(expected));
  });

  it("has the grant revisions, the commit times and the erasures, but not the key that signs tokens", async () => {
    const state = stampedState(100);
    for (const change of [
      authChange("userAdd", { name: "root", hasNoPassword: true }),
      authChange("userGrantRole", { name: "root", role: "root" }),
    ])
      state.apply({ kind: "auth", change });
    state.erase({ revision: 10 });
    state.erase({ revision: 60, pattern: fromUtf8("busy/*") });
    state.apply({ kind: "auth", change: authChange("enable", { tokenKey: fromUtf8("signing key") }) });
    const { meta } = await BackupReader.open(fileOf(await backupOf(state)));
    const { users, tokenKey } = decodeAuthRecords(toBytes(meta.auth));
    assert.deepEqual([users[0]!.grantRevisions, tokenKey], [[state.store.currentRevision], EMPTY]);
    assert.deepEqual(toBytes(meta.commitTimes!), state.commitTimes.encode());
    assert.deepEqual(
      [meta.forgottenRevision, meta.keyErasures],
      [10, [{ pattern: "busy/*", revision: 60, count: 0 }]],
    );
  });

  it("passes on the change files and the excluded prefixes", async () => {
    const files = [[Buffer.alloc(3_000_000, 1), Buffer.from("end")], [Buffer.from("second")]];
    const reader = await BackupReader.open(
      fileOf(await backupOf(stampedState(10), undefined, { files, excluded: [fromUtf8("a/")] })),
    );
    const found: Buffer[] = [];
    await readToEnd(reader.chunks(undefined, async (blocks) => void found.push(await joined(blocks))));
    assert.ok(found.length === 2 && found.every((file, at) => file.equals(Buffer.concat(files[at]!))));
    assert.deepEqual(reader.history?.excluded, ["a/"]);
  });

  it("is left out, in the format of the last release, until the cluster version allows it", async () => {
    const earlier = await backupOf(stampedState(100, clusterVersionBackupHistory - 1));
    assert.ok(earlier.includes('{"format":1,') && !earlier.includes(MAGIC));
    assert.equal((await BackupReader.open(fileOf(earlier))).history, undefined);
    assert.ok((await backupOf(stampedState(100))).includes('{"format":2,'));
  });

  it("is restored at the newest cluster version, although the backup names etcd 3.6", async () => {
    const backup = await backupOf(stampedState(100, clusterVersionKnown));
    assert.ok(backup.includes('{"format":3,') && backup.includes("clusterVersion3.6.0"));
    const { meta, history } = await BackupReader.open(fileOf(backup));
    assert.deepEqual([meta.clusterVersion, history?.excluded], [clusterVersionKnown, []]);
  });

  it("is absent, and no error, if etcd has saved only the database again", async () => {
    const backup = await backupOf(stampedState(100));
    const records = await recordsIn(withDigest(backup.subarray(0, backup.lastIndexOf(MAGIC))));
    assert.ok(records.length > 0 && records.every(({ stamp }) => stamp === undefined));
  });

  it("makes the backup corrupt if it is cut off or malformed, although the SHA-256 matches", async () => {
    const backup = await backupOf(stampedState(100), undefined, { files: [[Buffer.alloc(10_000, 1)]] });
    const start = backup.lastIndexOf(MAGIC);
    const changed = (at: number): Buffer => Buffer.from(backup.subarray(0, -32)).fill(0x7f, at, at + 1);
    const offsets = [0, 1, 7].map((offset) => start + MAGIC.length + offset);
    for (const database of [backup.subarray(0, start + 4_096), ...offsets.map(changed)])
      await assert.rejects(
        recordsIn(withDigest(database)),
        /the snapshot is corrupt: .*history is malformed/,
      );
  });
});
