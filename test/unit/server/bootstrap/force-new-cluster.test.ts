import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { revisionFloorAt, termFloorAt } from "../../../../src/lib/timeline.ts";
import type { FetchMembers } from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import {
  assertForceable,
  forceNewCluster,
  type RecoveredLog,
} from "../../../../src/server/bootstrap/force-new-cluster.ts";
import type { MemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { replayLog } from "../../../../src/server/node/index.ts";
import { confChangeType, encodeConfChange, entryType } from "../../../../src/server/raft/index.ts";
import { encodePeerUrls } from "../../../../src/server/state/index.ts";
import { others, StoppedMemberFixture, self } from "../backup/stopped-fixture.ts";
import { usageError } from "../config/config-fixture.ts";
import { sampleTimeline } from "../state/command-samples.ts";

const NOW_MS = Date.UTC(2027, 0, 1);
const jumped = [revisionFloorAt(NOW_MS), revisionFloorAt(NOW_MS)];
const prng = createPrng(1);
const unreachable: FetchMembers = () => Promise.reject(new Error("connection refused"));

async function force(
  fixture: StoppedMemberFixture,
  storage: MemberStorage,
  options: { readonly fetchMembers?: FetchMembers } = {},
): Promise<RecoveredLog> {
  const { fetchMembers = unreachable } = options;
  const { clock } = fixture;
  clock.wallMs = () => NOW_MS;
  const failure = fixture.failure.promise;
  await assertForceable(storage, fetchMembers);
  return await forceNewCluster({ storage, failure, clock, prng, log: silentLogger });
}

const membersOf = ({ state }: MemberStorage): bigint[] => state.membership.list().map(({ id }) => id);
const revisionsOf = ({ state: { store } }: MemberStorage) => [store.currentRevision, store.compactRevision];

describe("Starting a member with --force-new-cluster", () => {
  for (const isOnDisk of [false, true]) {
    it(`removes all other members and keeps every log entry (records ${isOnDisk ? "on disk" : "in memory"})`, async () => {
      const fixture = await new StoppedMemberFixture(isOnDisk).ofThree().put("tail").write(1);
      const storage = await fixture.open();
      const { hardState, entries } = await force(fixture, storage);
      assert.deepEqual(membersOf(storage), [self]);
      assert.deepEqual(storage.state.position.confState.voters, [self]);
      assert.equal(
        storage.state.store.stats().liveKeys,
        2,
        "the write that was not known to be committed is kept",
      );
      assert.deepEqual(hardState, { term: termFloorAt(NOW_MS), vote: self, commit: 8 });
      assert.equal(entries.length, 8);
      assert.equal(storage.state.timelines.records[0]?.reason, "forced recovery");
      for (const id of others) assert.ok(storage.state.membership.isRemoved(id));
      await storage.close();
      const again = await fixture.open();
      assert.deepEqual(again.opened.hardState, hardState);
      await again.close();
    });
  }

  it("records a fork before the writes that are not known to be committed", async () => {
    const record = { ...sampleTimeline, firstRevision: 1 };
    const fixture = await new StoppedMemberFixture()
      .ofThree()
      .command({ kind: "beginTimeline", record })
      .put("tail")
      .write(1);
    const storage = await fixture.open();
    await force(fixture, storage);
    const { parentId, forkRevision } = storage.state.timelines.records[0]!;
    assert.deepEqual([parentId, forkRevision], [record.id, 2]);
    await storage.close();
  });

  it("fails instead of hanging if the disk fails", async () => {
    const fixture = await new StoppedMemberFixture().ofThree().put("tail").write(1);
    const storage = await fixture.open();
    fixture.fs.failNext("EIO");
    await assert.rejects(force(fixture, storage), /EIO/);
  });

  it("leaves either the old or the new membership and revision on disk if the process crashes partway through", async () => {
    const clean = await new StoppedMemberFixture().ofThree().put("tail").write(1);
    const found = new Set<string>();
    for (let crashAt = 1; crashAt <= 40; crashAt++) {
      const fixture = new StoppedMemberFixture();
      fixture.fs = clean.fs.reboot("clean", { seed: crashAt, crashAt });
      const forced = fixture.open().then((storage) => force(fixture, storage));
      await Promise.race([forced.catch(() => undefined), fixture.fs.crashed]);
      fixture.fs = fixture.fs.reboot("torn", { seed: crashAt });
      const storage = await fixture.open();
      const { entries, hardState } = storage.opened;
      found.add(`${entries.length} ${hardState.commit}`);
      await replayLog({ state: storage.state, entries, clock: fixture.clock, log: silentLogger });
      assert.deepEqual(membersOf(storage), entries.length === 8 ? [self] : [self, ...others]);
      assert.deepEqual(revisionsOf(storage), entries.length === 8 ? jumped : [3, -1]);
      await storage.close();
    }
    assert.deepEqual([...found].sort(), ["5 4", "8 8"]);
  });

  it("removes a member that was added since the previous start, if that start also used the flag", async () => {
    const fixture = await new StoppedMemberFixture().ofThree().write(0);
    const first = await fixture.open();
    const { hardState } = await force(fixture, first);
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
    const second = await fixture.open();
    await force(fixture, second);
    assert.deepEqual(membersOf(second), [self]);
    assert.ok(second.state.membership.isRemoved(0x54n));
    await second.close();
  });

  it("keeps the data and the revision if --force-new-cluster is used a second time on the only remaining member", async () => {
    const fixture = await new StoppedMemberFixture().ofThree().write(0);
    for (let start = 1; start <= 2; start++) {
      const storage = await fixture.open();
      await force(fixture, storage);
      assert.deepEqual([membersOf(storage), revisionsOf(storage)], [[self], jumped]);
      await storage.close();
    }
  });

  it("advances the revision of the only voter too, because its directory may be an old copy", async () => {
    const fixture = await new StoppedMemberFixture()
      .change({ type: confChangeType.addNode, nodeId: self }, "http://h:1")
      .change({ type: confChangeType.addLearnerNode, nodeId: 0x52n }, "http://h:2")
      .put("k")
      .write(0);
    const storage = await fixture.open();
    await force(fixture, storage);
    assert.deepEqual([membersOf(storage), revisionsOf(storage)], [[self], jumped]);
    await storage.close();
  });

  it("promotes the member and bumps the revision if it is a learner", async () => {
    const fixture = await new StoppedMemberFixture().ofThree(confChangeType.addLearnerNode).write(0);
    const storage = await fixture.open();
    await force(fixture, storage);
    assert.deepEqual(storage.state.position.confState.voters, [self]);
    assert.deepEqual(revisionsOf(storage), jumped);
    await storage.close();
  });

  it("succeeds if a former peer's URL is now used by a member of a different cluster", async () => {
    const fixture = await new StoppedMemberFixture().ofThree().write(0);
    const storage = await fixture.open();
    await force(fixture, storage, { fetchMembers: async () => ({ clusterId: 0xc2n, members: [] }) });
    assert.deepEqual(membersOf(storage), [self]);
    await storage.close();
  });

  it("fails if another member is running or this member has been removed", async () => {
    const fixture = await new StoppedMemberFixture().ofThree().write(0);
    const storage = await fixture.open();
    const fetchMembers: FetchMembers = async (urls) =>
      urls[0] === "http://h:3" ? { clusterId: 0xc1n, members: [] } : unreachable(urls);
    await assert.rejects(
      force(fixture, storage, { fetchMembers }),
      usageError(/^cannot use --force-new-cluster: member 53 at http:\/\/h:3 is still running$/),
    );
    await storage.close();
    const removed = await new StoppedMemberFixture()
      .ofThree()
      .change({ type: confChangeType.removeNode, nodeId: self })
      .write(0);
    const gone = await removed.open();
    await assert.rejects(force(removed, gone), usageError(/this member is not part of the cluster/));
    await gone.close();
  });
});
