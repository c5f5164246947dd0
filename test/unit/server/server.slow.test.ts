import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { StorageFailure } from "../../../src/lib/errors.ts";
import { limits } from "../../../src/lib/limits.ts";
import { startServer } from "../../../src/server/server.ts";
import { clusterVersionKnown } from "../../../src/server/state/index.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { freePorts } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { usageError } from "./config/config-fixture.ts";
import { ServerFixture, tlsFile } from "./server-fixture.ts";

describe("startServer", () => {
  let fixture: ServerFixture;

  beforeEach(() => {
    fixture = new ServerFixture();
  });

  afterEach(() => fixture.end());

  it("serves gRPC and HTTP on the same port", async () => {
    const server = await fixture.start();
    const client = fixture.connect(server);
    await client.kv.put("a", "1");
    assert.equal((await client.get("a"))?.value.toString(), "1");
    const health = await fetch(`http://${server.addresses.client[0]}/health`);
    assert.deepEqual(await health.json(), { health: "true", reason: "" });
  });

  it("disables the JSON gateway, but not gRPC or /health, with --enable-grpc-gateway=false", async () => {
    const server = await fixture.start({ "enable-grpc-gateway": "false" });
    const origin = `http://${server.addresses.client[0]}`;
    for (const path of ["/v3/kv/put", "/v3beta/kv/put"]) {
      const response = await fetch(origin + path, { method: "POST", body: '{"key":"YQ=="}' });
      assert.deepEqual([response.status, await response.text()], [404, "404 page not found\n"]);
    }
    assert.equal(await fixture.connect(server).get("a"), undefined);
    assert.equal((await fetch(`${origin}/health`)).status, 200);
  });

  it("accepts transactions nested 128 levels deep, or 129 if the innermost is empty, as etcd 3.7.4 does", async () => {
    const server = await fixture.start();
    const responseTo = async (levels: number, innermost: object): Promise<string | number> => {
      let txn = innermost;
      for (let level = 1; level < levels; level++) txn = { success: [{ request_txn: txn }] };
      const url = `http://${server.addresses.client[0]}/v3/kv/txn`;
      const response = await fetch(url, { method: "POST", body: JSON.stringify(txn) });
      const text = await response.text();
      return response.ok ? text.split("response_txn").length : JSON.parse(text).message;
    };
    const put = { success: [{ request_put: { key: btoa("a"), value: btoa("deep") } }] };
    const tooMany = "etcdserver: too many operations in txn request";
    assert.deepEqual([await responseTo(128, put), await responseTo(129, put)], [128, tooMany]);
    assert.deepEqual([await responseTo(129, {}), await responseTo(130, {})], [129, tooMany]);
    await server.close();
    assert.equal((await fixture.connect(await fixture.start()).get("a"))?.value.toString(), "deep");
  });

  it("rejects a request above requestSizeBytesMax with etcd's error, or with gRPC's if the excess is over grpcOverheadBytes", async () => {
    const client = fixture.connect(await fixture.start());
    await assert.rejects(
      client.kv.put("a", "x".repeat(limits.requestSizeBytesMax + 64)),
      /etcdserver: request is too large/,
    );
    await assert.rejects(
      client.kv.put("a", "x".repeat(limits.requestSizeBytesMax + limits.grpcOverheadBytes)),
      /received message larger than max/,
    );
    await client.kv.put("a", "x".repeat(limits.requestSizeBytesMax - 100));
  });

  it("uses etcd's default member id and cluster id if it is started without cluster flags", async () => {
    const server = await fixture.start();
    assert.equal(server.memberId.toString(16), "8e9e05c52164694d");
    assert.equal(server.clusterId.toString(16), "cdf818194e3a8c32");
    const { members } = await fixture.connect(server).cluster.memberList();
    assert.deepEqual(
      members.map(({ id, name, clientUrls, peerUrls }) => ({ id, name, clientUrls, peerUrls })),
      [
        {
          id: server.memberId,
          name: "default",
          clientUrls: [`http://${server.addresses.client[0]}`],
          peerUrls: ["http://localhost:2380"],
        },
      ],
    );
  });

  it("keeps its keys and ids across a restart with a different cluster token", async () => {
    const first = await fixture.start();
    await fixture.connect(first).kv.put("a", "1");
    await first.close();
    const second = await fixture.start({ "initial-cluster-token": "another" });
    assert.equal(second.memberId, first.memberId);
    assert.equal(second.clusterId, first.clusterId);
    assert.equal((await fixture.connect(second).get("a"))?.value.toString(), "1");
  });

  it("keeps its keys across a restart with RocksDB, and fails to start with the other engine", async function () {
    skipIf(this, rocksSkipReason);
    const first = await fixture.start({ storage: "rocksdb" });
    const client = fixture.connect(first);
    for (let i = 0; i < 50; i++) await client.kv.put(`k${i}`, `${i}`);
    await client.kv.delete("k1");
    await first.close();
    await assert.rejects(fixture.start(), (error: Error & { hint?: string }) => {
      assert.match(error.message, /created with --storage rocksdb, .* started with --storage memory/);
      assert.match(error.hint ?? "", /snapshot save .* snapshot restore .*--storage memory/s);
      return true;
    });
    const again = fixture.connect(await fixture.start({ storage: "rocksdb" }));
    assert.equal((await again.get("k49"))?.value.toString(), "49");
    assert.equal(await again.get("k1"), undefined);
    await again.kv.put("k1", "rewritten");
    assert.equal((await again.get("k1"))?.value.toString(), "rewritten");
  });

  it("restarts after a snapshot with RocksDB and a separate WAL directory", async function () {
    skipIf(this, rocksSkipReason);
    const flags = { storage: "rocksdb", "wal-dir": join(fixture.folder, "wal"), "snapshot-count": "10" };
    const first = await fixture.start(flags);
    const client = fixture.connect(first);
    for (let i = 0; i < 200; i++) await client.kv.put(`k${i}`, `${i}`);
    await first.close();
    const again = fixture.connect(await fixture.start(flags));
    assert.equal((await again.get("k199"))?.value.toString(), "199");
  });

  it("has a single-member cluster at the latest cluster version before it serves clients", async () => {
    const server = await fixture.start();
    const metadata = readFileSync(join(fixture.folder, "data", "member", "metadata"), "utf8");
    assert.equal(JSON.parse(metadata).format, 1 + clusterVersionKnown);
    const version = await fetch(`http://${server.addresses.client[0]}/version`);
    assert.deepEqual(await version.json(), { etcdserver: "3.7.4", etcdcluster: "3.7.0", storage: "3.7.0" });
    const { version: own, storageVersion } = await fixture.connect(server).maintenance.status();
    assert.deepEqual([own, storageVersion], ["3.7.4", "3.7.0"]);
  });

  it("lists a second member that has not joined yet as a learner, although MemberAdd reports it as a voter", async () => {
    const { cluster } = fixture.connect(await fixture.start());
    const { member, members } = await cluster.memberAdd(["http://127.0.0.1:46017"]);
    assert.equal(member.isLearner, false);
    for (const listed of [members, (await cluster.memberList()).members])
      assert.equal(listed.find(({ id }) => id === member.id)?.isLearner, true);
  });

  it("adds a member again immediately after a member with the same peer URL was removed", async () => {
    const { cluster } = fixture.connect(await fixture.start());
    const ids = new Set<bigint>();
    for (let i = 0; i < 5; i++) {
      const { member } = await cluster.memberAdd(["http://127.0.0.1:1"], { learner: true });
      await cluster.memberRemove(member.id);
      ids.add(member.id);
    }
    assert.equal(ids.size, 5);
  });

  it("rejects --force-new-cluster on another member's data directory and leaves the membership unchanged", async () => {
    const first = await fixture.start();
    const peerUrl = "http://127.0.0.1:46017";
    await fixture.connect(first).cluster.memberAdd([peerUrl], { learner: true });
    await first.close();
    const flags = {
      name: "second",
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": `second=${peerUrl}`,
    };
    await assert.rejects(
      fixture.start({ ...flags, "force-new-cluster": true }),
      usageError(/is the data directory of member default .* the flags describe member/),
    );
    const again = await fixture.start();
    assert.equal((await fixture.connect(again).cluster.memberList()).members.length, 2);
  });

  it("applies --force-new-cluster once, and again only after a start without it", async () => {
    /** Starts the member, and returns the number of members before it adds a learner. */
    async function startAndGrow(isForced: boolean): Promise<number> {
      const server = await fixture.start({ "force-new-cluster": isForced, "max-learners": 9 });
      const { cluster } = fixture.connect(server);
      const { members } = await cluster.memberList();
      await cluster.memberAdd([`http://127.0.0.1:${await freePort()}`], { learner: true });
      await server.close();
      return members.length;
    }
    const counts: number[] = [];
    for (const isForced of [false, true, true, true, false, true]) counts.push(await startAndGrow(isForced));
    assert.deepEqual(counts, [1, 1, 2, 3, 4, 1]);
    assert.equal(
      fixture.logged().filter((line) => line.startsWith("ignoring --force-new-cluster")).length,
      2,
    );
  });

  it("fails to start a wiped member when a peer reports that the member has run before", async () => {
    const [first, second] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`) as [
      string,
      string,
    ];
    const flags = (name: string, url: string, token: string) => ({
      name,
      "data-dir": join(fixture.folder, name),
      "initial-cluster-token": token,
      "listen-peer-urls": url,
      "initial-advertise-peer-urls": url,
      "initial-cluster": `first=${first},second=${second}`,
    });
    const starts = [flags("first", first, "t"), flags("second", second, "t")];
    for (const server of await Promise.all(starts.map((each) => fixture.start(each)))) await server.close();
    // With another token, the flags define a different cluster id, as they would if the peers had been
    // restored from a backup.
    for (const token of ["t", "another"]) {
      rmSync(join(fixture.folder, "second"), { recursive: true });
      const wiped = startServer(fixture.config(flags("second", second, token)));
      await until(
        () => existsSync(join(fixture.folder, "second", "member")),
        "the wiped member is waiting for its peer",
        5_000,
      );
      const stopFirst = new AbortController();
      const back = startServer(fixture.config(flags("first", first, "t")), stopFirst.signal);
      await assert.rejects(wiped, usageError(/has already been bootstrapped/), token);
      assert.ok(!existsSync(join(fixture.folder, "second", "member")), token);
      stopFirst.abort();
      await assert.rejects(back);
    }
  });

  it("starts with corrected flags after a first attempt with a busy peer port or a mistyped peer URL", async () => {
    const [taken, free, unreachable] = (await freePorts(3)).map(
      (port) => `http://127.0.0.1:${port}`,
    ) as string[];
    const at = (url: string) => ({ "listen-peer-urls": url, "initial-advertise-peer-urls": url });
    const other = await fixture.start({ "data-dir": join(fixture.folder, "other"), ...at(taken!) });
    await assert.rejects(fixture.start(at(taken!)), usageError(/^cannot listen: .*EADDRINUSE/));
    assert.ok(!existsSync(join(fixture.folder, "data", "member")));
    const stopWaiting = new AbortController();
    const ownLog = join(fixture.folder, "waiting.log");
    const mistyped = {
      ...at(free!),
      "initial-cluster": `default=${free},second=${unreachable}`,
      "log-outputs": ownLog,
    };
    const waiting = startServer(fixture.config(mistyped), stopWaiting.signal);
    const isWaiting = () =>
      existsSync(ownLog) && /"waitsFor":\["second"\]/.test(readFileSync(ownLog, "utf8"));
    await until(isWaiting, "the member is waiting for its peer");
    stopWaiting.abort();
    await assert.rejects(waiting);
    assert.ok(existsSync(join(fixture.folder, "data", "member")));
    const server = await fixture.start(at(free!));
    assert.notEqual(server.memberId, other.memberId);
    await fixture.connect(server).kv.put("a", "1");
  });

  it("rejects a data directory that another server is using, without disturbing that server", async () => {
    const server = await fixture.start();
    await assert.rejects(fixture.start(), usageError(/data/));
    await fixture.connect(server).kv.put("a", "1");
  });

  it("reports a port that is in use with a hint, and releases the data directory", async () => {
    const server = await fixture.start();
    const taken = `http://${server.addresses.client[0]}`;
    const other = join(fixture.folder, "other");
    await assert.rejects(
      fixture.start({ "data-dir": other, "listen-client-urls": taken }),
      (error: Error & { hint?: string }) => {
        assert.match(error.message, /^cannot listen: .*EADDRINUSE/);
        assert.match(error.hint ?? "", /--listen-client-urls/);
        return true;
      },
    );
    await fixture.start({ "data-dir": other });
  });

  it("reports a listen address that does not belong to this host", async () => {
    await assert.rejects(
      fixture.start({ "listen-client-urls": "http://192.0.2.1:0" }),
      usageError(/^cannot listen: .*EADDRNOTAVAIL/),
    );
  });

  it("reports a corrupt WAL and leaves the file unchanged", async () => {
    await (await fixture.start()).close();
    const folder = join(fixture.folder, "data/member/wal");
    const path = join(folder, readdirSync(folder).sort()[0] ?? "");
    const corrupt = readFileSync(path);
    corrupt[20]! ^= 1;
    writeFileSync(path, corrupt);
    await assert.rejects(fixture.start(), (error: Error) => {
      assert.ok(error instanceof StorageFailure);
      assert.match(error.message, /wal/);
      assert.notEqual(error.hint, "");
      return true;
    });
    assert.deepEqual(readFileSync(path), corrupt);
  });

  it("accepts only TLS on an https listen URL", async () => {
    const server = await fixture.start({
      "listen-client-urls": "https://127.0.0.1:0",
      "cert-file": tlsFile("cert"),
      "key-file": tlsFile("key"),
    });
    const client = fixture.connect(server, { ca: readFileSync(tlsFile("cert")) });
    await client.kv.put("a", "1");
    assert.equal((await client.get("a"))?.value.toString(), "1");
    await assert.rejects(fetch(`http://${server.addresses.client[0]}/health`));
  });

  it("reports the file name if the certificate file is missing or invalid", async () => {
    const listen = { "listen-client-urls": "https://127.0.0.1:0", "key-file": tlsFile("key") };
    const missing = join(fixture.folder, "missing.pem");
    await assert.rejects(fixture.start({ ...listen, "cert-file": missing }), usageError(/missing\.pem/));
    const noCertificate = join(fixture.folder, "no-certificate.pem");
    writeFileSync(noCertificate, "no certificate");
    await assert.rejects(
      fixture.start({ ...listen, "cert-file": noCertificate }),
      usageError(/no-certificate\.pem/),
    );
  });

  it("serves metrics and the short key paths (/KEY) on separate ports with --listen-metrics-urls and --port", async () => {
    const server = await fixture.start({
      "listen-metrics-urls": "http://127.0.0.1:0",
      port: 0,
    });
    const metrics = await (await fetch(`http://${server.addresses.metrics[0]}/metrics`)).text();
    assert.match(metrics, /^etcd_server_has_leader 1$/m);
    const key = `http://${server.addresses.keys}/a`;
    await fetch(key, { method: "PUT", body: "1" });
    assert.equal((await fixture.connect(server).get("a"))?.value.toString(), "1");
    assert.equal((await fetch(`http://${server.addresses.metrics[0]}/a`)).status, 404);
  });

  it("runs automatic compaction if configured, and writes the expected startup messages to the log", async () => {
    const server = await fixture.start({
      "auto-compaction-mode": "periodic",
      "auto-compaction-retention": "1s",
      "unsafe-no-fsync": true,
      "bootstrap-defrag-threshold-megabytes": 1_000,
      "warning-unary-request-duration": "1ns",
      "log-format": "json",
    });
    const client = fixture.connect(server);
    for (let i = 0; i < 10; i++) await client.kv.put("a", `${i}`);
    await until(() => fixture.logged().includes("completed auto periodic compaction"));
    assert.ok(fixture.logged().some((message) => message.includes("unsafe-no-fsync")));
    for (const message of [
      "starting a MetaStore server",
      "Skipping defragmentation",
      "serving client traffic insecurely; this is strongly discouraged!",
      "ready to serve client requests",
      "request stats",
    ]) {
      assert.ok(fixture.logged().includes(message), message);
    }
  });

  it("responds to a write that is still waiting for the disk when the grace period of a shutdown ends", async function () {
    this.timeout(60_000);
    const port = await freePort();
    const failpoints = { address: { host: "127.0.0.1", port }, terms: "" };
    const server = await startServer({ ...fixture.config(), failpoints });
    try {
      const client = fixture.connect(server);
      const metrics = async () => (await fetch(`http://${server.addresses.client[0]}/metrics`)).text();
      // The first requests load modules, which can take longer than the delay below.
      await Promise.all([client.kv.put("a", "0"), metrics()]);
      await fetch(`http://127.0.0.1:${port}/raftAfterSave`, { method: "PUT", body: '1*sleep("1400ms")' });
      let isSettled = false;
      const put = client.kv.put("a", "1").finally(() => {
        isSettled = true;
      });
      const closeOncePending = async (): Promise<void> => {
        while (!/^etcd_server_proposals_pending 1$/m.test(await metrics()))
          assert.equal(isSettled, false, "the write finished before the shutdown began");
        await server.close();
      };
      await Promise.all([put, closeOncePending()]);
    } finally {
      await server.close();
    }
  });

  it("closes only once when close() is called repeatedly, and stops serving", async () => {
    const server = await fixture.start();
    const client = fixture.connect(server);
    await client.kv.put("a", "1");
    await Promise.all([server.close(), server.close()]);
    await server.close();
    await assert.rejects(fetch(`http://${server.addresses.client[0]}/health`));
    assert.equal(fixture.logged().filter((message) => message === "closed etcd server").length, 1);
  });
});
