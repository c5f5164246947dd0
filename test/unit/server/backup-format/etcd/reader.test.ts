import assert from "node:assert/strict";
import { encodeKeyValue } from "../../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../../src/lib/bytes.ts";
import {
  type BoltEntry,
  bytesEntry,
  encodeBolt,
} from "../../../../../src/server/backup-format/bolt/index.ts";
import { EtcdReader } from "../../../../../src/server/backup-format/etcd/index.ts";
import { encodeRevision, encodeUint64 } from "../../../../../src/server/backup-format/etcd/schema.ts";
import {
  BACKUP_FORMAT,
  encodeLease,
  encodeOrigin,
} from "../../../../../src/server/backup-format/etcd/values.ts";
import { clusterVersionBaseline, clusterVersionKnown } from "../../../../../src/server/state/index.ts";
import { joined } from "../../backup/backup-fixture.ts";
import { sourceOf } from "../bolt/bolt-fixture.ts";

type Buckets = Record<string, readonly (readonly [key: string | Buffer, value: string | Buffer])[]>;

async function open(buckets: Buckets): Promise<EtcdReader> {
  const toEntry = ([key, value]: readonly [string | Buffer, string | Buffer]): BoltEntry =>
    bytesEntry(Buffer.from(key as string), Buffer.from(value as string));
  const files = Object.entries(buckets).map(([name, pairs]) => ({
    name,
    sizeMax: { entries: pairs.length, bytes: 10_000, keyBytes: 100 },
    pages: [pairs.map(toEntry)],
  }));
  const bytes = await joined(encodeBolt(files).pieces);
  return await EtcdReader.open(sourceOf(bytes), bytes.length, 1 << 20);
}

const record = (revision: number, changed = {}) =>
  [
    encodeRevision(revision),
    encodeKeyValue({
      key: fromUtf8("k"),
      value: EMPTY,
      lease: 0n,
      version: 1,
      createRevision: revision,
      modRevision: revision,
      ...changed,
    }),
  ] as const;

async function recordsOf(reader: EtcdReader): Promise<number[]> {
  const found: number[] = [];
  for await (const page of reader.records()) found.push(...page.map(({ modRevision }) => modRevision));
  return found;
}

describe("The reader of etcd database files", () => {
  it("reads an empty database", async () => {
    const { metadata } = await open({});
    assert.deepEqual([metadata.meta.currentRevision, metadata.meta.compactRevision], [1, -1]);
    assert.deepEqual([metadata.header.metadata.index, metadata.header.metadata.term], [1, 1]);
    assert.deepEqual(
      [metadata.storageVersion, metadata.header.clusterId, metadata.origin],
      ["", 0n, undefined],
    );
  });

  it("treats the placeholder entry written by etcdutl's --bump-revision as the current revision, not as a key", async () => {
    const reader = await open({
      key: [record(5), [encodeRevision(1_005), ""]],
      meta: [["scheduledCompactRev", encodeRevision(1_005)]],
    });
    assert.deepEqual(await recordsOf(reader), [5]);
    const { currentRevision, compactRevision, finishedCompactRevision } = reader.metadata.meta;
    assert.deepEqual([currentRevision, compactRevision, finishedCompactRevision], [1_005, 1_005, -1]);
  });

  it("ignores the source member recorded in a backup if the backup's index or revision has changed since it was taken", async () => {
    const origin = {
      clusterId: 0xc1n,
      memberId: 0x51n,
      memberName: "n1",
      productVersion: "0.1.0",
      takenAtMs: 5,
      leaseTimeMs: 6,
      timelines: [
        {
          id: "0123456789abcdef",
          reason: "bootstrap",
          timeMs: 5,
          firstRevision: 7,
          parentId: "",
          forkRevision: 0,
        },
      ],
      index: 7,
      revision: 8,
    };
    const of = async (index: bigint, revision: number) =>
      (
        await open({
          key: [record(revision)],
          meta: [
            ["consistent_index", encodeUint64(index)],
            ["metastore", encodeOrigin(origin, BACKUP_FORMAT)],
          ],
        })
      ).metadata;
    assert.deepEqual((await of(7n, 8)).origin, origin);
    for (const stale of [await of(9n, 8), await of(7n, 9)])
      assert.deepEqual([stale.origin, stale.header.clusterId, stale.meta.leaseTimeMs], [undefined, 0n, 0]);
    // `etcdutl snapshot restore` changes the index, and the result must not fall back to older rules.
    assert.equal((await of(9n, 8)).meta.clusterVersion, clusterVersionKnown);
  });

  it("treats etcd cluster versions up to 3.6 as the oldest supported version, and later ones of etcd 3 as the newest", async () => {
    const versionOf = async (text: string) =>
      (await open({ cluster: [["clusterVersion", text]] })).metadata.meta.clusterVersion;
    assert.deepEqual(await Promise.all(["3.5.0", "3.6.0", "3.7.0", "3.8.0", "?"].map(versionOf)), [
      clusterVersionBaseline,
      clusterVersionBaseline,
      clusterVersionKnown,
      clusterVersionKnown,
      clusterVersionBaseline,
    ]);
  });

  it("rejects a database of etcd 4, and names that version", async () => {
    await assert.rejects(open({ cluster: [["clusterVersion", "4.0.0"]] }), /is from etcd 4\.0, /);
  });

  it("rejects inconsistent records, malformed revisions and invalid numbers", async () => {
    for (const changed of [
      { modRevision: 6 },
      { createRevision: 6 },
      { createRevision: 0 },
      { version: 0 },
      { version: 9 },
    ])
      await assert.rejects(
        recordsOf(await open({ key: [record(5, changed)] })),
        /revision 5 \(sub-revision 0\) is inconsistent/,
      );
    await assert.rejects(open({ key: [["short", "x"]] }), /a revision key is malformed/);
    await assert.rejects(open({ meta: [["term", "short"]] }), /a 64-bit number is truncated/);
    await assert.rejects(open({ meta: [["term", Buffer.alloc(8, 0xff)]] }), /out of range/);
  });

  it("rejects a lease stored under another lease's id", async () => {
    const lease = encodeLease({ id: 1n, ttlSeconds: 5, leftMs: undefined });
    const leases = (await open({ lease: [1n, 2n].map((id) => [encodeUint64(id), lease]) })).leases();
    await assert.rejects(leases.next(), /a lease is stored under a key that does not match its id/);
  });
});
