import assert from "node:assert/strict";
import { MetaStoreError } from "../../../src/client/index.ts";
import {
  decodeMemberAddRequest,
  decodeMemberPromoteRequest,
  decodeMemberRemoveRequest,
  decodeMemberUpdateRequest,
  decodeMoveLeaderRequest,
  encodeAlarmResponse,
  encodeHeaderOnlyResponse,
  encodeLeaseGrantResponse,
  encodeMemberAddResponse,
  encodeMemberListResponse,
  encodePutResponse,
  encodeRangeResponse,
  encodeStatusResponse,
  type Member,
} from "../../../src/codec/index.ts";
import { errorTable, grpcCode } from "../../../src/lib/errors.ts";
import { freePort } from "../../support/harness/ports.ts";
import { TestClock } from "../../support/harness/test-clock.ts";
import { type FakeServer, openClients, Rejection, startFakeServer } from "./fake-server.ts";

const header = { clusterId: 1n, memberId: 2n, revision: 7, raftTerm: 3 };
const member: Member = {
  id: 0xf47d65768e3e6222n,
  name: "",
  peerUrls: ["http://10.0.0.4:2380"],
  clientUrls: [],
  isLearner: true,
};
const noAlarms = encodeAlarmResponse({ header, alarms: [] });
const emptyRange = encodeRangeResponse({ header, kvs: [], more: false, count: 0 });

function statusOf(memberId: bigint, leader: bigint): Buffer {
  return encodeStatusResponse({
    header: { ...header, memberId },
    version: "3.6.0",
    dbSize: 1,
    leader,
    raftIndex: 9,
    raftTerm: 3,
    raftAppliedIndex: 9,
    errors: [],
    dbSizeInUse: 1,
    isLearner: false,
    storageVersion: "3.6.0",
    dbSizeQuota: 0,
    downgradeInfo: undefined,
  });
}

describe("A client connected to a cluster", () => {
  const open = openClients();

  it("adds, removes, updates and promotes a member by its 64-bit id", async () => {
    const requests: unknown[] = [];
    const all = encodeMemberListResponse({ header, members: [member] });
    const server = await startFakeServer({
      unary: {
        "Cluster/MemberAdd": (request) => {
          requests.push(decodeMemberAddRequest(request));
          return encodeMemberAddResponse({ header, member, members: [member] });
        },
        "Cluster/MemberRemove": (request) => {
          requests.push(decodeMemberRemoveRequest(request));
          return all;
        },
        "Cluster/MemberUpdate": (request) => {
          requests.push(decodeMemberUpdateRequest(request));
          return all;
        },
        "Cluster/MemberPromote": (request) => {
          requests.push(decodeMemberPromoteRequest(request));
          return all;
        },
      },
    });
    const { cluster } = open({ endpoints: server.endpoint });
    const added = await cluster.memberAdd(member.peerUrls, { learner: true });
    assert.deepEqual(added, { header, member, members: [member] });
    await cluster.memberAdd(["http://a:1"]);
    assert.deepEqual(await cluster.memberRemove(member.id), { header, members: [member] });
    await cluster.memberUpdate(member.id, ["http://b:1"]);
    await cluster.memberPromote(member.id);
    const { id } = member;
    assert.deepEqual(requests, [
      { peerUrls: member.peerUrls, isLearner: true },
      { peerUrls: ["http://a:1"], isLearner: false },
      { id },
      { id, peerUrls: ["http://b:1"] },
      { id },
    ]);
  });

  it('reports the outcome "not-applied" if the server rejects the removal of a member', async () => {
    for (const name of ["memberNotEnoughStarted", "unhealthy", "memberNotFound", "peerUrlExists"] as const) {
      const { grpc, text } = errorTable[name];
      const server = await startFakeServer({
        unary: {
          "Cluster/MemberRemove": () => {
            throw new Rejection(grpc, text);
          },
        },
      });
      await assert.rejects(
        open({ endpoints: server.endpoint }).cluster.memberRemove(5n),
        (error) =>
          error instanceof MetaStoreError && error.etcdCode === name && error.outcome === "not-applied",
        name,
      );
    }
  });

  it("returns results that JSON.stringify can serialize, with ids as decimal strings", async () => {
    const server = await startFakeServer({
      unary: {
        "Cluster/MemberList": () => encodeMemberListResponse({ header, members: [member] }),
        "Maintenance/Status": () => statusOf(2n, 2n),
        "Maintenance/Alarm": () => encodeAlarmResponse({ header, alarms: [{ memberId: 2n, alarm: 1 }] }),
        "KV/Range": () => emptyRange,
        "Lease/LeaseGrant": () => encodeLeaseGrantResponse({ header, id: 5n, ttl: 9, error: "" }),
      },
    });
    const { kv, leases, cluster, maintenance } = open({ endpoints: server.endpoint });
    const headerText = '"header":{"clusterId":"1","memberId":"2","revision":7,"raftTerm":3}';
    assert.equal(JSON.stringify(await kv.range("a")), `{${headerText},"kvs":[],"more":false,"count":0}`);
    assert.equal(JSON.stringify(await leases.grant(9)), `{${headerText},"id":"5","ttl":9}`);
    assert.match(JSON.stringify(await cluster.memberList()), /"members":\[{"id":"17617348877210247714",/);
    assert.match(JSON.stringify(await maintenance.endpointStatus()), /"leader":"2"/);
    assert.equal(JSON.stringify(await maintenance.alarms()), '[{"memberId":"2","type":"noSpace"}]');
  });

  it("sends moveLeader to the leader, whichever endpoint it is", async () => {
    const moved: string[] = [];
    const start = (name: string, id: bigint): Promise<FakeServer> =>
      startFakeServer({
        unary: {
          "Maintenance/Status": () => statusOf(id, 12n),
          "Maintenance/MoveLeader": (request) => {
            moved.push(`${name} to ${decodeMoveLeaderRequest(request).targetId}`);
            return encodeHeaderOnlyResponse({ header: undefined });
          },
        },
      });
    const servers = [await start("a", 11n), await start("b", 12n), await start("c", 13n)];
    const endpoints = servers.map(({ endpoint }) => endpoint);
    await open({ endpoints }).maintenance.moveLeader(13n);
    assert.deepEqual(moved, ["b to 13"]);
    await open({ endpoints }).maintenance.moveLeader(13n, { endpointIndex: 2 });
    assert.deepEqual(moved, ["b to 13", "c to 13"]);
    await assert.rejects(
      open({ endpoints: [endpoints[0]!, endpoints[2]!] }).maintenance.moveLeader(11n),
      (error) => error instanceof MetaStoreError && error.etcdCode === "notLeader",
    );
  });

  it("keeps using the old endpoints for a moveLeader() or endpointHealth() call that began before setEndpoints()", async () => {
    const moved: string[] = [];
    const start = (name: string, id: bigint): Promise<FakeServer> =>
      startFakeServer({
        unary: {
          "KV/Range": () => emptyRange,
          "Maintenance/Alarm": () => noAlarms,
          "Maintenance/Status": () => statusOf(id, 12n),
          "Maintenance/MoveLeader": () => {
            moved.push(name);
            return encodeHeaderOnlyResponse({ header: undefined });
          },
        },
      });
    const servers = [await start("a", 11n), await start("b", 12n), await start("c", 13n)];
    const [a, b, c] = servers.map(({ endpoint }) => endpoint) as [string, string, string];
    const client = open({ endpoints: [a, b, c] });
    const move = client.maintenance.moveLeader(13n);
    client.setEndpoints([b, c]);
    await move;
    assert.deepEqual(moved, ["b"]);
    const results = client.maintenance.endpointHealth();
    client.setEndpoints(b);
    assert.deepEqual(
      (await results).map(({ endpoint, isHealthy }) => [endpoint, isHealthy]),
      [
        [b, true],
        [c, false],
      ],
    );
  });

  it("endpointStatus promptly returns a result for every endpoint, even if one is down", async () => {
    const server = await startFakeServer({ unary: { "Maintenance/Status": () => statusOf(11n, 11n) } });
    const down = `127.0.0.1:${await freePort()}`;
    // The clock stands still, so the call cannot wait for a retry.
    const statuses = await open(
      { endpoints: [down, server.endpoint] },
      new TestClock(),
    ).maintenance.endpointStatus();
    assert.deepEqual(
      statuses.map(({ endpoint, endpointIndex, status, error }) => [
        endpoint,
        endpointIndex,
        status?.header?.memberId,
        error?.code,
      ]),
      [
        [down, 0, undefined, "UNAVAILABLE"],
        [server.endpoint, 1, 11n, undefined],
      ],
    );
  });

  it("endpointHealth distinguishes healthy endpoints from those without quorum or with an active alarm", async () => {
    const rejecting = (grpc: number, text: string) => () => {
      throw new Rejection(grpc, text);
    };
    const servers = await Promise.all([
      startFakeServer({ unary: { "KV/Range": () => emptyRange, "Maintenance/Alarm": () => noAlarms } }),
      startFakeServer({
        unary: {
          "KV/Range": rejecting(grpcCode.permissionDenied, "etcdserver: permission denied"),
          "Maintenance/Alarm": () => noAlarms,
        },
      }),
      startFakeServer({ unary: { "KV/Range": rejecting(grpcCode.unavailable, errorTable.timeout.text) } }),
      startFakeServer({
        unary: {
          "KV/Range": () => emptyRange,
          "Maintenance/Alarm": () => encodeAlarmResponse({ header, alarms: [{ memberId: 3n, alarm: 1 }] }),
        },
      }),
    ]);
    const results = await open({
      endpoints: servers.map(({ endpoint }) => endpoint),
    }).maintenance.endpointHealth();
    assert.deepEqual(
      results.map(({ isHealthy, error, alarms }) => [
        isHealthy,
        error?.message,
        alarms.map(({ type }) => type),
      ]),
      [
        [true, undefined, []],
        [true, undefined, []],
        [false, errorTable.timeout.text, []],
        [false, undefined, ["noSpace"]],
      ],
    );
    assert.ok(results.every(({ tookMs }) => tookMs >= 0));
  });

  it("endpointHealth reports a learner as healthy only if it has a leader", async () => {
    const { grpc, text } = errorTable.learner;
    const start = (leader: bigint) =>
      startFakeServer({
        unary: {
          "Maintenance/Status": () => statusOf(11n, leader),
          "KV/Range": () => {
            throw new Rejection(grpc, text);
          },
        },
      });
    const servers = [await start(12n), await start(0n)];
    const results = await open({
      endpoints: servers.map(({ endpoint }) => endpoint),
    }).maintenance.endpointHealth();
    assert.deepEqual(
      results.map(({ isHealthy, error }) => [isHealthy, error?.etcdCode]),
      [
        [true, "learner"],
        [false, "learner"],
      ],
    );
  });

  it("sends the next call to another member after a write times out, without retrying that write", async () => {
    let writes = 0;
    const cutOff = await startFakeServer({
      unary: {
        "KV/Put": () => {
          writes += 1;
          throw new Rejection(grpcCode.unavailable, errorTable.timeout.text);
        },
      },
    });
    const other = await startFakeServer({
      unary: { "KV/Put": () => encodePutResponse({ header, prevKv: undefined }) },
    });
    const { kv } = open({ endpoints: [cutOff.endpoint, other.endpoint] });
    await assert.rejects(
      kv.put("a", "1"),
      (error) => error instanceof MetaStoreError && error.outcome === "unknown",
    );
    await kv.put("a", "2");
    assert.equal(writes, 1);
  });
});
