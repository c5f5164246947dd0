import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import { Etcd3 } from "etcd3";
import { connect, MetaStoreClient, UsageError } from "../../../src/index.ts";
import {
  type ClusterOptions,
  startCluster,
  type TestCluster,
  type TestMember,
} from "../../../src/testing/index.ts";
import { isBlocked, until } from "../../support/harness/polling.ts";

describe("The in-process test cluster (startCluster)", function () {
  this.timeout(60_000);
  const clusters: TestCluster[] = [];
  const start = async (options?: ClusterOptions): Promise<TestCluster> => {
    const cluster = await startCluster(options);
    clusters.push(cluster);
    return cluster;
  };
  afterEach(() => Promise.all(clusters.splice(0).map((cluster) => cluster.close())));

  const clientOf = (cluster: TestCluster, { endpoint }: TestMember): MetaStoreClient =>
    cluster.connect({ endpoints: endpoint, timeoutMs: 30_000 });
  const read = async (client: MetaStoreClient, key: string, serializable = false) =>
    (await client.get(key, { serializable }))?.string();

  it("runs several independent clusters at once", async () => {
    const [one, three] = await Promise.all([start(), start({ members: 3 })]);
    assert.deepEqual([one.endpoints.length, three.endpoints.length], [1, 3]);
    assert.ok(one.connect() instanceof MetaStoreClient);
    await three.connect().kv.put("a", "three");
    assert.equal(await read(one.connect(), "a"), undefined);
    for (const member of three.members) assert.equal(await read(clientOf(three, member), "a"), "three");
  });

  it("advertises the endpoints, names and ids of its members", async () => {
    const cluster = await start({ members: 3 });
    const { members } = await cluster.connect().cluster.memberList();
    assert.deepEqual(
      members.map(({ name, id, clientUrls }) => `${name} ${id} ${clientUrls}`).sort(),
      cluster.members.map(({ name, id, endpoint }) => `${name} ${id} http://${endpoint}`),
    );
  });

  it("serves the npm etcd3 client and the JSON gateway", async () => {
    const cluster = await start();
    const etcd3 = new Etcd3({ hosts: [...cluster.endpoints] });
    await etcd3.put("a").value("b");
    etcd3.close();
    const body = JSON.stringify({ key: btoa("a") });
    const response = await fetch(`http://${cluster.endpoints[0]}/v3/kv/range`, { method: "POST", body });
    assert.match(await response.text(), new RegExp(`"value":"${btoa("b")}"`));
  });

  it("kills a leader without a leadership transfer, and restarts it with its data and endpoint", async () => {
    const lines: string[] = [];
    const cluster = await start({ members: 3, log: (line) => lines.push(line) });
    const leader = await cluster.leader();
    const client = clientOf(cluster, leader);
    await client.kv.put("large", "x".repeat(1_000_000));
    await leader.kill();
    await assert.rejects(client.get("large", { timeoutMs: 50 }));
    const next = await cluster.leader();
    assert.notEqual(next, leader);
    await clientOf(cluster, next).kv.put("a", "while down");
    assert.ok(lines.some((line) => line.includes("leader elected")));
    assert.deepEqual(
      lines.filter((line) => /transfer|closing etcd server/i.test(line)),
      [],
    );
    await leader.restart();
    assert.equal(await read(client, "a", true), "while down");
    assert.equal((await read(client, "large", true))?.length, 1_000_000);
  });

  it("restarts the members one by one after all were killed", async () => {
    const cluster = await start({ members: 3 });
    await cluster.connect().kv.put("a", "kept");
    for (const member of cluster.members) await member.kill();
    await assert.rejects(cluster.leader(), /no majority can elect a leader without m1, m2, m3/);
    for (const member of cluster.members) await member.restart();
    for (const member of cluster.members) assert.equal(await read(clientOf(cluster, member), "a"), "kept");
  });

  it("lets an isolated leader serve only stale reads until it is healed", async () => {
    const cluster = await start({ members: 3 });
    const leader = await cluster.leader();
    const client = clientOf(cluster, leader);
    await client.kv.put("a", "old");
    await leader.isolate();
    await clientOf(cluster, await cluster.leader()).kv.put("a", "new");
    await assert.rejects(client.get("a", { timeoutMs: 100 }));
    assert.equal(await read(client, "a", true), "old");
    await leader.heal();
    assert.equal(await read(client, "a"), "new");
  });

  it("holds the requests to a paused leader, and responds to them after it resumes", async () => {
    const cluster = await start({ members: 3 });
    const leader = await cluster.leader();
    const client = clientOf(cluster, leader);
    await client.kv.put("a", "old");
    await leader.pause();
    let hasResponded = false;
    const held = read(client, "a", true).finally(() => {
      hasResponded = true;
    });
    await clientOf(cluster, await cluster.leader()).kv.put("a", "new");
    assert.equal(hasResponded, false);
    await leader.resume();
    await held;
    assert.equal(await read(client, "a"), "new");
  });

  it("compacts the history on every member", async () => {
    const cluster = await start({ members: 3 });
    const first = (await cluster.connect().kv.put("a", "1")).header.revision;
    await cluster.connect().kv.put("a", "2");
    assert.equal(await cluster.compact(), first + 1);
    assert.equal(await cluster.compact(), first + 1);
    for (const member of cluster.members) {
      const old = clientOf(cluster, member).get("a", { revision: first, serializable: true });
      await assert.rejects(old, /has been compacted/);
    }
    await assert.rejects(cluster.compact(99), /compact\(99\): .*future revision/);
  });

  it("can expire a lease and compact the history on request, even if authentication is enabled", async () => {
    const cluster = await start();
    const client = cluster.connect();
    const { id } = await client.leases.grant(600);
    await client.kv.put("a", "1", { lease: id });
    await client.auth.userAdd("root", "secret");
    await client.auth.userGrantRole("root", "root");
    await client.auth.enable();
    await cluster.expireLease(id);
    await cluster.compact();
    assert.equal(await read(cluster.connect({ user: { name: "root", password: "secret" } }), "a"), undefined);
    await assert.rejects(cluster.expireLease(id), /lease not found/);
  });

  it("expires the lease of a lock, a leadership or a session", async () => {
    const cluster = await start();
    const client = cluster.connect();
    for (const holder of [await client.lock("a"), await client.election("b").campaign("")]) {
      await cluster.expireLease(holder);
      assert.equal(await read(client, holder.key), undefined);
      await until(() => holder.signal.aborted);
    }
    const session = client.session();
    await assert.rejects(cluster.expireLease(session), /the session has no lease/);
    await session.register("c", "");
    await Promise.all([once(session, "restored"), cluster.expireLease(session)]);
    await assert.rejects(cluster.expireLease("a" as never), /must be a lease, a lock/);
  });

  it("can fast-forward lease expiry, with an effect that survives a leader change but does not shorten later leases", async () => {
    const cluster = await start({ members: 3 });
    const leader = await cluster.leader();
    const client = clientOf(cluster, leader);
    const grant = async (key: string, ttl: number): Promise<void> => {
      await client.kv.put(key, "1", { lease: (await client.leases.grant(ttl)).id });
    };
    const keys = async (): Promise<string[]> => {
      const reader = clientOf(cluster, await cluster.leader());
      const values = await Promise.all(
        ["short", "long", "later"].map(async (key) => (await read(reader, key)) && key),
      );
      return values.filter((key) => key !== undefined);
    };
    await grant("short", 600);
    await grant("long", 1_000);
    await cluster.advanceLeaseTime(700_000);
    await grant("later", 600);
    assert.deepEqual(await keys(), ["long", "later"]);
    await leader.kill();
    await cluster.advanceLeaseTime(400_000);
    assert.deepEqual(await keys(), ["later"]);
  });

  it("drops client connections, after which a watch resumes", async () => {
    const cluster = await start();
    const watcher = cluster.connect().watch("a");
    await watcher.created;
    const socket = connectTcp(Number(cluster.endpoints[0]?.split(":")[1]), "127.0.0.1");
    socket.write("GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await once(socket, "data");
    socket.on("error", () => {}).resume();
    await cluster.dropConnections();
    await until(() => socket.closed, "the connection closes, before its idle timeout", 30_000);
    await cluster.connect().kv.put("a", "1");
    assert.equal((await watcher[Symbol.asyncIterator]().next()).value?.type, "put");
  });

  it("cuts off one client on its open and new connections, until it is reconnected", async () => {
    const cluster = await start();
    const other = cluster.connect();
    const connected = cluster.connect({ timeoutMs: 30_000 });
    const unconnected = connect({ endpoints: cluster.endpoints, timeoutMs: 30_000 });
    await connected.ready();
    const watcher = connected.watch("a");
    await watcher.created;
    const reconnects = [await cluster.cutOff(connected), await cluster.cutOff(unconnected)];
    const pending = [watcher[Symbol.asyncIterator]().next(), connected.get("a"), unconnected.get("a")];
    await other.put("a", "1");
    for (const each of pending) assert.ok(await isBlocked(each));
    for (const reconnect of reconnects) await reconnect();
    await Promise.all(pending).finally(() => unconnected.destroy());
  });

  it("does not deliver the write of a client that is closed while it is cut off", async () => {
    const cluster = await start();
    const client = cluster.connect();
    await client.ready();
    await cluster.cutOff(client);
    const write = client.put("a", "1");
    assert.ok(await isBlocked(write));
    client.destroy();
    await assert.rejects(write, { outcome: "unknown" });
    await cluster.members[0].resume();
    assert.equal(await read(cluster.connect(), "a"), undefined);
  });

  it("rejects cutting off what is not a client of the cluster", async () => {
    const cluster = await start();
    await assert.rejects(cluster.cutOff(connect("127.0.0.1:1")), /127.0.0.1:1 is not a member/);
    await assert.rejects(cluster.cutOff(cluster.connect().namespace("a/") as never), /must be a client/);
  });

  it("closes while members are paused, isolated and restarting, and ends its clients", async () => {
    const cluster = await start({ members: 3 });
    const client = cluster.connect();
    await cluster.members[0].pause();
    await cluster.members[1]?.isolate();
    await cluster.members[2]?.restart();
    const restart = assert.rejects(cluster.members[1]!.restart(), /was killed|closed/);
    await cluster[Symbol.asyncDispose]();
    await restart;
    await assert.rejects(client.get("a"), /closed/);
    assert.throws(() => cluster.connect(), /is closed/);
    await assert.rejects(cluster.members[0].restart(), /the cluster is closed/);
  });

  it("reports the fatal error of a removed member, while the other members keep serving", async () => {
    let report: (text: string) => void = () => {};
    const reported = new Promise<string>((resolve) => {
      report = resolve;
    });
    const flags = { "strict-reconfig-check": false };
    const cluster = await start({
      members: 3,
      flags,
      onFatal: (error, name) => report(`${name}: ${error.message}`),
    });
    const leader = await cluster.leader();
    const removed = cluster.members.find((member) => member !== leader)!;
    await clientOf(cluster, leader).cluster.memberRemove(removed.id);
    assert.match(await reported, new RegExp(`^${removed.name}: .*removed`));
    await clientOf(cluster, leader).kv.put("a", "1");
  });

  for (const role of ["leader", "follower"])
    it(`confirms the removal of a ${role} to a client of that member`, async () => {
      const flags = { "strict-reconfig-check": false };
      const cluster = await start({ members: 3, flags, onFatal: () => {} });
      const leader = await cluster.leader();
      const removed = role === "leader" ? leader : cluster.members.find((member) => member !== leader)!;
      const { members } = await clientOf(cluster, removed).cluster.memberRemove(removed.id);
      assert.deepEqual(
        members.map(({ name }) => name).sort(),
        cluster.members.filter((member) => member !== removed).map(({ name }) => name),
      );
    });

  it("reports a member's fatal error by rejecting close() if there is no onFatal callback", async () => {
    let isBroken = false;
    const log = (line: string): void => {
      if (isBroken && line.includes("ready to serve")) throw new Error("the log is broken");
    };
    const cluster = await startCluster({ log });
    isBroken = true;
    await assert.rejects(cluster.members[0].restart(), /the log is broken/);
    isBroken = false;
    await assert.rejects(cluster.close(), /the log is broken/);
  });

  it("rejects invalid options and names them", async () => {
    await assert.rejects(startCluster({ members: 0 }), /members must be an integer from 1 to 9, not 0/);
    await assert.rejects(startCluster({ size: 3 } as ClusterOptions), /unknown option "size"/);
    await assert.rejects(startCluster({ flags: { "data-dir": "x" } }), /remove "data-dir" from the flags/);
    await assert.rejects(startCluster({ flags: { "max-txn-ops": "many" } }), UsageError);
  });
});
