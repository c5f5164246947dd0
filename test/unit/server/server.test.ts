import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { StorageFailure } from "../../../src/lib/errors.ts";
import { limits } from "../../../src/lib/limits.ts";
import { startServer } from "../../../src/server/server.ts";
import { clusterVersionKnown } from "../../../src/server/state/index.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { until } from "../../e2e/cluster/harness/index.ts";
import { freePorts } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { saying } from "./config/config-fixture.ts";
import { ServerWorld, tlsFile } from "./server-fixture.ts";

describe("A server", () => {
  let world: ServerWorld;

  beforeEach(() => {
    world = new ServerWorld();
  });

  afterEach(() => world.end());

  it("stores and gives back over gRPC, and answers HTTP on the same port", async () => {
    const server = await world.start();
    const client = world.connect(server);
    await client.kv.put("a", "1");
    assert.equal((await client.kv.get("a"))?.value.toString(), "1");
    const health = await fetch(`http://${server.addresses.client[0]}/health`);
    assert.deepEqual(await health.json(), { health: "true", reason: "" });
  });

  it("has no JSON gateway with --enable-grpc-gateway=false, and serves the rest of that port", async () => {
    const server = await world.start({ "enable-grpc-gateway": "false" });
    const origin = `http://${server.addresses.client[0]}`;
    for (const path of ["/v3/kv/put", "/v3beta/kv/put"]) {
      const answer = await fetch(origin + path, { method: "POST", body: '{"key":"YQ=="}' });
      assert.deepEqual([answer.status, await answer.text()], [404, "404 page not found\n"]);
    }
    assert.equal(await world.connect(server).kv.get("a"), undefined);
    assert.equal((await fetch(`${origin}/health`)).status, 200);
  });

  it("nests transactions as deep as etcd 3.7.4: 128 around a put, 129 around nothing", async () => {
    const server = await world.start();
    const answerTo = async (levels: number, innermost: object): Promise<string | number> => {
      let txn = innermost;
      for (let level = 1; level < levels; level++) txn = { success: [{ request_txn: txn }] };
      const url = `http://${server.addresses.client[0]}/v3/kv/txn`;
      const answer = await fetch(url, { method: "POST", body: JSON.stringify(txn) });
      const text = await answer.text();
      return answer.ok ? text.split("response_txn").length : JSON.parse(text).message;
    };
    const put = { success: [{ request_put: { key: btoa("a"), value: btoa("deep") } }] };
    const tooMany = "etcdserver: too many operations in txn request";
    assert.deepEqual([await answerTo(128, put), await answerTo(129, put)], [128, tooMany]);
    assert.deepEqual([await answerTo(129, {}), await answerTo(130, {})], [129, tooMany]);
    await server.close();
    assert.equal((await world.connect(await world.start()).kv.get("a"))?.value.toString(), "deep");
  });

  it("refuses a request above requestSizeBytesMax in etcd's words, and one above grpcOverheadBytes more in gRPC's", async () => {
    const client = world.connect(await world.start());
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

  it("has etcd's ids when it is started without flags, and tells clients the port it has", async () => {
    const server = await world.start();
    assert.equal(server.memberId.toString(16), "8e9e05c52164694d");
    assert.equal(server.clusterId.toString(16), "cdf818194e3a8c32");
    const { members } = await world.connect(server).cluster.memberList();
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

  it("finds its keys and its identity again after a restart, whatever the flags say then", async () => {
    const first = await world.start();
    await world.connect(first).kv.put("a", "1");
    await first.close();
    const second = await world.start({ "initial-cluster-token": "another" });
    assert.equal(second.memberId, first.memberId);
    assert.equal(second.clusterId, first.clusterId);
    assert.equal((await world.connect(second).kv.get("a"))?.value.toString(), "1");
  });

  it("finds its keys again with its records on disk, and refuses to start with the other engine", async function () {
    skipIf(this, rocksSkipReason);
    const first = await world.start({ storage: "rocksdb" });
    const client = world.connect(first);
    for (let i = 0; i < 50; i++) await client.kv.put(`k${i}`, `${i}`);
    await client.kv.delete("k1");
    await first.close();
    await assert.rejects(world.start(), (error: Error & { hint?: string }) => {
      assert.match(error.message, /kept by --storage rocksdb, .* started with --storage memory/);
      assert.match(error.hint ?? "", /snapshot save .* snapshot restore .*--storage memory/s);
      return true;
    });
    const again = world.connect(await world.start({ storage: "rocksdb" }));
    assert.equal((await again.kv.get("k49"))?.value.toString(), "49");
    assert.equal(await again.kv.get("k1"), undefined);
    await again.kv.put("k1", "anew");
    assert.equal((await again.kv.get("k1"))?.value.toString(), "anew");
  });

  it("alone is at the newest cluster version when it serves, and lets no older build at its data then", async () => {
    const server = await world.start();
    const metadata = readFileSync(join(world.folder, "data", "member", "metadata"), "utf8");
    assert.equal(JSON.parse(metadata).format, 1 + clusterVersionKnown);
    const version = await fetch(`http://${server.addresses.client[0]}/version`);
    assert.deepEqual(await version.json(), { etcdserver: "3.7.4", etcdcluster: "3.7.0", storage: "3.7.0" });
    const { version: own, storageVersion } = await world.connect(server).maintenance.status();
    assert.deepEqual([own, storageVersion], ["3.7.4", "3.7.0"]);
  });

  it("answers that it has added the voter that was asked for, and lists it as the learner that it is until it has come", async () => {
    const { cluster } = world.connect(await world.start());
    const { member, members } = await cluster.memberAdd(["http://127.0.0.1:46017"]);
    assert.equal(member.isLearner, false);
    for (const listed of [members, (await cluster.memberList()).members])
      assert.equal(listed.find(({ id }) => id === member.id)?.isLearner, true);
  });

  it("is not forced to go on alone with the data directory of another member, which stays as it is", async () => {
    const first = await world.start();
    const peerUrl = "http://127.0.0.1:46017";
    await world.connect(first).cluster.memberAdd([peerUrl], { learner: true });
    await first.close();
    const flags = {
      name: "second",
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": `second=${peerUrl}`,
    };
    await assert.rejects(
      world.start({ ...flags, "force-new-cluster": true }),
      saying(/is the data directory of member default .* the flags are those of member/),
    );
    const again = await world.start();
    assert.equal((await world.connect(again).cluster.memberList()).members.length, 2);
  });

  it("that has lost its data is told so by who comes up after it, and leaves no directory in the way", async () => {
    const [first, second] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`) as [
      string,
      string,
    ];
    const flags = (name: string, url: string, token: string) => ({
      ...{ name, "data-dir": join(world.folder, name), "initial-cluster-token": token },
      ...{ "listen-peer-urls": url, "initial-advertise-peer-urls": url },
      "initial-cluster": `first=${first},second=${second}`,
    });
    const starts = [flags("first", first, "t"), flags("second", second, "t")];
    for (const server of await Promise.all(starts.map((each) => world.start(each)))) await server.close();
    // With another token its flags make another cluster, as they do beside members that were restored from a backup.
    for (const token of ["t", "another"]) {
      rmSync(join(world.folder, "second"), { recursive: true });
      const wiped = startServer(world.config(flags("second", second, token)));
      await until("it waits for the other", 5_000, () => existsSync(join(world.folder, "second", "member")));
      const away = new AbortController();
      const back = startServer(world.config(flags("first", first, "t")), away.signal);
      await assert.rejects(wiped, saying(/has already been bootstrapped/), token);
      assert.ok(!existsSync(join(world.folder, "second", "member")), token);
      away.abort();
      await assert.rejects(back);
    }
  });

  it("goes by its new flags after a start that found its peer port taken, or waited for a mistyped address", async () => {
    const [taken, free, nobody] = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`) as string[];
    const at = (url: string) => ({ "listen-peer-urls": url, "initial-advertise-peer-urls": url });
    const other = await world.start({ "data-dir": join(world.folder, "other"), ...at(taken!) });
    await assert.rejects(world.start(at(taken!)), saying(/^cannot listen: .*EADDRINUSE/));
    assert.ok(!existsSync(join(world.folder, "data", "member")));
    const ending = new AbortController();
    const ownLog = join(world.folder, "waiting.log");
    const mistyped = {
      ...{ ...at(free!), "initial-cluster": `default=${free},second=${nobody}` },
      "log-outputs": ownLog,
    };
    const waiting = startServer(world.config(mistyped), ending.signal);
    const isWaiting = () => existsSync(ownLog) && /PreVote/.test(readFileSync(ownLog, "utf8"));
    await until("it waits for the other", 5_000, isWaiting);
    ending.abort();
    await assert.rejects(waiting);
    assert.ok(existsSync(join(world.folder, "data", "member")));
    const server = await world.start(at(free!));
    assert.notEqual(server.memberId, other.memberId);
    await world.connect(server).kv.put("a", "1");
  });

  it("refuses a data directory that another server uses, and does not disturb that one", async () => {
    const server = await world.start();
    await assert.rejects(world.start(), saying(/data/));
    await world.connect(server).kv.put("a", "1");
  });

  it("says which port is in use and what to do, and lets go of its data directory", async () => {
    const server = await world.start();
    const taken = `http://${server.addresses.client[0]}`;
    const other = join(world.folder, "other");
    await assert.rejects(
      world.start({ "data-dir": other, "listen-client-urls": taken }),
      (error: Error & { hint?: string }) => {
        assert.match(error.message, /^cannot listen: .*EADDRINUSE/);
        assert.match(error.hint ?? "", /--listen-client-urls/);
        return true;
      },
    );
    await world.start({ "data-dir": other });
  });

  it("says so when an address is not its own to listen on", async () => {
    await assert.rejects(
      world.start({ "listen-client-urls": "http://192.0.2.1:0" }),
      saying(/^cannot listen: .*EADDRNOTAVAIL/),
    );
  });

  it("names the damage when its data cannot be trusted, and leaves the files as they are", async () => {
    await (await world.start()).close();
    const folder = join(world.folder, "data/member/wal");
    const path = join(folder, readdirSync(folder).sort()[0] ?? "");
    const damaged = readFileSync(path);
    damaged[20]! ^= 1;
    writeFileSync(path, damaged);
    await assert.rejects(world.start(), (error: Error) => {
      assert.ok(error instanceof StorageFailure);
      assert.match(error.message, /wal/);
      assert.notEqual(error.hint, "");
      return true;
    });
    assert.deepEqual(readFileSync(path), damaged);
  });

  it("serves TLS alone where the URL says https", async () => {
    const server = await world.start({
      "listen-client-urls": "https://127.0.0.1:0",
      "cert-file": tlsFile("cert"),
      "key-file": tlsFile("key"),
    });
    const client = world.connect(server, { ca: readFileSync(tlsFile("cert")) });
    await client.kv.put("a", "1");
    assert.equal((await client.kv.get("a"))?.value.toString(), "1");
    await assert.rejects(fetch(`http://${server.addresses.client[0]}/health`));
  });

  it("says which certificate it cannot read or use", async () => {
    const listen = { "listen-client-urls": "https://127.0.0.1:0", "key-file": tlsFile("key") };
    const missing = join(world.folder, "missing.pem");
    await assert.rejects(world.start({ ...listen, "cert-file": missing }), saying(/missing\.pem/));
    const noCertificate = join(world.folder, "no-certificate.pem");
    writeFileSync(noCertificate, "no certificate");
    await assert.rejects(
      world.start({ ...listen, "cert-file": noCertificate }),
      saying(/no-certificate\.pem/),
    );
  });

  it("serves metrics and the plain key API on ports of their own when told to", async () => {
    const server = await world.start({
      "listen-metrics-urls": "http://127.0.0.1:0",
      port: 0,
    });
    const metrics = await (await fetch(`http://${server.addresses.metrics[0]}/metrics`)).text();
    assert.match(metrics, /^etcd_server_has_leader 1$/m);
    const key = `http://${server.addresses.keys}/a`;
    await fetch(key, { method: "PUT", body: "1" });
    assert.equal((await world.connect(server).kv.get("a"))?.value.toString(), "1");
    assert.equal((await fetch(`http://${server.addresses.metrics[0]}/a`)).status, 404);
  });

  it("compacts by itself when told to, and logs what it was started with and has ignored", async () => {
    const server = await world.start({
      "auto-compaction-mode": "periodic",
      "auto-compaction-retention": "1s",
      "unsafe-no-fsync": true,
      "bootstrap-defrag-threshold-megabytes": 1_000,
      "warning-unary-request-duration": "1ns",
      "log-format": "json",
    });
    const client = world.connect(server);
    for (let i = 0; i < 10; i++) await client.kv.put("a", `${i}`);
    const deadline = Date.now() + 10_000;
    const isCompacted = () => world.logged().includes("completed auto periodic compaction");
    while (!isCompacted() && Date.now() < deadline) await new Promise((resolve) => setTimeout(resolve, 50));
    assert.ok(isCompacted());
    assert.ok(world.logged().some((message) => message.includes("unsafe-no-fsync")));
    for (const message of [
      "starting an etcd server",
      "Skipping defragmentation",
      "serving client traffic without TLS",
      "ready to serve client requests",
      "request stats",
    ]) {
      assert.ok(world.logged().includes(message), message);
    }
  });

  it("closes once however often it is told to, and answers nothing afterwards", async () => {
    const server = await world.start();
    const client = world.connect(server);
    await client.kv.put("a", "1");
    await Promise.all([server.close(), server.close()]);
    await server.close();
    await assert.rejects(fetch(`http://${server.addresses.client[0]}/health`));
    assert.equal(world.logged().filter((message) => message === "closed the server").length, 1);
  });
});
