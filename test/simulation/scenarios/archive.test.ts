import assert from "node:assert/strict";
import { alarmAction, alarmType } from "../../../src/codec/index.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { grpcCode, type StatusError } from "../../../src/lib/errors.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { authChange, memberItself } from "../../../src/server/auth/index.ts";
import { forceNewCluster } from "../../../src/server/bootstrap/force-new-cluster.ts";
import { openMemberStorage } from "../../../src/server/bootstrap/open-storage.ts";
import { entryType } from "../../../src/server/raft/index.ts";
import { type Command, clusterVersionKnown, hasCommandKind } from "../../../src/server/state/index.ts";
import { pathsIn } from "../../../src/server/storage/index.ts";
import { describeState, Recording, replay, startCluster } from "../../support/archive/recording.ts";
import { put, type ScriptedCluster, type ScriptedMember, urlOf } from "../members/scripted-cluster.ts";
import { memberStateOver } from "../members/state-member.ts";
import { Random } from "../random.ts";
import { randomCommands } from "../workload/commands.ts";

const latest = { kind: "latest" } as const;
const firstSeed = Number(process.env["METASTORE_SEED"] ?? 1);
const seedCount = Number(process.env["METASTORE_ARCHIVE_SEEDS"] ?? 1);
/** Members keep almost no entries in memory, so that readers depend on retention and on the WAL. */
const forgetful = { node: { settings: { snapshotCatchUpEntries: 2 } } };

async function putMany(cluster: ScriptedCluster, count: number, valueBytes = 10): Promise<void> {
  const puts = Array.from({ length: count }, (_, i) => put(cluster.leader, `k${i}`, "v".repeat(valueBytes)));
  await cluster.settle(Promise.all(puts));
}

/** Follows a member until the recording has everything, and throws if the stream ends first. */
async function catchUp(
  cluster: ScriptedCluster,
  recording: Recording,
  { node }: ScriptedMember,
): Promise<Recording> {
  const records = recording.records.length;
  void recording.follow(node);
  await cluster.until(
    () =>
      recording.ended !== undefined ||
      (recording.records.length > records && recording.hasCaughtUpWith(node)),
  );
  if (recording.ended !== undefined) throw recording.ended;
  return recording;
}

async function assertRestores(
  cluster: ScriptedCluster,
  recording: Recording,
  member: ScriptedMember,
): Promise<void> {
  await cluster.until(() => recording.hasCaughtUpWith(member.node));
  const expected = await cluster.settle(describeState(member.state));
  assert.deepEqual(await replay(recording.source(), latest, ({ state }) => describeState(state)), expected);
}

async function restart(cluster: ScriptedCluster, member: ScriptedMember): Promise<void> {
  if (member.isRunning) cluster.kill(member.id, "clean");
  await cluster.start(member.id);
  await cluster.until(() => member.isServing);
}

const outOfRange = (reason: RegExp) => (error: StatusError) =>
  error.grpc === grpcCode.outOfRange && reason.test(error.message);

function randomAuthCommand(random: Random): Command {
  const name = random.pick(["root", "a", "b"]);
  const role = random.pick(["root", "r"]);
  const kind = random.pick([
    "userAdd",
    "userAdd",
    "userDelete",
    "roleAdd",
    "userGrantRole",
    "enable",
    "disable",
  ] as const);
  return {
    kind: "auth",
    change: authChange(kind, { name, role, passwordHash: "hash", tokenKey: fromUtf8("key") }),
  };
}

describe("An archive of a simulated cluster", function () {
  this.timeout(120_000);
  for (const hasDatabase of [false, true])
    for (let seed = firstSeed; seed < firstSeed + seedCount; seed++)
      it(`restores the cluster's state at every sampled index under crashes and partitions (${hasDatabase ? "disk" : "memory"} engine, seed ${seed})`, async () => {
        const random = new Random(seed, `archive ${hasDatabase}`);
        const settings = { snapshotCatchUpEntries: 5, snapshotCount: 80, snapshotLogBytesMin: 1 };
        const cluster = await startCluster(3, { hasDatabase, node: { settings } });
        const chains = [await catchUp(cluster, new Recording(), cluster.leader)];
        const samples = new Map<number, object>();
        const commands = randomCommands(random, 600);
        let followed = cluster.leader;
        let rejections = 0;
        for (let round = 0; round < 60; round++) {
          const member = random.pick(cluster.members);
          const fault = random.below(12);
          if (fault === 0 && cluster.members.every(({ isRunning }) => isRunning)) {
            if (member === followed) chains.at(-1)!.disconnect();
            cluster.kill(member.id, random.pick(["clean", "dropped", "torn"] as const));
          } else if (fault === 1) cluster.isCut = (from, to) => from === member.id || to === member.id;
          else if (fault <= 4) {
            cluster.isCut = () => false;
            for (const { id, isRunning } of cluster.members)
              if (!isRunning) await cluster.settle(cluster.start(id));
          } else if (fault <= 6) chains.at(-1)!.disconnect();
          const running = cluster.members.filter(({ isServing, isRunning }) => isServing && isRunning);
          for (const command of [...commands.splice(0, 10), randomAuthCommand(random)])
            random
              .pick(running)
              ?.node.proposer.propose(command, memberItself)
              .catch(() => undefined);
          await cluster.pass(random.between(20, 400));
          const sampled = random.pick(running)?.state;
          if (sampled !== undefined && !sampled.isReleased && !sampled.store.isWriting) {
            const { appliedIndex } = sampled;
            // A snapshot from the leader can replace the state while its hash is computed.
            const described = await cluster.settle(describeState(sampled));
            if (sampled.appliedIndex === appliedIndex) samples.set(appliedIndex, described);
          }
          const { ended } = chains.at(-1)!;
          if (ended === undefined || running.length === 0 || random.chance(0.4)) continue;
          rejections = (ended as StatusError).grpc === grpcCode.outOfRange ? rejections + 1 : 0;
          if (rejections === 3 || random.chance(0.1)) chains.push(new Recording());
          followed = random.pick(running);
          void chains.at(-1)!.follow(followed.node);
        }
        let restored = 0;
        for (const chain of chains.filter(({ start }) => start !== undefined))
          for (const [index, expected] of samples) {
            if (index < chain.start!.position.index || index > chain.position!.index) continue;
            const actual = await replay(chain.source(index), latest, ({ state }) => describeState(state));
            assert.deepEqual(actual, expected, `at index ${index}`);
            restored++;
          }
        assert.ok(restored >= 5, `only ${restored} points were compared`);
        assert.deepEqual(
          cluster.members.flatMap(({ failures }) => failures),
          [],
        );
      });

  for (const hasDatabase of [false, true])
    it(`continues from the WAL after the only member has restarted and dropped the entries (${hasDatabase ? "disk" : "memory"} engine)`, async () => {
      const cluster = await startCluster(1, { hasDatabase });
      const member = cluster.leader;
      const recording = await catchUp(cluster, new Recording(), member);
      recording.disconnect();
      await putMany(cluster, 150, 300);
      await restart(cluster, member);
      await putMany(cluster, 150);
      assert.ok(member.node.stableLog.firstIndex() > recording.position!.index + 150);
      await assertRestores(cluster, await catchUp(cluster, recording, member), member);
    });

  it("continues after the member has saved a snapshot while the archiver was away", async () => {
    const cluster = await startCluster(1, {
      node: { settings: { snapshotCount: 200, snapshotLogBytesMin: 1 } },
    });
    const recording = await catchUp(cluster, new Recording(), cluster.leader);
    recording.disconnect();
    for (let round = 0; round < 5; round++) await putMany(cluster, 50, 300);
    await cluster.pass(1_000);
    assert.equal((await cluster.leader.fs.readDirectory(pathsIn("/data/member").snapshots)).length, 1);
    await assertRestores(cluster, await catchUp(cluster, recording, cluster.leader), cluster.leader);
  });

  it("continues on another member after the leader has crashed, without the entries that it never committed", async () => {
    const cluster = await startCluster(3, forgetful);
    const old = cluster.leader;
    const recording = await catchUp(cluster, new Recording(), old);
    recording.disconnect();
    cluster.isCut = (from, to) => from === old.id || to === old.id;
    for (let i = 0; i < 3; i++) put(old, "lost").catch(() => undefined);
    await cluster.pass(100);
    cluster.kill(old.id, "clean");
    cluster.isCut = () => false;
    await cluster.until(() => cluster.members.some(({ isLeader }) => isLeader));
    await restart(cluster, old);
    for (let round = 0; round < 4; round++) await putMany(cluster, 2);
    for (const member of cluster.members) {
      const copy = Object.assign(new Recording(), { ...recording, records: [...recording.records] });
      assert.ok(member.node.stableLog.firstIndex() > copy.position!.index + 3);
      await assertRestores(cluster, await catchUp(cluster, copy, member), member);
    }
  });

  it("continues from a base on a new member that has that entry only in a snapshot", async () => {
    const cluster = await startCluster(3, forgetful);
    await putMany(cluster, 20);
    await cluster.settle(cluster.leader.node.members.add([urlOf(4n)], false));
    const recording = await catchUp(cluster, new Recording(), cluster.leader);
    recording.disconnect();
    const added = await cluster.start(4n);
    await cluster.until(() => added.isServing);
    assert.equal(added.node.stableLog.firstIndex(), recording.position!.index + 1);
    const hashless = await catchUp(cluster, new Recording(), added);
    assert.equal(hashless.position!.entryHash, "");
    await catchUp(cluster, recording, added);
    await catchUp(cluster, hashless, cluster.leader);
    await putMany(cluster, 3);
    await cluster.pass(200);
    for (const each of [recording, hashless]) await assertRestores(cluster, each, added);
  });

  it("ends the stream with OUT_OF_RANGE once a snapshot from the leader has replaced the next entries", async () => {
    const cluster = await startCluster(3, forgetful);
    const [member] = cluster.followers as [ScriptedMember];
    const recording = await catchUp(cluster, new Recording(), member);
    cluster.passes = (_from, to) => to !== member.id;
    await putMany(cluster, 20);
    await putMany(cluster, 20);
    cluster.passes = () => true;
    await cluster.until(() => recording.ended !== undefined);
    assert.ok(
      outOfRange(/no longer in the log|snapshot/)(recording.ended as StatusError),
      String(recording.ended),
    );
    await assertRestores(cluster, await catchUp(cluster, recording, cluster.leader), cluster.leader);
  });

  it("sends no checkpoint from a partitioned member, and ends its stream", async () => {
    const cluster = await startCluster(3);
    const member = cluster.leader;
    const recording = await catchUp(cluster, new Recording(), member);
    cluster.isCut = (from, to) => from === member.id || to === member.id;
    const records = recording.records.length;
    await cluster.until(() => recording.ended !== undefined);
    assert.match(recording.ended!.message, /timed out/);
    assert.equal(recording.records.length, records);
  });

  it("ends the stream of a member that is removed or has the CORRUPT alarm, and of no other", async () => {
    const cluster = await startCluster(3);
    const { leader } = cluster;
    const [corrupt, removed] = cluster.followers as [ScriptedMember, ScriptedMember];
    const recordings: Recording[] = [];
    for (const member of [leader, corrupt, removed])
      recordings.push(await catchUp(cluster, new Recording(), member));
    const request = { action: alarmAction.activate, memberId: corrupt.id, alarm: alarmType.corrupt };
    await cluster.settle(leader.node.proposer.propose({ kind: "alarm", request }));
    await cluster.settle(removed.node.members.remove(removed.id));
    await cluster.pass(500);
    assert.deepEqual(
      recordings.map(({ ended }) => ended?.message.replace(/.*: /, "")),
      [undefined, "it has the CORRUPT alarm", "it was removed from the cluster"],
    );
  });

  it("skips a duplicate of a proposal that the base already includes", async () => {
    const cluster = await startCluster(3);
    const { leader } = cluster;
    await cluster.settle(put(leader, "once"));
    const { data } = leader.node.archiveFeed.entryAt(leader.node.appliedIndex)!;
    const recording = await catchUp(cluster, new Recording(), leader);
    assert.ok(leader.node.raft.propose(data));
    await cluster.settle(put(leader, "after"));
    await assertRestores(cluster, recording, leader);
    assert.ok(recording.entries.some((entry) => Buffer.from(entry.data).equals(data)));
    assert.equal(leader.state.store.currentRevision, 3);
  });

  it("replays across an entry that sets the cluster version", async () => {
    const cluster = await startCluster(1);
    const recording = await catchUp(cluster, new Recording(), cluster.leader);
    await putMany(cluster, 3);
    await cluster.settle(
      cluster.leader.node.proposer.proposeAsLeader({ kind: "clusterVersion", version: clusterVersionKnown }),
    );
    await putMany(cluster, 3);
    await assertRestores(cluster, recording, cluster.leader);
    assert.ok(recording.entries.some(({ data }) => hasCommandKind(data, "clusterVersion")));
  });

  it("rejects the position in an empty cluster with the same ids, although its log has the same length", async () => {
    const cluster = await startCluster(1);
    const recording = await catchUp(cluster, new Recording(), cluster.leader);
    cluster.kill(1n, "clean");
    cluster.loseDisk(1n);
    await restart(cluster, cluster.member(1n));
    await putMany(cluster, 10);
    await assert.rejects(catchUp(cluster, recording, cluster.leader), outOfRange(/another timeline/));
  });

  it("restores the changes to roles and leases before a time, and no later ones, if it received them after a restart", async () => {
    const cluster = await startCluster(1);
    const member = cluster.leader;
    const recording = await catchUp(cluster, new Recording(), member);
    recording.disconnect();
    const commands: Command[] = [
      { kind: "auth", change: authChange("roleAdd", { role: "a" }) },
      { kind: "leaseGrant", id: 7n, ttl: 3_600, leaseTimeMs: 0 },
      { kind: "auth", change: authChange("roleDelete", { role: "a" }) },
    ];
    const timesMs: number[] = [];
    for (const command of commands) {
      await cluster.pass(1_000);
      await cluster.settle(member.node.proposer.propose(command, memberItself));
      await cluster.pass(1_000);
      timesMs.push(cluster.clock.wallMs());
    }
    await restart(cluster, member);
    await catchUp(cluster, recording, member);
    const restoring = timesMs.map((timeMs) =>
      replay(recording.source(), { kind: "time", timeMs }, ({ state }) => [
        state.authorizer.users.roleNames(),
        state.lessor.size,
      ]),
    );
    assert.deepEqual(await Promise.all(restoring), [
      [["a"], 0],
      [["a"], 1],
      [[], 1],
    ]);
  });

  it("rejects a position with another term or hash, or beyond the end of the log", async () => {
    const cluster = await startCluster(1);
    const { position } = await catchUp(cluster, new Recording(), cluster.leader);
    const { index, term } = position!;
    for (const change of [{ term: term + 1 }, { entryHash: "00" }, { index: index + 1 }]) {
      const recording = Object.assign(new Recording(), { position: { ...position!, ...change } });
      await assert.rejects(
        catchUp(cluster, recording, cluster.leader),
        outOfRange(/different entry|ends at/),
      );
    }
  });

  it("rejects the position after --force-new-cluster on a lagging member, even if both logs have an empty entry there", async () => {
    const cluster = await startCluster(3);
    const { leader } = cluster;
    const [lagging, other] = cluster.followers as [ScriptedMember, ScriptedMember];
    const forkIndex = lagging.node.appliedIndex;
    cluster.kill(lagging.id, "clean");
    for (const role of ["lost", "also lost"])
      await cluster.settle(
        leader.node.proposer.propose({ kind: "auth", change: authChange("roleAdd", { role }) }),
      );
    await cluster.settle(leader.node.leaderTransfer.transferTo(other.id));
    await cluster.pass(100);
    await cluster.settle(other.node.leaderTransfer.transferTo(leader.id));
    const recording = await catchUp(cluster, new Recording(), leader);
    assert.equal(recording.position!.index, forkIndex + 4);
    for (const { id } of [leader, other]) cluster.kill(id, "clean");
    const { clock } = cluster;
    const options = {
      fs: lagging.fs,
      path: "/data",
      clock,
      log: silentLogger,
      segmentBytes: 16_384,
      onFailure: assert.fail,
    };
    const force = async (): Promise<void> => {
      const openState = () => memberStateOver(undefined, clock, assert.fail);
      const storage = await openMemberStorage({
        ...options,
        engine: "memory",
        identify: assert.fail,
        openState,
      });
      await forceNewCluster({
        storage,
        failure: new Promise(() => {}),
        clock,
        prng: new Random(1, "force"),
        log: silentLogger,
      });
      await storage.close();
    };
    await cluster.settle(force());
    await restart(cluster, lagging);
    const { type, data } = lagging.node.archiveFeed.entryAt(forkIndex + 4)!;
    assert.deepEqual([type, data.length], [entryType.normal, 0]);
    await assert.rejects(catchUp(cluster, recording, lagging), outOfRange(/another timeline/));
  });

  it("keeps entries in memory for a stalled reader only up to the member's limit, and then serves it from the WAL", async () => {
    const cluster = await startCluster(1);
    const { node } = cluster.leader;
    Object.assign(node.settings, { memory: { ...node.settings.memory, catchUpLogBytes: 100_000 } });
    const recording = await catchUp(cluster, new Recording(), cluster.leader);
    let resume = (): void => {};
    recording.stall = new Promise((resolve) => {
      resume = resolve;
    });
    await cluster.pass(300);
    await putMany(cluster, 150);
    assert.ok(node.stableLog.firstIndex() <= recording.position!.index + 1, "the entries are retained");
    await putMany(cluster, 150, 1_000);
    assert.ok(node.stableLog.sizeBytes < 100_000, "the entries are dropped");
    resume();
    await assertRestores(cluster, recording, cluster.leader);
  });

  it("restores to a time without any later write or user change, although the followed member's clock is an hour behind", async () => {
    const cluster = await startCluster(3);
    const [member] = cluster.followers as [ScriptedMember];
    member.clockSkewMs = -3_600_000;
    await cluster.pass(1_500);
    const recording = await catchUp(cluster, new Recording(), member);
    const samples = new Map<number, [number, number]>();
    for (let round = 0; round < 8; round++) {
      const change = authChange("roleAdd", { role: `r${round}` });
      await cluster.settle<unknown>(
        round % 2 ? put(cluster.leader, "k") : cluster.leader.node.proposer.propose({ kind: "auth", change }),
      );
      await cluster.pass(120);
      const { store, authorizer } = cluster.leader.state;
      samples.set(cluster.clock.wallMs(), [store.currentRevision, authorizer.users.roleNames().length]);
      await cluster.pass(50);
    }
    await cluster.pass(500);
    for (const [timeMs, expected] of samples) {
      const actual = await replay(recording.source(), { kind: "time", timeMs }, ({ point, state }) => [
        point.revision,
        state.authorizer.users.roleNames().length,
      ]);
      assert.deepEqual(actual, expected);
    }
  });
});
