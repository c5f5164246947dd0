import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import type { FetchMembers } from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import { forceNewCluster, type RecoveredLog } from "../../../../src/server/bootstrap/force-new-cluster.ts";
import type { MemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { replayLog } from "../../../../src/server/node/index.ts";
import { confChangeType, encodeConfChange, entryType } from "../../../../src/server/raft/index.ts";
import { encodePeerUrls } from "../../../../src/server/state/index.ts";
import { others, StoppedWorld, self } from "../backup/stopped-fixture.ts";
import { usageError } from "../config/config-fixture.ts";

const nobody: FetchMembers = () => Promise.reject(new Error("connection refused"));

function force(
  world: StoppedWorld,
  storage: MemberStorage,
  options: { readonly isForced?: boolean; readonly fetchMembers?: FetchMembers } = {},
): Promise<RecoveredLog> {
  const { isForced = true, fetchMembers = nobody } = options;
  const { clock } = world;
  const failure = world.failure.promise;
  return forceNewCluster({ isForced, storage, fetchMembers, failure, clock, log: silentLogger });
}

const membersOf = ({ state }: MemberStorage): bigint[] => state.membership.list().map(({ id }) => id);

describe("A member that is forced to go on alone", () => {
  for (const isOnDisk of [false, true]) {
    it(`is the only one then, with all that its log holds (records ${isOnDisk ? "on disk" : "in memory"})`, async () => {
      const world = await new StoppedWorld(isOnDisk).ofThree().put("tail").write(1);
      const storage = await world.open();
      const { hardState, entries } = await force(world, storage);
      assert.deepEqual(membersOf(storage), [self]);
      assert.deepEqual(storage.state.position.confState.voters, [self]);
      assert.equal(storage.state.store.currentRevision, 3, "the write that was not known to be committed");
      assert.deepEqual(hardState, { term: 3, vote: self, commit: 7 });
      assert.equal(entries.length, 7);
      for (const id of others) assert.ok(storage.state.membership.isRemoved(id));
      await storage.close();
      const again = await world.open();
      assert.deepEqual(again.opened.hardState, hardState);
      await again.close();
    });
  }

  it("says so where its disk fails, and waits for nothing", async () => {
    const world = await new StoppedWorld().ofThree().put("tail").write(1);
    const storage = await world.open();
    world.fs.failNext("EIO");
    await assert.rejects(force(world, storage), /EIO/);
  });

  it("is of the old cluster or of the new one after a crash at any time", async () => {
    const clean = await new StoppedWorld().ofThree().put("tail").write(1);
    const found = new Set<string>();
    for (let crashAt = 1; crashAt <= 40; crashAt++) {
      const world = new StoppedWorld();
      world.fs = clean.fs.reboot("clean", { seed: crashAt, crashAt });
      const forced = world.open().then((storage) => force(world, storage));
      await Promise.race([forced.catch(() => undefined), world.fs.crashed]);
      world.fs = world.fs.reboot("torn", { seed: crashAt });
      const storage = await world.open();
      const { entries, hardState } = storage.opened;
      found.add(`${entries.length} ${hardState.commit}`);
      await replayLog({ state: storage.state, entries, clock: world.clock, log: silentLogger });
      assert.deepEqual(membersOf(storage), entries.length === 7 ? [self] : [self, ...others]);
      await storage.close();
    }
    assert.deepEqual([...found].sort(), ["5 4", "7 7"]);
  });

  it("removes a member that was added after an earlier forced start, with no normal start in between", async () => {
    const world = await new StoppedWorld().ofThree().write(0);
    const first = await world.open();
    const { hardState } = await force(world, first);
    const index = hardState.commit + 1;
    const context = encodePeerUrls(["http://h:4"]);
    const data = encodeConfChange({ type: confChangeType.addNode, nodeId: 0x54n, context });
    const entries = [{ term: hardState.term, index, type: entryType.confChange, data }];
    await new Promise<void>((resolve) =>
      first.opened.wal.append(
        { hardState: { ...hardState, commit: index }, entries, isCommitAwaited: true },
        resolve,
      ),
    );
    await first.close();
    const second = await world.open();
    await force(world, second);
    assert.deepEqual(membersOf(second), [self]);
    assert.ok(second.state.membership.isRemoved(0x54n));
    await second.close();
  });

  it("keeps its data if it is forced again while it is the only member", async () => {
    const world = await new StoppedWorld().ofThree().write(0);
    for (let start = 1; start <= 2; start++) {
      const storage = await world.open();
      await force(world, storage);
      assert.deepEqual([membersOf(storage), storage.state.store.currentRevision], [[self], 2]);
      await storage.close();
    }
  });

  it("gets a vote where it had none", async () => {
    const world = await new StoppedWorld().ofThree(confChangeType.addLearnerNode).write(0);
    const storage = await world.open();
    await force(world, storage);
    assert.deepEqual(storage.state.position.confState.voters, [self]);
    await storage.close();
  });

  it("is not kept from it by a member of another cluster, which has the address of a lost one by now", async () => {
    const world = await new StoppedWorld().ofThree().write(0);
    const storage = await world.open();
    await force(world, storage, { fetchMembers: async () => ({ clusterId: 0xc2n, members: [] }) });
    assert.deepEqual(membersOf(storage), [self]);
    await storage.close();
  });

  it("refuses while another member runs, and when it is none itself", async () => {
    const world = await new StoppedWorld().ofThree().write(0);
    const storage = await world.open();
    const fetchMembers: FetchMembers = async (urls) =>
      urls[0] === "http://h:3" ? { clusterId: 0xc1n, members: [] } : nobody(urls);
    await assert.rejects(
      force(world, storage, { fetchMembers }),
      usageError(/^--force-new-cluster: the member 53 at http:\/\/h:3 runs$/),
    );
    await storage.close();
    const removed = await new StoppedWorld()
      .ofThree()
      .change({ type: confChangeType.removeNode, nodeId: self })
      .write(0);
    const gone = await removed.open();
    await assert.rejects(force(removed, gone), usageError(/is not, or no longer, one of the cluster/));
    await gone.close();
  });
});
