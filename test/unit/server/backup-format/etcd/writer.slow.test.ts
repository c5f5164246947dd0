import assert from "node:assert/strict";
import { alarmAction, alarmType, decodeAuthRecords } from "../../../../../src/codec/index.ts";
import { EMPTY, fromUtf8, toBytes } from "../../../../../src/lib/bytes.ts";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { authChange } from "../../../../../src/server/auth/index.ts";
import { BoltReader } from "../../../../../src/server/backup-format/bolt/index.ts";
import { authBuckets, authRecordsOf } from "../../../../../src/server/backup-format/etcd/auth.ts";
import { clusterVersionKnown, type StateMachine } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { putRequest } from "../../api/requests.ts";
import { backupOf, busyState } from "../../backup/backup-fixture.ts";
import { pairsIn, sourceOf } from "../bolt/bolt-fixture.ts";

async function bucketsOf(state: StateMachine): Promise<(name: string) => Promise<[string, string][]>> {
  const bytes = await backupOf(state);
  const reader = await BoltReader.open(sourceOf(bytes), bytes.length - 32, 1 << 20);
  return (name) => pairsIn(reader, name);
}

const number = (value: number): string => Buffer.from([0, 0, 0, 0, 0, 0, 0, value]).toString("latin1");

describe("encodeBackup", () => {
  it("encodes records, metadata, the cluster version and alarms as etcd 3.6 does", async () => {
    const state = createState();
    state.apply({ kind: "clusterVersion", version: clusterVersionKnown });
    state.store.put(putRequest("a", "1"));
    state.store.put(putRequest("b", "2"));
    state.apply({
      kind: "alarm",
      request: { action: alarmAction.activate, memberId: 0x51n, alarm: alarmType.noSpace },
    });
    state.store.compact(2);
    await state.store.compactionFinished();
    const bucket = await bucketsOf(state);
    assert.deepEqual(await bucket("key"), [
      [`${number(2)}_${number(0)}`, "\n\x01a\x10\x02\x18\x02 \x01*\x011"],
      [`${number(3)}_${number(0)}`, "\n\x01b\x10\x03\x18\x03 \x01*\x012"],
    ]);
    const meta = new Map(await bucket("meta"));
    assert.equal(meta.get("consistent_index"), number(77));
    assert.equal(meta.get("term"), number(5));
    assert.equal(meta.get("scheduledCompactRev"), `${number(2)}_${number(0)}`);
    assert.equal(meta.get("finishedCompactRev"), `${number(2)}_${number(0)}`);
    assert.equal(meta.get("storageVersion"), "3.6.0");
    assert.deepEqual(await bucket("cluster"), [["clusterVersion", "3.6.0"]]);
    assert.deepEqual(await bucket("alarm"), [["\x08Q\x10\x01", ""]]);
    assert.deepEqual(await bucket("auth"), []);
  });

  it("writes users and roles as etcd 3.7.4 does, and reads them back", async () => {
    const state = createState();
    const permission = { permType: 2, key: fromUtf8("a"), rangeEnd: fromUtf8("b") };
    for (const change of [
      authChange("userAdd", { name: "root", passwordHash: "$2a$" }),
      authChange("userGrantRole", { name: "root", role: "root" }),
      authChange("roleAdd", { role: "r" }),
      authChange("roleGrantPermission", { role: "r", permission }),
      authChange("userAdd", { name: "alice", hasNoPassword: true }),
      authChange("enable", { tokenKey: fromUtf8("key") }),
    ])
      state.apply({ kind: "auth", change });
    const bucket = await bucketsOf(state);
    assert.deepEqual(await bucket("authUsers"), [
      ["alice", '\n\x05alice"\x02\x08\x01'],
      ["root", '\n\x04root\x12\x04$2a$\x1a\x04root"\0'],
    ]);
    assert.deepEqual(await bucket("auth"), [
      ["authEnabled", "\x01"],
      ["authRevision", number(6)],
    ]);
    assert.deepEqual(await bucket("authRoles"), [["r", "\n\x01r\x12\x08\x08\x02\x12\x01a\x1a\x01b"]]);
    // etcd's format has no place for the changes to users and roles.
    const { history: _, ...before } = decodeAuthRecords(toBytes(state.authorizer.users.encoded()));
    const after = decodeAuthRecords(toBytes(authRecordsOf(authBuckets(state.authorizer.users.encoded()))));
    assert.deepEqual(after, {
      ...before,
      tokenKey: EMPTY,
      users: before.users.map((user) => ({ ...user, since: 6 })),
    });
    assert.equal(authRecordsOf(authBuckets(EMPTY)), EMPTY);
  });

  it("sorts leases by unsigned id across several batches", async () => {
    const state = createState();
    const prng = createPrng(3);
    const ids = Array.from({ length: 5_000 }, (_, i) =>
      BigInt(i % 50 === 0 ? -1 - i : 1 + i * (1 + prng.below(9))),
    );
    for (const id of new Set(ids)) state.lessor.grant(id, 60, 1_000);
    const bucket = await bucketsOf(state);
    const keys = (await bucket("lease")).map(([key]) => key);
    assert.equal(keys.length, new Set(ids).size);
    assert.deepEqual(keys, keys.toSorted());
  });

  it("never writes more bytes than the backup size that it reports in advance, even during a compaction", async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const state = busyState(seed, 30 * seed);
      await backupOf(state);
      state.store.compact(Math.max(state.store.compactRevision + 1, state.store.currentRevision - 3));
      await backupOf(state);
    }
    for (const bytes of [1, 127, 128, 16_384, 400_000]) {
      const state = createState();
      for (let i = 0; i < 30; i++)
        state.store.put(putRequest("k".repeat(Math.min(bytes, 1_000)), "v".repeat(bytes)));
      await backupOf(state);
    }
  });
});
