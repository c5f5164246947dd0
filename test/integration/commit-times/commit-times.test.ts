import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { allKeys, CompactedError, connect, type MetaStoreClient, text } from "../../../src/client/index.ts";
import { limits } from "../../../src/lib/limits.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skip } from "../../support/harness/skip.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";

/** Waits until the next second of the wall clock has begun, and returns its start. */
async function nextSecond(): Promise<Date> {
  const startMs = Date.now() - (Date.now() % 1_000) + 1_000;
  while (Date.now() <= startMs) await sleep(startMs + 1 - Date.now());
  return new Date(startMs);
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

describe("The client's lookup of revisions by commit time", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let client: MetaStoreClient;
  let first: number;
  let second: number;
  /** A time after the first write and before the second. */
  let between: Date;

  before(async () => {
    cluster = await startCluster({ members: 3 });
    client = cluster.connect({ timeoutMs: 60_000 });
    const isRecording = () =>
      client.revisionAt(new Date()).then(
        () => true,
        () => false,
      );
    await until(() => isRecording());
    first = (await client.put("app/colour", "red")).revision;
    between = await nextSecond();
    second = (await client.put("app/colour", "blue")).revision;
  });

  after(() => cluster.close());

  it("returns the same revision from every member, also after a restart of the leader", async () => {
    const leader = await cluster.leader();
    await leader.kill();
    await leader.restart();
    for (const { endpoint } of cluster.members) {
      const direct = cluster.connect({ endpoints: endpoint, timeoutMs: 60_000 });
      assert.equal(await direct.revisionAt(between), first);
      assert.equal(await direct.revisionAt(new Date("2999-01-01")), second);
    }
  });

  it("lets get() and list() read keys as they were at a given time", async () => {
    const at = between;
    const view = client.view("app/", text);
    assert.equal((await client.get("app/colour", { at }))?.string(), "red");
    assert.equal((await collect(client.namespace("app/").list(allKeys, { at })))[0]?.string(), "red");
    assert.equal((await view.get("colour", { at }))?.value, "red");
    assert.equal((await collect(view.list({ at })))[0]?.value, "red");
  });

  it("returns the times of more revisions than fit in one request", async () => {
    const unknown = Array<number>(limits.commitTimesPerRequestMax).fill(second + 1);
    const [firstTime, ...others] = await client.commitTimes([first, ...unknown, second]);
    assert.ok(firstTime! < between && between < others.pop()!);
    assert.deepEqual(others, Array(unknown.length).fill(undefined));
  });

  it("rejects invalid arguments", async () => {
    await assert.rejects(client.revisionAt(new Date(Number.NaN)), TypeError);
    await assert.rejects(client.commitTimes([1.5]), TypeError);
    await assert.rejects(client.get("a", { at: between, revision: 1 }), /cannot be combined/);
    assert.throws(() => client.list(allKeys, { at: between, revision: 1 }), /cannot be combined/);
  });

  it("fails with the oldest available revision and time if the requested time has been forgotten", async () => {
    assert.deepEqual(await client.oldest(), { revision: 1, time: undefined });
    await client.kv.compact(second);
    assert.equal(await client.revisionAt(between), first);
    await client.kv.compact(second, { forget: true });
    const [firstTime, time] = await client.commitTimes([first, second]);
    assert.equal(firstTime, undefined);
    assert.deepEqual(await client.oldest(), { revision: second, time });
    const expected = { etcdCode: "compacted", compactRevision: second, oldestTime: time };
    await assert.rejects(client.get("app/colour", { at: between }), expected);
    await assert.rejects(client.revisionAt(new Date(-1)), CompactedError);
    assert.equal(await client.revisionAt(time!), second);
  });

  it("requires a user but no permission if authentication is enabled", async () => {
    for (const name of ["root", "guest"]) await client.auth.userAdd(name, "secret");
    await client.auth.roleAdd("root");
    await client.auth.userGrantRole("root", "root");
    await client.auth.enable();
    await assert.rejects(client.oldest(), { etcdCode: "userEmpty" });
    const guest = cluster.connect({ user: { name: "guest", password: "secret" }, timeoutMs: 60_000 });
    assert.equal(await guest.revisionAt(new Date()), second);
  });
});

describe("The client's lookup of revisions by commit time, against etcd", function () {
  this.timeout(120_000);
  after(cleanUp);

  it("fails with UNIMPLEMENTED, although oldest() still finds the oldest available revision", async function () {
    if (findProgram("etcd") === undefined) skip(this, "etcd is not on the PATH");
    const server = await ServerProcess.start({ kind: "etcd", folder: temporaryFolder() });
    const client = connect({ endpoints: `127.0.0.1:${server.clientPort}`, timeoutMs: 60_000 });
    try {
      const expected = { code: "UNIMPLEMENTED", message: /does not record commit times, because it is etcd/ };
      await assert.rejects(client.revisionAt(new Date()), expected);
      await assert.rejects(client.commitTimes([1]), expected);
      await assert.rejects(client.get("a", { at: new Date() }), expected);
      for (let i = 0; i < 6; i++) await client.put("a", `${i}`);
      assert.deepEqual(await client.oldest(), { revision: 1, time: undefined });
      for (const revision of [3, 7]) {
        await client.kv.compact(revision);
        assert.deepEqual(await client.namespace("app/").oldest(), { revision, time: undefined });
      }
    } finally {
      client.destroy();
      await server.kill();
    }
  });
});
