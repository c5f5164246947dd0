import assert from "node:assert/strict";
import { alarmType } from "../../../src/codec/index.ts";
import { RequestError } from "../../../src/lib/errors.ts";
import { freePort } from "../../support/harness/ports.ts";
import { raiseAlarm, stub } from "../../support/test-node.ts";
import { cleanUp, metastore, startTestServer } from "../support/cli-process.ts";
import { type FakeMember, startFakeMember, stopFakeMembers } from "../support/fake-cluster.ts";

interface RunResult {
  readonly exitCode: number | null;
  readonly out: string;
  readonly err: string;
}

async function run(endpoints: string, ...args: string[]): Promise<RunResult> {
  const { exitCode, stdout, stderr } = await metastore(args, { env: { METASTORE_ENDPOINTS: endpoints } });
  return { exitCode, out: stdout.toString("utf8"), err: stderr };
}

describe("The CLI commands for membership and leadership", function () {
  this.timeout(120_000);
  let fake: FakeMember;
  const own = "fedcba9876543210";

  beforeEach(async () => {
    fake = await startFakeMember();
  });
  afterEach(stopFakeMembers);
  after(cleanUp);

  it("list members in etcdctl's format, as a table and as JSON", async () => {
    fake.members.list[0] = { ...fake.members.list[0]!, name: "", clientUrls: [], isLearner: true };
    const { endpoint } = fake;
    assert.deepEqual((await run(endpoint, "member", "list")).out.split("\n").slice(0, 2), [
      "2, started, m2, http://127.0.0.2:2380, http://127.0.0.1:2379, false",
      "9, unstarted, , http://127.0.0.9:2380, , true",
    ]);
    assert.equal(fake.node.barriers, 1);
    const table = await run(endpoint, "member", "list", "-o", "table", "--consistency", "s");
    assert.match(table.out, /^ID +STATUS +NAME +PEER URLS .*\n2 +started +m2 .*\n9 +unstarted +- .*true\n/);
    assert.equal(fake.node.barriers, 1, "a serializable list needs no read barrier");
    const { clusterId, members } = JSON.parse((await run(endpoint, "member", "list", "-o", "json")).out);
    assert.equal(clusterId, "123456789abcdef");
    assert.deepEqual(members[2].id, own);
    const lines = (await run(endpoint, "member", "list", "-o", "jsonl")).out.trim().split("\n");
    assert.deepEqual(
      lines.map((line) => JSON.parse(line)),
      members,
    );
  });

  it("do not add a member with the name of another", async () => {
    const { exitCode, err } = await run(fake.endpoint, "member", "add", "m2", "--peer-urls", "http://h:4");
    assert.deepEqual([exitCode, fake.members.changes], [2, []]);
    assert.match(err, /m2 \(2\) already has this name/);
  });

  it("add a member and print how to start it", async () => {
    const added = await run(fake.endpoint, "member", "add", "n4", "--peer-urls", "http://h:4", "--learner");
    assert.equal(added.exitCode, 0, added.err);
    assert.deepEqual(fake.members.changes, [["add", ["http://h:4"], true]]);
    const all = `m2=http://127.0.0.2:2380,m9=http://127.0.0.9:2380,n4=http://h:4,m${BigInt(`0x${own}`)}=http://`;
    assert.ok(
      added.out.startsWith(
        "Member 4d added as learner to cluster 123456789abcdef\n\n" +
          `ETCD_NAME="n4"\nETCD_INITIAL_CLUSTER="${all}`,
      ),
      added.out,
    );
    assert.match(
      added.out,
      /\nETCD_INITIAL_ADVERTISE_PEER_URLS="http:\/\/h:4"\nETCD_INITIAL_CLUSTER_STATE="existing"\n\nStart it with:\nmetastore serve --name n4 --initial-advertise-peer-urls http:\/\/h:4 --initial-cluster m2=\S+ --initial-cluster-state existing --listen-client-urls http:\/\/0.0.0.0:2379 --advertise-client-urls http:\/\/h:2379\n$/,
    );
    const record = JSON.parse(
      (await run(fake.endpoint, "member", "add", "n5", "--peer-urls", "http://h:5", "-o", "json")).out,
    );
    assert.deepEqual([record.member.id, record.member.started], ["4d", false]);
    assert.equal(record.environment.ETCD_NAME, "n5");
    assert.match(record.command, /^metastore serve --name n5 /);
  });

  it("remove, promote and update a member by id or name", async () => {
    const { endpoint } = fake;
    const update = await run(endpoint, "member", "update", "0x2", "--peer-urls", "http://h:2,http://h:1");
    assert.deepEqual([update.exitCode, update.out], [0, "Member 2 updated in cluster 123456789abcdef\n"]);
    const promote = await run(endpoint, "member", "promote", "m9");
    assert.equal(promote.out, "Member 9 promoted in cluster 123456789abcdef\n");
    const remove = await run(endpoint, "member", "remove", "m2", "-o", "json");
    const { member, members } = JSON.parse(remove.out);
    assert.deepEqual([member.id, members.length], ["2", 2]);
    assert.deepEqual(fake.members.changes, [
      ["update", 2n, ["http://h:1", "http://h:2"]],
      ["promote", 9n],
      ["remove", 2n],
    ]);
  });

  /** Reduces the cluster to two running members: the fake member and m9. */
  async function startWithMemberNine(): Promise<void> {
    const { node, members, endpoint } = fake;
    const old = await startFakeMember(9n);
    members.list = members.list.flatMap((member) => {
      const at = new Map([[node.memberId, endpoint] as const, [9n, old.endpoint] as const]).get(member.id);
      return at === undefined ? [] : [{ ...member, clientUrls: [`http://${at}`] }];
    });
  }

  const replaceNine = () =>
    run(fake.endpoint, "member", "replace", "m9", "--name", "n4", "--peer-urls", "http://h:4");

  it("replace a member even if the response to the promotion is lost", async () => {
    await startWithMemberNine();
    const { node, members } = fake;
    const promote = node.members.promote.bind(node);
    node.members.promote = async (id) => {
      const isLearner = members.list.find((member) => member.id === id)?.isLearner === true;
      if (!isLearner) throw new RequestError("memberNotLearner");
      await promote(id);
      throw new RequestError("timeoutLeaderFailed");
    };
    const replaced = await replaceNine();
    assert.equal(replaced.exitCode, 0, replaced.err);
    assert.match(replaced.out, /\nMember 4d promoted in cluster 123456789abcdef\n$/);
  });

  it("replace a member even if the leader gives the new member another id, as with --rejoin", async () => {
    await startWithMemberNine();
    const { node, members } = fake;
    const promote = node.members.promote.bind(node);
    node.members.promote = async (id) => {
      if (id !== 0x4dn) return await promote(id);
      members.list = members.list.map((member) => (member.id === id ? { ...member, id: 0x4en } : member));
      throw new RequestError("memberNotFound");
    };
    const replaced = await replaceNine();
    assert.match(replaced.out, /\nMember 4e promoted in cluster 123456789abcdef\n$/, replaced.err);
  });

  it("replace a member even if the advertised client URLs are unreachable, by using the --endpoints addresses", async () => {
    const { node, members, endpoint } = fake;
    const old = await startFakeMember(9n);
    members.list = members.list
      .filter(({ id }) => id === node.memberId || id === 9n)
      .map((member) => ({ ...member, clientUrls: ["http://127.0.0.1:1"] }));
    // The command may query either member.
    old.members.list = members.list;
    const given = ["--name", "n4", "--peer-urls", "http://h:4"];
    const replaced = await run(`${endpoint},${old.endpoint}`, "member", "replace", "m9", ...given);
    assert.equal(replaced.exitCode, 0, replaced.err);
  });

  it("report no lost quorum if the other members refuse connections from this host, but a read succeeds", async () => {
    fake.members.list = fake.members.list.map((member) => ({
      ...member,
      clientUrls: ["http://127.0.0.1:1"],
    }));
    const { exitCode, err } = await replaceNine();
    assert.deepEqual([exitCode, fake.members.changes], [4, []]);
    assert.match(err, /the cluster has a quorum/);
    assert.doesNotMatch(err, /force-new-cluster/);
  });

  it("resume an interrupted replacement when run again", async () => {
    await startWithMemberNine();
    const { members } = fake;
    const added = { id: 0x4dn, name: "", peerUrls: ["http://h:4"], clientUrls: [], isLearner: true };
    members.list = [...members.list.filter(({ id }) => id !== 9n), added];
    const again = await replaceNine();
    assert.equal(again.exitCode, 0, again.err);
    assert.match(
      again.out,
      /\nStart it with:\nmetastore serve --name n4 .*\n\nMember 4d promoted in cluster/s,
    );
    assert.deepEqual(members.changes, [["promote", 0x4dn]]);
  });

  it("replace a voting member with a learner, without promoting it, if --no-wait is given", async () => {
    await startWithMemberNine();
    const given = ["--name", "n4", "--peer-urls", "http://h:4", "--no-wait"];
    const replaced = await run(fake.endpoint, "member", "replace", "m9", ...given);
    assert.equal(replaced.exitCode, 0, replaced.err);
    assert.match(replaced.out, /^Member 4d added as learner in place of 9\n/);
    assert.equal(fake.members.list.find(({ id }) => id === 0x4dn)?.isLearner, true);
  });

  it("replace a learner with a learner, without promoting it", async () => {
    await startWithMemberNine();
    const { members } = fake;
    members.list = members.list.map((member) => ({ ...member, isLearner: member.id === 9n }));
    const replaced = await replaceNine();
    assert.equal(replaced.exitCode, 0, replaced.err);
    assert.equal(members.list.find(({ id }) => id === 0x4dn)?.isLearner, true);
  });

  it("exit with 3 for an unknown member and with 2 for invalid URLs, without changing anything", async () => {
    const unknown = await run(fake.endpoint, "member", "remove", "m3");
    assert.deepEqual([unknown.exitCode, unknown.out], [3, ""]);
    assert.match(unknown.err, /^Error: no member has the id or name "m3"\nTry: +metastore member list/);
    assert.equal((await run(fake.endpoint, "member", "add", "n", "--peer-urls", "h:1")).exitCode, 2);
    assert.equal((await run(fake.endpoint, "member", "add", "n")).exitCode, 2);
    assert.deepEqual(fake.members.changes, []);
  });

  it("print a hint if the cluster rejects a change", async () => {
    fake.members.error = new RequestError("memberNotEnoughStarted");
    const rejected = await run(fake.endpoint, "member", "remove", "m2");
    assert.equal(rejected.exitCode, 1);
    assert.match(
      rejected.err,
      /^Error: the change would leave too few started members .*\nTry: +start or remove the members/,
    );
    fake.members.error = new RequestError("unhealthy");
    const unhealthy = await run(
      fake.endpoint,
      "member",
      "add",
      "n",
      "--peer-urls",
      "http://h:1",
      "-o",
      "json",
    );
    assert.equal(unhealthy.exitCode, 4);
    const { error } = JSON.parse(unhealthy.err);
    assert.deepEqual([error.etcdCode, error.retryable, error.outcome], ["unhealthy", true, "not-applied"]);
  });

  it("show the leader, and exit with 4 if there is none", async () => {
    const { endpoint, node } = fake;
    stub(node, { leaderId: 9n });
    assert.equal((await run(endpoint, "leader", "show")).out, "m9 (9)\n");
    const { leader, term } = JSON.parse((await run(endpoint, "leader", "show", "-o", "json")).out);
    assert.deepEqual([leader.id, leader.name, term], ["9", "m9", node.term]);
    stub(node, { leaderId: 0n });
    const none = await run(endpoint, "leader", "show");
    assert.equal(none.exitCode, 4);
    assert.match(none.err, /^Error: the cluster has no leader\n/);
  });

  it("send a leadership transfer request to the endpoint that is the current leader", async () => {
    const other = await startFakeMember(2n);
    stub(fake.node, { leaderId: 2n });
    const moved = await run(`${fake.endpoint},${other.endpoint}`, "leader", "move", "m9");
    assert.deepEqual([moved.exitCode, moved.out], [0, "Leadership transferred from 2 to 9\n"], moved.err);
    assert.deepEqual([fake.members.changes, other.members.changes], [[], [["moveLeader", 9n]]]);
  });

  it("send a leadership transfer request to the leader's advertised URL if --endpoints omits the leader", async () => {
    const { node, members } = fake;
    const leader = await startFakeMember();
    stub(node, { leaderId: 9n });
    members.list = members.list.map((member) =>
      member.id === 9n ? { ...member, clientUrls: [`http://${leader.endpoint}`] } : member,
    );
    const moved = await run(fake.endpoint, "move-leader", "2", "-o", "json");
    assert.equal(moved.exitCode, 0, moved.err);
    assert.deepEqual([JSON.parse(moved.out).from.id, JSON.parse(moved.out).to.id], ["9", "2"]);
    assert.deepEqual([members.changes, leader.members.changes], [[], [["moveLeader", 2n]]]);
    const already = await run(fake.endpoint, "leader", "move", "m9");
    assert.deepEqual([already.exitCode, already.out], [0, "m9 (9) is already the leader\n"]);
  });

  it("report each endpoint's health, exiting with 9 if some are unhealthy and with 4 if none responds", async () => {
    const down = `127.0.0.1:${await freePort()}`;
    const healthy = await run(fake.endpoint, "cluster", "health");
    assert.equal(healthy.exitCode, 0, healthy.err);
    assert.match(
      healthy.out,
      /^127\.0\.0\.1:\d+ is healthy: successfully committed proposal: took = [\d.]+ms\n$/,
    );
    const some = await run(`${fake.endpoint},${down}`, "endpoint", "health", "-o", "json");
    assert.equal(some.exitCode, 9);
    const document = JSON.parse(some.out);
    assert.equal(document.healthy, false);
    assert.deepEqual(
      document.endpoints.map((each: { endpoint: string; healthy: boolean; error?: string }) => [
        each.endpoint,
        each.healthy,
        each.error,
      ]),
      [
        [fake.endpoint, true, undefined],
        [down, false, "connection refused: nothing is listening at that address"],
      ],
    );
    const none = await run(down, "cluster", "health", "-o", "table");
    assert.equal(none.exitCode, 4);
    assert.match(none.out, /^ENDPOINT +HEALTH +TOOK +ERROR\n\S+ +unhealthy /);
    await raiseAlarm(fake.node, 9n, alarmType.noSpace);
    const alarm = await run(fake.endpoint, "cluster", "health");
    assert.equal(alarm.exitCode, 9);
    assert.match(alarm.out, / is unhealthy: active alarms: NOSPACE\n$/);
  });

  it("check the health of every member that has a client URL if --cluster is set", async () => {
    const { members, endpoint } = fake;
    const other = await startFakeMember(9n);
    members.list = members.list.map((member) => ({
      ...member,
      clientUrls: member.id === 2n ? [] : [`http://${member.id === 9n ? other.endpoint : endpoint}`],
    }));
    const { exitCode, out } = await run(endpoint, "cluster", "health", "--cluster", "-o", "jsonl");
    assert.equal(exitCode, 0);
    const endpoints = out
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line).endpoint);
    assert.deepEqual(endpoints.toSorted(), [endpoint, other.endpoint].toSorted());
  });

  it("do not report a member as healthy with --cluster if another one responds at its client URL", async () => {
    const { members, endpoint } = fake;
    members.list = members.list.map((member) => ({ ...member, clientUrls: [`http://${endpoint}`] }));
    const { exitCode, out } = await run(endpoint, "cluster", "health", "--cluster");
    assert.equal(exitCode, 9);
    assert.equal(out.match(/ is healthy/g)?.length, 1, out);
    assert.match(
      out,
      new RegExp(`is unhealthy: m9 \\(9\\) advertises this address, but member ${own} responds`),
    );
  });

  it("still report the other members with --cluster if one fails during its check", async () => {
    const { members, endpoint } = fake;
    const other = await startFakeMember(9n);
    members.list = members.list.map((member) => ({
      ...member,
      clientUrls: member.id === 2n ? [] : [`http://${member.id === 9n ? other.endpoint : endpoint}`],
    }));
    stub(other.node.state.membership, {
      list: () => {
        throw new RequestError("stopped");
      },
    });
    const { exitCode, out } = await run(endpoint, "cluster", "health", "--cluster", "--timeout", "2s");
    assert.equal(exitCode, 9);
    assert.ok(out.includes(`${endpoint} is healthy`) && out.includes(`${other.endpoint} is unhealthy`), out);
  });

  it("work against a real single-member cluster", async () => {
    const server = await startTestServer();
    const { endpoint } = server;
    const listed = await run(endpoint, "member", "list");
    assert.match(
      listed.out,
      /^[0-9a-f]+, started, default, http:\/\/\S+, http:\/\/127\.0\.0\.1:\d+, false\n$/,
    );
    const [id] = listed.out.split(",");
    assert.equal((await run(endpoint, "leader", "show")).out, `default (${id})\n`);
    assert.equal((await run(endpoint, "cluster", "health", "--cluster")).exitCode, 0);
    assert.equal(
      (await run(endpoint, "leader", "move", "default")).out,
      `default (${id}) is already the leader\n`,
    );
    const added = await run(endpoint, "member", "add", "n2", "--peer-urls", "http://127.0.0.1:1");
    assert.match(
      added.out,
      /^Member [0-9a-f]+ added to cluster [0-9a-f]+\nThe member joins as a learner and is promoted automatically once it has caught up\.\n/,
    );
    const removed = await run(endpoint, "member", "remove", added.out.split(" ")[1] ?? "");
    assert.equal(removed.exitCode, 0, removed.err);
    assert.equal(await server.stop(), 0);
  });
});
