import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  Etcd3,
  EtcdLeaseInvalidError,
  EtcdLockFailedError,
  type IKeyValue,
  type Lease,
  Range,
  type Watcher,
} from "etcd3";
import { ServerProcess } from "../../../support/harness/index.ts";
import { until } from "../../../support/harness/polling.ts";

// Set METASTORE_TEST_SERVER=etcd to run these tests against the etcd on the PATH.
const kind = process.env["METASTORE_TEST_SERVER"] === "etcd" ? "etcd" : "metastore";

/** Records a watcher's events as "put key=value" or "delete key". */
class Recorder {
  readonly seen: string[] = [];

  constructor(watcher: Watcher) {
    watcher.on("put", (kv: IKeyValue) => this.seen.push(`put ${kv.key}=${kv.value}`));
    watcher.on("delete", (kv: IKeyValue) => this.seen.push(`delete ${kv.key}`));
  }

  async until(count: number): Promise<string[]> {
    await until(() => this.seen.length >= count, `${count} events, saw ${this.seen.join(", ")}`);
    return this.seen;
  }
}

describe(`the npm etcd3 client against ${kind}`, function () {
  this.timeout(60_000);
  let folder: string;
  let server: ServerProcess;
  let root: Etcd3;
  let serial = 0;

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-etcd3-"));
    server = await ServerProcess.start({ kind, folder });
    root = new Etcd3({ hosts: `http://${server.endpoint}` });
  });

  after(async () => {
    root.close();
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const fresh = () => root.namespace(`case-${serial++}/`);

  it("puts and gets strings, numbers, buffers and JSON", async () => {
    const client = fresh();
    await client.put("text").value("héllo");
    await client.put("number").value(42);
    await client.put("bytes").value(Buffer.from([0, 255, 10, 128]));
    await client.put("json").value(JSON.stringify({ a: [1] }));
    assert.equal(await client.get("text").string(), "héllo");
    assert.equal(await client.get("number").number(), 42);
    assert.deepEqual(await client.get("bytes").buffer(), Buffer.from([0, 255, 10, 128]));
    assert.deepEqual(await client.get("json").json(), { a: [1] });
  });

  it("returns null for a missing key", async () => {
    assert.equal(await fresh().get("nothing").string(), null);
  });

  it("reports whether a key exists", async () => {
    const client = fresh();
    await client.put("a").value("1");
    assert.equal(await client.get("a").exists(), true);
    assert.equal(await client.get("b").exists(), false);
  });

  it("returns the previous value from a put", async () => {
    const client = fresh();
    await client.put("a").value("old");
    const previous = await client.put("a").value("new").getPrevious();
    assert.equal(previous?.value.toString(), "old");
  });

  it("increments a key's version and keeps its value on touch()", async () => {
    const client = fresh();
    await client.put("a").value("kept");
    await client.put("a").touch();
    const { kvs } = await client.get("a").exec();
    assert.equal(kvs[0]?.value.toString(), "kept");
    assert.equal(kvs[0]?.version, "2");
  });

  it("deletes a key, a prefix and a range, and reports what was deleted", async () => {
    const client = fresh();
    for (const key of ["a", "b/1", "b/2", "c", "d"]) await client.put(key).value(key);
    assert.equal((await client.delete().key("a").exec()).deleted, "1");
    assert.equal((await client.delete().key("a").exec()).deleted, "0");
    const removed = await client.delete().prefix("b/").getPrevious();
    assert.deepEqual(
      removed.map((kv) => kv.value.toString()),
      ["b/1", "b/2"],
    );
    assert.equal((await client.delete().range(new Range(Buffer.from("c"), Buffer.from("d")))).deleted, "1");
    assert.deepEqual(await client.getAll().keys(), ["d"]);
  });

  it("reads ranges with the prefix, limit, sort, count and keys-only options", async () => {
    const client = fresh();
    for (const [key, value] of [
      ["a", "3"],
      ["b", "1"],
      ["c", "2"],
    ] as const) {
      await client.put(key).value(value);
    }
    assert.deepEqual(await client.getAll().strings(), { a: "3", b: "1", c: "2" });
    assert.deepEqual(await client.getAll().numbers(), { a: 3, b: 1, c: 2 });
    assert.deepEqual(await client.getAll().sort("Value", "Descend").limit(2).keys(), ["a", "c"]);
    assert.equal(await client.getAll().count(), 3);
    assert.deepEqual(await client.getAll().prefix("b").keys(), ["b"]);
    assert.deepEqual(await client.getAll().inRange({ start: "b", end: "c" }).keys(), ["b"]);
  });

  it("reads a key at an earlier revision", async () => {
    const client = fresh();
    const { header } = await client.put("a").value("1");
    await client.put("a").value("2");
    assert.equal(await client.get("a").revision(header.revision).string(), "1");
    assert.equal(await client.get("a").string(), "2");
  });

  it("runs the transaction branch that the comparisons select", async () => {
    const client = fresh();
    await client.put("a").value("1");
    const yes = await client
      .if("a", "Value", "==", "1")
      .and("a", "Version", ">", 0)
      .then(client.put("b").value("then"), client.get("a"))
      .else(client.put("b").value("else"))
      .commit();
    assert.equal(yes.succeeded, true);
    assert.equal(yes.responses.length, 2);
    assert.equal(await client.get("b").string(), "then");
    const no = await client.if("a", "Create", "==", 0).then(client.put("b").value("no")).commit();
    assert.equal(no.succeeded, false);
    assert.equal(await client.get("b").string(), "then");
  });

  it("loses no increments when STM transactions run concurrently", async () => {
    const client = fresh();
    await client.put("n").value(0);
    const increment = () =>
      client.stm({ retries: 50 }).transact(async (tx) => {
        const value = (await tx.get("n").number()) ?? 0;
        await tx.put("n").value(value + 1);
      });
    await Promise.all(Array.from({ length: 10 }, increment));
    assert.equal(await client.get("n").number(), 10);
  });

  it("watches a key and a prefix", async () => {
    const client = fresh();
    const one = await client.watch().key("a").create();
    const all = await client.watch().prefix("").create();
    const [first, second] = [new Recorder(one), new Recorder(all)];
    await client.put("a").value("1");
    await client.put("b").value("2");
    await client.delete().key("a");
    assert.deepEqual(await first.until(2), ["put a=1", "delete a"]);
    assert.deepEqual(await second.until(3), ["put a=1", "put b=2", "delete a"]);
    await one.cancel();
    await client.put("a").value("3");
    await second.until(4);
    assert.equal(first.seen.length, 2);
    await all.cancel();
  });

  it("replays events when a watch starts at an earlier revision", async () => {
    const client = fresh();
    const { header } = await client.put("a").value("1");
    await client.put("a").value("2");
    const watcher = await client.watch().key("a").startRevision(header.revision).create();
    const recorder = new Recorder(watcher);
    assert.deepEqual(await recorder.until(2), ["put a=1", "put a=2"]);
    await watcher.cancel();
  });

  it("keeps a key while its lease is renewed, and deletes it when the lease is revoked", async () => {
    const client = fresh();
    const lease = client.lease(2);
    await lease.put("a").value("1");
    await sleep(4_000);
    assert.equal(await client.get("a").string(), "1");
    await lease.revoke();
    assert.equal(await client.get("a").string(), null);
  });

  it("expires a lease that is not renewed", async () => {
    const client = fresh();
    const lease: Lease = client.lease(2, { autoKeepAlive: false });
    await lease.put("a").value("1");
    await until(async () => (await client.get("a").string()) === null, "the key to be deleted");
    await assert.rejects(lease.keepaliveOnce(), EtcdLeaseInvalidError);
  });

  it("grants a lock to one holder at a time", async () => {
    const client = fresh();
    const lock = client.lock("mutex").ttl(10);
    await lock.acquire();
    await assert.rejects(client.lock("mutex").ttl(10).acquire(), EtcdLockFailedError);
    await lock.release();
    assert.equal(await client.lock("mutex").do(() => "done"), "done");
  });

  it("elects one leader, and elects the next candidate when the leader resigns", async () => {
    const client = fresh();
    const campaign = (name: string) => {
      const running = client.election("seat", 5).campaign(name);
      return new Promise<typeof running>((resolve, reject) => {
        running.on("elected", () => resolve(running));
        running.on("error", reject);
      });
    };
    const first = await campaign("one");
    assert.equal(await client.election("seat").leader(), "one");
    let passed = false;
    const second = campaign("two").then((running) => {
      passed = true;
      return running;
    });
    await sleep(300);
    assert.equal(passed, false);
    await first.resign();
    const running = await second;
    assert.equal(await client.election("seat").leader(), "two");
    await running.resign();
  });

  it("resumes a watch after a server restart without missing events", async () => {
    const client = fresh();
    const watcher = await client.watch().prefix("").create();
    const recorder = new Recorder(watcher);
    await client.put("a").value("before");
    await recorder.until(1);
    await server.stop();
    server.spawn();
    await server.ready(30_000);
    const other = new Etcd3({ hosts: `http://${server.endpoint}` });
    await other
      .namespace(`case-${serial - 1}/`)
      .put("a")
      .value("after");
    await other
      .namespace(`case-${serial - 1}/`)
      .delete()
      .key("a");
    other.close();
    assert.deepEqual(await recorder.until(3), ["put a=before", "put a=after", "delete a"]);
    await watcher.cancel();
  });

  it("still reads a key after the server is killed with SIGKILL and restarted", async () => {
    const client = fresh();
    await client.put("a").value("kept");
    await server.kill();
    server.spawn();
    await server.ready(30_000);
    const other = new Etcd3({ hosts: `http://${server.endpoint}` });
    assert.equal(
      await other
        .namespace(`case-${serial - 1}/`)
        .get("a")
        .string(),
      "kept",
    );
    other.close();
  });

  it("reads the member list and the member's status", async () => {
    const { members } = await root.cluster.memberList({});
    assert.equal(members.length, 1);
    const status = await root.maintenance.status();
    assert.match(status.version, /^\d+\.\d+\.\d+/);
    assert.notEqual(status.leader, "0");
  });
});
