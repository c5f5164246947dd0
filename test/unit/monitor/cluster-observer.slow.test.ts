import assert from "node:assert/strict";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import * as library from "../../../src/client/index.ts";
import { encodeMemberListResponse, encodeStatusResponse, type Member } from "../../../src/codec/index.ts";
import { ClusterObserver } from "../../../src/monitor/cluster-observer.ts";
import { MetricsRequester } from "../../../src/monitor/metrics-request.ts";
import { until } from "../../support/harness/polling.ts";
import { type FakeServer, Rejection, startFakeServer, stopFakeServers } from "../client/fake-server.ts";

const clusterId = 0x7b89n;
const unavailable = 14;

/** Three fake members whose behaviour (respond, stay silent or fail) each test can set. */
class FakeCluster {
  readonly servers: FakeServer[] = [];
  readonly behaviour: ("responds" | "silent" | "fails")[] = ["responds", "responds", "responds"];
  readonly clusterIds = [clusterId, clusterId, clusterId];
  members: Member[] = [];
  leader = 1n;
  moved: bigint[] = [];

  static async start(): Promise<FakeCluster> {
    const cluster = new FakeCluster();
    for (const index of [0, 1, 2])
      cluster.servers.push(await startFakeServer({ unary: cluster.#scripts(index) }));
    cluster.members = cluster.servers.map(({ endpoint }, index) => ({
      id: BigInt(index + 1),
      name: `n${index + 1}`,
      peerUrls: [`http://127.0.0.1:${index + 1}`],
      clientUrls: [`http://${endpoint}`],
      isLearner: false,
    }));
    return cluster;
  }

  #scripts(index: number) {
    const header = () => ({
      clusterId: this.clusterIds[index]!,
      memberId: BigInt(index + 1),
      revision: 42,
      raftTerm: 3,
    });
    const behave = (reply: () => Buffer): Buffer | Promise<Buffer> => {
      if (this.behaviour[index] === "fails") throw new Rejection(unavailable, "read ECONNRESET");
      return this.behaviour[index] === "silent" ? new Promise<Buffer>(() => {}) : reply();
    };
    return {
      "Maintenance/Status": () =>
        behave(() =>
          encodeStatusResponse({
            header: header(),
            version: "3.6.0",
            dbSize: 100,
            leader: this.leader,
            raftIndex: 7,
            raftTerm: 3,
            raftAppliedIndex: 7,
            errors: [],
            dbSizeInUse: 50,
            isLearner: false,
            storageVersion: "3.6",
            dbSizeQuota: 1_000,
            downgradeInfo: undefined,
          }),
        ),
      "Cluster/MemberList": () =>
        behave(() => encodeMemberListResponse({ header: header(), members: this.members })),
      "Maintenance/MoveLeader": (request: Buffer) =>
        behave(() => {
          if (this.leader !== BigInt(index + 1)) throw new Rejection(9, "etcdserver: not leader");
          this.leader = BigInt(request[1]!);
          this.moved.push(this.leader);
          return Buffer.alloc(0);
        }),
    };
  }
}

describe("ClusterObserver (polls the members for the dashboard)", () => {
  let cluster: FakeCluster;
  const open: ClusterObserver[] = [];

  function observe(
    endpoints: string,
    sampleWaitMs = 60_000,
    timeoutMs = 60_000,
    graceMs = 0,
  ): ClusterObserver {
    const observer = new ClusterObserver({
      library,
      connect: { endpoints },
      sampleWaitMs,
      timeoutMs,
      graceMs,
    });
    open.push(observer);
    return observer;
  }

  beforeEach(async () => {
    cluster = await FakeCluster.start();
  });
  afterEach(() => {
    for (const observer of open.splice(0)) observer.close();
    stopFakeServers();
  });

  it("discovers all members through one endpoint and polls each at its own address", async () => {
    const sample = await observe(cluster.servers[0]!.endpoint).sample();
    assert.equal(sample.clusterId, "7b89");
    assert.deepEqual(
      sample.members.map(({ name, endpoint, status, failure }) => [
        name,
        endpoint,
        status?.revision,
        failure,
      ]),
      cluster.servers.map(({ endpoint }, i) => [`n${i + 1}`, endpoint, 42, undefined]),
    );
    assert.deepEqual(sample.members[0]!.status?.leaderId, "1");
  });

  it("prefers a configured endpoint to the address that the member advertises", async () => {
    cluster.members[1] = { ...cluster.members[1]!, clientUrls: ["http://127.0.0.1:1"] };
    const observer = observe(`${cluster.servers[0]!.endpoint},${cluster.servers[1]!.endpoint}`);
    const { members } = await observer.sample();
    assert.equal(members[1]!.endpoint, cluster.servers[1]!.endpoint);
    assert.equal(members[1]!.failure, undefined);
  });

  it("finishes a poll without waiting for an unresponsive member, and reports the failure once the request times out", async () => {
    const observer = observe(cluster.servers[0]!.endpoint, 300, 800);
    await observer.sample();
    cluster.behaviour[2] = "silent";
    const first = await observer.sample();
    assert.equal(first.members[2]!.failure, undefined, "the previous response is still valid");
    const failures = async () => (await observer.sample()).members.map(({ failure }) => failure);
    await until(async () => (await failures())[2]);
    assert.deepEqual(await failures(), [undefined, undefined, "request timed out"]);
    cluster.behaviour[2] = "responds";
    await until(async () => (await failures())[2] === undefined);
  });

  it('reports an unresponsive member as "late" only until a grace period ends', async () => {
    cluster.behaviour.fill("silent", 1);
    const lateFlags = async (graceMs: number): Promise<boolean[]> => {
      const observer = observe(cluster.servers[0]!.endpoint, 60_000, 800, graceMs);
      return (await observer.sample()).members.map(({ isLate }) => isLate);
    };
    assert.deepEqual(await Promise.all([lateFlags(600_000), lateFlags(1)]), [
      [false, true, true],
      [false, false, false],
    ]);
  });

  it("reports a member's failed request in the result of the next poll, with a short reason", async () => {
    const observer = observe(cluster.servers[0]!.endpoint);
    await observer.sample();
    cluster.behaviour[1] = "fails";
    const { members } = await observer.sample();
    assert.equal(members[1]!.failure, "connection closed");
  });

  it("gets the member list from another member if the first one fails", async () => {
    const observer = observe(cluster.servers[0]!.endpoint);
    await observer.sample();
    cluster.behaviour[0] = "fails";
    cluster.leader = 2n;
    cluster.members = cluster.members.slice(0, 2);
    for (const expected of [3, 2]) {
      const { members } = await observer.sample();
      if (expected === 2) assert.equal(members.length, 2);
    }
  });

  it("keeps the known members if none responds, and has no members if none ever did", async () => {
    const observer = observe(cluster.servers[0]!.endpoint);
    await observer.sample();
    cluster.behaviour.fill("fails");
    const sample = await observer.sample();
    assert.equal(sample.members.length, 3);
    assert.ok(sample.members.every(({ failure }) => failure === "connection closed"));
    const neverConnected = await observe(cluster.servers[0]!.endpoint).sample();
    assert.deepEqual([neverConnected.members.length, neverConnected.failure], [0, "connection closed"]);
  });

  it("distinguishes unstarted members and invalid addresses from unreachable members", async () => {
    cluster.members[1] = { ...cluster.members[1]!, name: "", clientUrls: [] };
    cluster.members[2] = { ...cluster.members[2]!, name: "n\u001b[2J", clientUrls: ["no address at all"] };
    const { members } = await observe(cluster.servers[0]!.endpoint).sample();
    assert.deepEqual(
      members.map(({ name, failure }) => [name, failure]),
      [
        ["n1", undefined],
        ["", "not started"],
        ["n?[2J", "no usable address"],
      ],
    );
  });

  it("does not use the status of another cluster at a member's advertised address", async () => {
    cluster.clusterIds[2] = 0xan;
    const { clusterId, members, conflict } = await observe(cluster.servers[0]!.endpoint).sample();
    assert.deepEqual(
      [clusterId, conflict, members[2]!.status, members[2]!.failure],
      ["7b89", undefined, undefined, "another cluster or timeline is at this address"],
    );
  });

  it("names the cluster of each configured endpoint if their IDs differ", async () => {
    cluster.clusterIds[1] = 0xan;
    const [one, other] = cluster.servers.map(({ endpoint }) => endpoint);
    const { conflict, members } = await observe(`${one},${other}`).sample();
    assert.ok(conflict?.endsWith(`: ${one} has cluster 7b89; ${other} has cluster a`), conflict);
    assert.equal(members.slice(0, 2).filter(({ status }) => status !== undefined).length, 1);
  });

  it("reports the configured endpoints that belong to no member", async () => {
    cluster.members = cluster.members.slice(0, 1);
    cluster.behaviour[2] = "fails";
    const endpoints = cluster.servers.map(({ endpoint }) => endpoint);
    const { unlisted } = await observe(endpoints.join()).sample();
    assert.deepEqual(unlisted, [
      { endpoint: endpoints[1], failure: "member 2 is not in the member list", isLate: false },
      { endpoint: endpoints[2], failure: "connection closed", isLate: false },
    ]);
  });

  it("sends a leadership transfer to the leader, whichever endpoint was configured", async () => {
    const observer = observe(cluster.servers[2]!.endpoint);
    await observer.sample();
    await observer.moveLeader("2");
    assert.deepEqual(cluster.moved, [2n]);
    cluster.behaviour.fill("fails");
    await observer.sample();
    await assert.rejects(observer.moveLeader("1"), /no leader is reachable/);
  });
});

describe("The HTTP client that fetches a member's /metrics page", () => {
  let server: Server;
  let url: string;
  let reply: { status: number; body: string | undefined } = { status: 200, body: "" };

  before((done) => {
    server = createServer((_, response) => {
      if (reply.body === undefined) return;
      response.writeHead(reply.status);
      response.end(reply.body);
    }).listen(0, "127.0.0.1", () => {
      url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/metrics`;
      done();
    });
  });
  after(() => {
    server.closeAllConnections();
    server.close();
  });

  it("returns the metrics on success, and undefined on an error status, a timeout or a refused connection", async () => {
    const requester = new MetricsRequester(undefined);
    const request = (address: string, timeoutMs: number) =>
      requester.metrics(library.parseEndpoints(new URL(address).host)[0]!, timeoutMs);
    try {
      reply = { status: 200, body: "etcd_mvcc_put_total 1" };
      assert.equal((await request(url, 1_000))?.puts, 1);
      reply = { status: 404, body: "not here" };
      assert.equal(await request(url, 1_000), undefined);
      reply = { status: 200, body: undefined };
      assert.equal(await request(url, 100), undefined);
      assert.equal(await request("http://127.0.0.1:1/metrics", 1_000), undefined);
    } finally {
      requester.close();
    }
  });
});
