/** Tests the change log of a whole server, with real files and the History service. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { mock } from "node:test";
import { decodePastRangeResponse } from "../../../../src/codec/index.ts";
import type { Position } from "../../../../src/history/change-files/index.ts";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { restoreSnapshot } from "../../../../src/server/backup/index.ts";
import { queryChanges } from "../../../../src/server/change-log/index.ts";
import type { RunningServer } from "../../../../src/server/server.ts";
import { ViewReader } from "../../../../src/server/storage/disk/view-reader.ts";
import { RawClient } from "../../../support/harness/raw-client.ts";
import { Message } from "../../../support/harness/wire.ts";
import { backupOf, fileOf } from "../backup/backup-fixture.ts";
import { ServerFixture } from "../server-fixture.ts";
import { allKeys, engines } from "./change-log-fixture.ts";

const QUOTA_BYTES = 16 * 1_048_576;

describe("A server with the default change log", () => {
  let fixture: ServerFixture;
  let client: RawClient;

  beforeEach(() => {
    fixture = new ServerFixture();
  });

  afterEach(async () => {
    client.close();
    await fixture.end();
  });

  async function start(flags: Parameters<ServerFixture["start"]>[0] = {}): Promise<RunningServer> {
    const server = await fixture.start(flags);
    client = new RawClient(server.addresses.client[0]!.replace("http://", ""));
    return server;
  }

  async function readAt(key: string, revision: number, rangeEnd = "") {
    const request = new Message().bytes(1, key).bytes(2, rangeEnd).integer(3, revision);
    return decodePastRangeResponse(await client.call("/metastorepb.History/PastRange", request, 60_000));
  }

  for (const storage of engines) {
    it(`accepts overwrites of ten times its quota, and can still read the first value (${storage})`, async function () {
      this.timeout(180_000);
      const { node } = await start({ storage, "quota-backend-bytes": String(QUOTA_BYTES) });
      const firstRevision = await client.put("key/0", "first");
      const value = randomBytes(32_768);
      const keys = Array.from({ length: 100 }, (_, index) => `key/${index}`);
      for (let writtenBytes = 0; writtenBytes < 10 * QUOTA_BYTES; writtenBytes += keys.length * value.length)
        await Promise.all(keys.map((key) => client.put(key, value)));

      assert.deepEqual(node.state.alarms.list(), []);
      assert.ok(node.kv.compactRevision > firstRevision);
      assert.deepEqual(
        (await readAt("key/0", firstRevision)).records.map((record) => record.value),
        ["first"],
      );
      assert.ok(
        fixture.logged().includes("compacting the older history, because it is filling the storage quota"),
      );
    });
  }

  // On RocksDB, a count at a past revision can read every version of the range, which takes longer than a request may.
  it("reads a page of a compacted revision without counting the rest of the range", async () => {
    await start({ storage: "rocksdb" });
    await client.put("key/a", "first");
    const revision = await client.put("key/b", "first");
    await client.call(
      "/etcdserverpb.KV/Compact",
      new Message().integer(1, await client.put("key/b", "second")),
    );
    const read = mock.method(ViewReader.prototype, "read");
    const { records } = await readAt("key/", revision, "key0").finally(() => read.mock.restore());

    assert.deepEqual(
      records.map(({ value }) => value),
      ["first", "first"],
    );
    const ranges = read.mock.calls.flatMap((call) => call.arguments[1]).filter(({ kind }) => kind !== "key");
    assert.deepEqual(new Set(ranges.map(({ isCounted }) => isCounted)), new Set([false]));
  });

  for (const [condition, flags] of Object.entries({
    "is off": { "change-log-retention": "0" },
    "is smaller than the deletion": { "change-log-max-size": String(QUOTA_BYTES / 2) },
  })) {
    it(`leaves a large deletion in the store until writes need its space, if the change log ${condition}`, async () => {
      const { node } = await start({ "quota-backend-bytes": String(QUOTA_BYTES), ...flags });
      const value = randomBytes(QUOTA_BYTES / 100);
      for (let index = 0; index < 86; index++) await client.put(`key/${index}`, value);
      await client.delete("key/", "key0");
      // Each write that grows the store makes the leader check, and the next write follows a compaction that it has proposed.
      for (const key of ["first", "second"]) await client.put(key, "");
      assert.ok(node.kv.compactRevision <= 1);
      await Promise.all(Array.from({ length: 40 }, (_, index) => client.put(`burst/${index}`, value)));
      assert.deepEqual(node.state.alarms.list(), []);
    });
  }

  it("does not postpone a compaction until the next value no longer fits in a small quota", async () => {
    const { node } = await start({ "quota-backend-bytes": "3900000", "change-log-retention": "0" });
    for (let index = 0; index < 8; index++) await client.put("key", randomBytes(1_000_000));
    assert.deepEqual(node.state.alarms.list(), []);
  });

  it("lists and takes back a deletion of more keys than fit in a page or are sorted at once (rocksdb)", async () => {
    const { node } = await start({ storage: "rocksdb" });
    const keys = Array.from({ length: 21_000 }, (_, index) => `k/${String(index).padStart(5, "0")}`);
    for (let first = 0; first < keys.length; first += 125)
      await client.putAll(keys.slice(first, first + 125).map((key) => [key, key]));
    const deleted = await client.delete("k/", "k0");
    await client.compact(deleted);

    const past: string[] = [];
    for (let more = true; more;) {
      const page = await readAt(`${past.at(-1) ?? "k/"}\0`, deleted - 1, "k0");
      past.push(...page.records.map(({ value }) => value));
      more = page.more;
    }
    assert.deepEqual(past, keys);
    assert.ok(node.changeLog.files.length > 1);

    const query = {
      ranges: [allKeys],
      from: 1,
      to: deleted,
      hasPrevious: true,
      limit: 1e6,
      sizeBytesMax: 4e6,
    };
    const listed: string[] = [];
    let position: Position | undefined;
    do {
      const page = await queryChanges(
        node.changeLog,
        { ...query, only: "delete", start: position },
        async () => {},
      );
      listed.push(...page.changes.map(({ previous }) => previous!.value));
      position = page.next;
    } while (position !== undefined);
    assert.deepEqual(listed, keys);
  });

  const history = "/metastorepb.History";
  const lookups: Record<string, (url: string) => Promise<unknown>> = {
    "the stamp of a compacted version": () =>
      client.call(`${history}/Stamps`, new Message().nested(1, new Message().bytes(1, "key").integer(2, 2))),
    "the time of a compacted revision": () =>
      client.call(`${history}/CommitTimes`, new Message().integer(1, 2)),
    "the revision of an old time": () => client.call(`${history}/CommitTimes`, new Message().integer(2, 1)),
    "a key at an old time": async (url) => (await fetch(`${url}/v1/keys/key?at=2001-01-01T00:00:00Z`)).text(),
  };

  for (const [subject, lookUp] of Object.entries(lookups)) {
    it(`reserves memory before it reads the change log for ${subject}`, async () => {
      const { node, addresses } = await start();
      const url = `http://${addresses.client[0]}`;
      await client.put("key", "old");
      await client.compact(await client.put("key", "new"));
      const { changeLog } = node;
      await changeLog.waitUntilSaved();
      let reservedBytes = 0;
      // Each of these reads begins by opening the log.
      const open = changeLog.open.bind(changeLog);
      changeLog.open = async () => {
        const metrics = await (await fetch(`${url}/metrics`)).text();
        const [, bytes] = /^metastore_client_memory_bytes\{use="disk_reads"\} (\S+)/m.exec(metrics) ?? [];
        reservedBytes = Math.max(reservedBytes, Number(bytes));
        await open();
      };
      await lookUp(url);
      changeLog.open = open;
      assert.ok(reservedBytes >= limits.changePageBytesMax, `${reservedBytes} bytes were reserved`);
    });
  }

  it("has erased its files when it responds to Forget", async () => {
    const { node } = await start();
    const leaked = await client.put("password", "hunter2");
    const rotated = await client.put("password", "rotated");
    await client.compact(rotated);
    assert.equal((await readAt("password", leaked)).records[0]?.value, "hunter2");
    const setAside = join(fixture.folder, "data/member.removed");
    mkdirSync(join(setAside, "wal"), { recursive: true });
    await client.call("/metastorepb.History/Forget", new Message().integer(1, rotated));
    assert.equal(existsSync(setAside), false);
    assert.deepEqual(readdirSync(node.changeLog.directory.path), []);
    const { records, gap } = await readAt("password", leaked);
    assert.deepEqual([records, gap?.to], [[], rotated]);
  });

  it("responds to Forget with an error if it cannot erase its files", async () => {
    const { node } = await start();
    const revision = await client.put("password", "hunter2");
    await client.compact(revision);
    await node.changeLog.waitUntilSaved();
    node.changeLog.directory.disk.run = () => Promise.reject(new Error("EIO"));
    await assert.rejects(
      client.call("/metastorepb.History/Forget", new Message().integer(1, revision)),
      /could not erase them from its disk \(EIO\)/,
    );
  });

  it("forgets the changes but reports no success until the cluster version allows an erasure", async () => {
    const { node } = await start();
    const leaked = await client.put("password", "hunter2");
    const rotated = await client.put("password", "rotated");
    Object.defineProperty(node, "clusterVersion", { value: 7 });
    await assert.rejects(
      client.call("/metastorepb.History/Forget", new Message().integer(1, rotated)),
      /finish the upgrade, and repeat the request/,
    );
    assert.deepEqual((await readAt("password", leaked)).records, []);
  });

  it("has no change from before a backup's compaction after a restore, and then keeps new changes", async () => {
    const original = await start();
    const old = await client.put("key", "old");
    await client.compact(await client.put("key", "backed up"));
    const backup = fileOf(await backupOf(original.node.state));
    client.close();

    const dataDir = join(fixture.folder, "restored");
    const input = { flags: {}, env: {}, readFile: () => "" };
    await restoreSnapshot({ fs: new NodeFs(), dataDir, input, backup, skipsHashCheck: false });
    const { node } = await start({ "data-dir": dataDir });
    const restored = node.kv.currentRevision;
    assert.equal((await readAt("key", old)).gap?.isStart, true);
    assert.deepEqual(node.changeLog.lostSpans, []);

    await client.compact(await client.put("key", "new"));
    assert.equal((await readAt("key", restored)).records[0]?.value, "backed up");
  });
});
