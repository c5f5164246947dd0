/** Tests `mirror` between two clusters in the test process. */

import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ExitWith } from "../../../src/cli/framework/errors/exit-codes.ts";
import { Continuity } from "../../../src/cli/mirror/continuity.ts";
import {
  assertDistinct,
  type Clusters,
  type MirrorEvent,
  runMirror,
  verify,
} from "../../../src/cli/mirror/index.ts";
import type { HeldSignals } from "../../../src/cli/plans/index.ts";
import { allKeys, connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { startCluster, startServer, type TestCluster } from "../../../src/testing/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, metastore, temporaryFolder } from "../support/cli-process.ts";
import { loseNextResponse } from "../undo/fixture.ts";
import { contents } from "./support.ts";

describe("metastore mirror (copies keys to another cluster)", function () {
  this.timeout(180_000);
  let from: TestCluster;
  let to: TestCluster;
  let source: MetaStoreClient;
  let destination: MetaStoreClient;
  let stopped: AbortController;
  let tests = 0;

  before(async () => {
    [from, to] = await Promise.all([startCluster(), startCluster({ flags: { "max-txn-ops": 16 } })]);
  });
  beforeEach(() => {
    const options = { namespace: `${++tests}/`, timeoutMs: 60_000 };
    [source, destination] = [from.connect(options), to.connect(options)];
    stopped = new AbortController();
  });
  afterEach(() => stopped.abort());
  after(async () => {
    await Promise.all([from.close(), to.close()]);
    cleanUp();
  });

  const clusters = (changes: Partial<Clusters> = {}): Clusters => ({
    source,
    destination,
    range: prefix(""),
    leases: "skip",
    ...changes,
  });

  async function start(changes: Partial<Clusters> = {}) {
    const events: MirrorEvent[] = [];
    const ended = runMirror(clusters(changes), {
      once: false,
      note: "mirror",
      signal: stopped.signal,
      confirm: undefined,
      onProgress: () => undefined,
      onEvent: (event) => events.push(event),
    }).catch((error: Error) => error);
    await until(() => events.some(({ type }) => type === "synced"));
    return { events, ended };
  }

  const reaches = (expected: readonly string[]) =>
    until(async () => String(await contents(destination, "")) === String(expected));

  async function differences(waitMs: number, onProgress = (): void => undefined): Promise<string[]> {
    const found: string[] = [];
    const onDifference = async (type: string, key: Buffer) => void found.push(`${type} ${key}`);
    await verify(clusters(), { waitMs, onProgress, onDifference });
    return found;
  }

  it("writes only the keys that differ, including binary keys and empty values", async () => {
    await Promise.all([
      source.put("changed", ""),
      source.put("same", "1"),
      source.put(Buffer.of(0xff), Buffer.of(0)),
    ]);
    await Promise.all(["changed", "extra", "same"].map((key) => destination.put(key, "1")));
    await start();
    assert.deepEqual(await contents(destination, ""), ["changed=", "same=1", "\xff=\0"]);
    assert.equal((await destination.get("same"))?.version, 1);
  });

  it("keeps the source's transactions atomic and in order when it combines several into one write to the destination", async () => {
    const { events } = await start();
    const seen: string[][] = [];
    const watcher = destination.watch(prefix(""), { signal: stopped.signal });
    watcher.on("event", ({ revision, kv }) => {
      seen[revision] = [...(seen[revision] ?? []), kv.string()];
    });
    await watcher.created;
    const transact = (n: number) =>
      source.txn({ then: "abcde".split("").map((key) => op.put(`${n % 7}${key}`, String(n))) });
    const results = await Promise.all(Array.from({ length: 100 }, (_, n) => transact(n)));
    await reaches(await contents(source, ""));
    const last = Math.max(...(await destination.kv.range(prefix(""))).kvs.map((kv) => kv.revision));
    await until(() => seen[last] !== undefined);
    // After an interruption, the mirror copies the differences, which is not atomic. A failure here names the cause.
    assert.deepEqual(
      events.filter(({ type }) => type === "retrying"),
      [],
    );
    let previous = 0;
    for (const values of seen.filter(Boolean)) {
      for (const value of values) assert.equal(values.filter((each) => each === value).length, 5);
      const revisions = values.map((n) => results[Number(n)]!.header.revision);
      assert.ok(Math.min(...revisions) > previous);
      previous = Math.max(...revisions);
    }
  });

  it("splits and reports a transaction that exceeds the destination's limit", async () => {
    await Promise.all(Array.from({ length: 40 }, (_, n) => source.put(String(n), "")));
    const { events } = await start();
    const { revision } = await source.delete(allKeys);
    await reaches([]);
    assert.deepEqual(
      events.filter(({ type }) => type === "split"),
      [{ type: "split", revision, keys: 40 }],
    );
  });

  it("reports no lag when only keys outside the prefix have changed", async () => {
    const { events } = await start();
    const { revision } = await from.connect().put("outside", "");
    await until(() =>
      events.some((each) => each.type === "lag" && each.revision === revision && each.lagRevisions === 0),
    );
  });

  it("leaves out keys with a lease by default, and does not update the copy of a key that gets one", async () => {
    const { id } = await source.leases.grant(600);
    await source.put("a", "1", { lease: id });
    await source.put("b", "1");
    await start();
    assert.deepEqual(await contents(destination, ""), ["b=1"]);
    await source.put("b", "2", { lease: id });
    await source.put("a", "2", { lease: id });
    await source.put("c", "1");
    await reaches(["b=1", "c=1"]);
    assert.deepEqual(await differences(0), []);
  });

  it("skips the keys that have a lease at the destination, and copies them when the lease has ended", async () => {
    const { id } = await destination.leases.grant(600);
    for (const key of ["early", "late", "lock"]) await destination.put(key, "held", { lease: id });
    await source.put("early", "1");
    const { events } = await start();
    await source.put("late", "1");
    await source.put("z", "1");
    await reaches(["early=held", "late=held", "lock=held", "z=1"]);
    const reported = events.flatMap((event) => (event.type === "leased" ? [String(event.key)] : []));
    assert.deepEqual(reported, ["early", "late", "lock", "late"]);
    await destination.leases.revoke(id);
    await reaches(["early=1", "late=1", "z=1"]);
  });

  it("does not overwrite a lock that is taken at the destination just before a write", async () => {
    const { ended } = await start();
    const { id } = await destination.leases.grant(600);
    loseNextResponse(destination, async (commit) => {
      await destination.put("a", "held", { lease: id });
      await commit().catch(() => undefined);
    });
    await source.put("a", "1");
    assert.match(String(await ended), /another client changed key "a"/);
    assert.deepEqual(await contents(destination, ""), ["a=held"]);
  });

  it("does not empty the destination if the source is empty when it compares again, or when it starts", async () => {
    await source.put("a", "1");
    const { ended } = await start();
    loseNextResponse(destination, async () => undefined);
    await source.delete("a");
    assert.match(String(await ended), /no keys to copy .* would delete 1 key/);
    const options = {
      once: true,
      note: "",
      signal: stopped.signal,
      confirm: undefined,
      onProgress() {},
      onEvent() {},
    };
    await assert.rejects(runMirror(clusters(), options), { exitCode: 3 });
    assert.deepEqual(await contents(destination, ""), ["a=1"]);
    await runMirror(clusters(), { ...options, isForced: true });
    assert.deepEqual(await contents(destination, ""), []);
  });

  it("says exactly what it has copied if a signal interrupts the copy", async () => {
    await Promise.all(Array.from({ length: 40 }, (_, n) => source.put(String(n), "")));
    const signalled = new AbortController();
    const signals = { stop: signalled.signal, cancel: stopped.signal, close() {} } as HeldSignals;
    let isWriting = false;
    const copied = runMirror(clusters(), {
      once: true,
      note: "",
      signal: stopped.signal,
      confirm: undefined,
      holdSignals() {
        isWriting = true;
        return signals;
      },
      onProgress: () => isWriting && signalled.abort(new ExitWith(130)),
      onEvent() {},
    });
    await assert.rejects(copied, {
      exitCode: 130,
      message: /^interrupted; 10 created, .* 30 not written yet$/,
    });
    assert.equal((await contents(destination, "")).length, 10);
  });

  it("copies a key without its lease with --leases ignore, and deletes it when the lease ends", async () => {
    const { id } = await source.leases.grant(600);
    await source.put("a", "1", { lease: id });
    await start({ leases: "ignore" });
    assert.equal((await destination.get("a"))?.lease, 0n);
    await source.leases.revoke(id);
    await reaches([]);
  });

  it("stops, without overwriting the change, when another client writes to the destination", async () => {
    const { ended } = await start();
    await destination.put("new", "1");
    assert.match(String(await ended), /another client changed key "new"/);
    assert.deepEqual(await contents(destination, ""), ["new=1"]);
  });

  it("ends up with the newest value even if the destination applies a timed-out write after a later write", async () => {
    const { events } = await start();
    let commitLate = async (): Promise<unknown> => undefined;
    loseNextResponse(destination, async (commit) => {
      commitLate = commit;
    });
    await source.put("a", "1");
    await until(() => events.some(({ type }) => type === "retrying"));
    await source.put("a", "2");
    await reaches(["a=2"]);
    await commitLate();
    await reaches(["a=2"]);
  });

  const replacements = [
    ["source", "comes back empty", 0, /source cluster .* revision decreased from 3 to 1/],
    ["source", "is created again and reaches a higher revision", 3, /source cluster .* timeline changed/],
    ["source", "is created again and compacted", 3, /source cluster .* timeline changed/],
    ["source", "is forced to be a new cluster", 3, /source cluster .* timeline changed/],
    ["destination", "is forced to be a new cluster", 3, /destination cluster .* timeline changed/],
    ["destination", "is started from an old copy and compacted", 4, /destination has been compacted/],
    ["destination", "comes back empty", 0, /destination cluster .* revision decreased from 2 to 1/],
    ["destination", "is created again", 3, /destination cluster .* timeline changed/],
  ] as const;
  for (const [side, change, puts, message] of replacements) {
    it(`stops without writing when the ${side} ${change}`, async () => {
      const [dataDir, backup] = [join(temporaryFolder(), "data"), join(temporaryFolder(), "data")];
      const port = await freePort();
      await (await startServer({ dataDir, port })).close();
      if (!change.includes("created again")) cpSync(dataDir, backup, { recursive: true });
      const other = await startServer({
        dataDir: backup,
        flags: { "force-new-cluster": change.includes("forced") },
      });
      for (let n = 0; n < puts; n++) await other.connect().put(`restored${n}`, "1");
      if (side === "destination" && puts > 0) await other.connect().delete(allKeys);
      if (change.includes("compacted")) await other.connect().kv.compact(puts + 1);
      await other.close();
      const original = await startServer({ dataDir, port });
      const client = connect({ endpoints: original.endpoints, timeoutMs: 60_000 });
      stopped.signal.addEventListener("abort", () => client.destroy());
      if (side === "source") source = client;
      else destination = client;
      for (const key of "ab") await source.put(key, "1");
      const { ended } = await start();
      await original.close();
      const replacement = await startServer({ dataDir: backup, port });
      try {
        if (side === "destination" && puts === 0) await source.put("c", "1");
        assert.match(String(await ended), message);
        assert.deepEqual(await contents(destination, ""), side === "source" ? ["a=1", "b=1"] : []);
      } finally {
        await replacement.close();
      }
    });
  }

  describe("from etcd, which has no timeline ID", () => {
    let etcd: ServerProcess | undefined;
    beforeEach(async function () {
      skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
      etcd = await ServerProcess.start({ kind: "etcd", folder: temporaryFolder() });
      source = connect({ endpoints: etcd.endpoint, timeoutMs: 60_000 });
    });
    afterEach(async () => {
      if (etcd !== undefined) source.destroy();
      await etcd?.kill();
    });

    it("stops if the source is created again with the same ID and reaches a higher revision", async () => {
      const continuity = new Continuity(clusters());
      await source.put("a", "1");
      continuity.noteChange((await source.get("a"))!);
      await etcd!.kill();
      rmSync(join(etcd!.folder, "data"), { recursive: true });
      etcd!.spawn();
      await etcd!.ready(60_000);
      for (const key of "bc") await source.put(key, "1");
      await assert.rejects(continuity.check(), /is now missing from the source's history/);
    });

    for (const [evidence, key] of [
      ["an older put", "b"],
      ["a later version of the key of the newest put", "a"],
    ] as const) {
      it(`does not take ${evidence} as proof that a compacted source still has the newest put`, async () => {
        const continuity = new Continuity(clusters());
        await source.put("a", "1");
        continuity.noteChange((await source.get("a"))!);
        await source.put(key, "2");
        continuity.noteChange((await source.get(key))!);
        const { revision } = await (key === "a" ? source.put(key, "3") : source.delete(key));
        assert.equal(await continuity.check(), true);
        await source.kv.compact(revision);
        assert.equal(await continuity.check(), false);
      });
    }
  });

  it("needs --force besides --yes to replace the copy of another timeline when it is started again", async () => {
    const options = {
      once: true,
      note: "mirror",
      signal: stopped.signal,
      confirm: undefined,
      onProgress() {},
      onEvent() {},
    };
    await source.put("only copy", "1");
    await runMirror(clusters(), options);
    const recreated = await startCluster({ members: 1 });
    try {
      source = recreated.connect();
      await source.put("a", "1");
      await assert.rejects(runMirror(clusters(), options), {
        exitCode: 6,
        message: /created again.* delete 1 key/,
      });
      assert.deepEqual(await contents(destination, ""), ["only copy=1"]);
      await runMirror(clusters(), { ...options, isForced: true });
      await source.put("a", "2");
      await runMirror(clusters(), options);
      assert.deepEqual(await contents(destination, ""), ["a=2"]);
    } finally {
      await recreated.close();
    }
  });

  it("continues when the source restarts after a compaction", async () => {
    const options = { dataDir: join(temporaryFolder(), "data"), port: await freePort() };
    let server = await startServer(options);
    const client = connect({ endpoints: server.endpoints, timeoutMs: 60_000 });
    try {
      for (const key of "ba") await client.put(key, "1");
      await start({ source: client });
      await server.close();
      server = await startServer({ dataDir: options.dataDir });
      const other = server.connect();
      await other.put("a", "2");
      await other.delete("b");
      await other.kv.compact(5);
      await server.close();
      server = await startServer(options);
      await reaches(["a=2"]);
    } finally {
      client.destroy();
      await server.close();
    }
  });

  it("accepts two clusters that have the same ID", async () => {
    const [dataDir, copy] = [join(temporaryFolder(), "data"), join(temporaryFolder(), "data")];
    await (await startServer({ dataDir })).close();
    cpSync(dataDir, copy, { recursive: true });
    const servers = [await startServer({ dataDir }), await startServer({ dataDir: copy })] as const;
    try {
      [source, destination] = [servers[0].connect(), servers[1].connect()];
      assert.equal(
        (await source.kv.range("a")).header.clusterId,
        (await destination.kv.range("a")).header.clusterId,
      );
      await assertDistinct(clusters());
      assert.deepEqual(await destination.leases.list(), []);
    } finally {
      await Promise.all(servers.map((server) => server.close()));
    }
  });

  it("--verify accepts a value that the source had during the comparison, but not an older one", async () => {
    for (const key of ["hot", "stale"]) await Promise.all([source.put(key, "1"), destination.put(key, "0")]);
    const catchUp = async (): Promise<void> => {
      for (const value of "23") await source.put("hot", value);
      await destination.put("hot", "2");
    };
    assert.deepEqual(await differences(1), ["changed hot", "changed stale"]);
    await destination.put("stale", "1");
    assert.deepEqual(await differences(60_000, () => void catchUp()), []);
  });

  it("--verify fails if both sides are empty, and explains a key that has a lease at the destination", async () => {
    const clusterFlags = ["--from", from.endpoints[0]!, "--to", to.endpoints[0]!, "--timeout=1m"];
    const run = () => metastore(["mirror", ...clusterFlags, `--prefix=${tests}/`, "--verify", "--wait=0s"]);
    assert.equal((await run()).exitCode, 3);
    await source.put("a", "1");
    await destination.put("a", "held", { lease: (await destination.leases.grant(600)).id });
    assert.match((await run()).stderr, /Try: +the mirror skips 1 key with a lease at the destination/);
  });

  it("lists differences, requires --yes to overwrite, and rejects a cluster as its own destination", async () => {
    await Promise.all([
      source.put("a", "1"),
      source.put("b", "1"),
      destination.put("b", "2"),
      destination.put("c", "2"),
    ]);
    const run = (target: string, ...flags: string[]) =>
      metastore([
        "mirror",
        "--from",
        from.endpoints[0]!,
        "--to",
        target,
        `--prefix=${tests}/`,
        "--timeout=1m",
        ...flags,
      ]);
    const [listed, unconfirmed, same] = await Promise.all([
      run(to.endpoints[0]!, "--verify", "--wait=0s"),
      run(to.endpoints[0]!),
      run(from.endpoints[0]!.replace("127.0.0.1", "localhost")),
    ]);
    assert.deepEqual([listed.exitCode, unconfirmed.exitCode, same.exitCode], [6, 2, 2]);
    assert.equal(listed.stdout.toString(), `missing\t${tests}/a\nchanged\t${tests}/b\nextra\t${tests}/c\n`);
    assert.match(unconfirmed.stderr, /would delete 1 key, overwrite 1 and create 1 at the destination/);
    assert.match(same.stderr, /are the same cluster/);
    assert.deepEqual(await contents(destination, ""), ["b=2", "c=2"]);
  });
});
