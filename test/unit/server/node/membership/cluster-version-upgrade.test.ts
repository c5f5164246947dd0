import assert from "node:assert/strict";
import { ClusterVersionUpgrade } from "../../../../../src/server/node/membership/cluster-version-upgrade.ts";
import { confChangeType } from "../../../../../src/server/raft/index.ts";
import { clusterVersionKnown, encodePeerUrls } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const NEVER_STARTED = 4n;

/**
 * Creates the upgrade on member 1, the leader. `known` holds the newest version that each connected peer
 * supports.
 */
function setUp(others: readonly bigint[], known: Readonly<Record<string, number>> = {}) {
  const { membership } = createState();
  for (const nodeId of [1n, ...others]) {
    const type = nodeId === 3n ? confChangeType.addLearnerNode : confChangeType.addNode;
    membership.applyConfChange({ type, nodeId, context: encodePeerUrls([`http://m${nodeId}:2380`]) });
    if (nodeId !== NEVER_STARTED) membership.setAttributes(nodeId, `m${nodeId}`, []);
  }
  const state = { membership, clusterVersion: clusterVersionKnown - 2 };
  const fixture = {
    state,
    raw: { isLeader: true, hasPendingConfChange: false },
    known: new Map(Object.entries(known).map(([id, version]) => [BigInt(id), version])),
    proposed: [] as number[],
    result: Promise.resolve(),
  };
  const proposeAsLeader = ({ version }: { version: number }) => {
    fixture.proposed.push(version);
    return fixture.result;
  };
  const node = partialNode({
    raft: fixture.raw,
    state,
    network: { versionKnown: (id) => fixture.known.get(id) },
    proposer: { proposeAsLeader: proposeAsLeader as never },
  });
  const upgrade = new ClusterVersionUpgrade(node);
  return { ...fixture, fixture, upgrade };
}

const nextIteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe("Automatic upgrade of the cluster version", () => {
  it("proposes the newest version immediately in a single-member cluster", () => {
    const { upgrade, proposed } = setUp([]);
    upgrade.proposeIfSupported();
    assert.deepEqual(proposed, [clusterVersionKnown]);
  });

  it("waits while any member, even a learner, is down or does not support a newer version", () => {
    const { upgrade, proposed, known } = setUp([2n, 3n], { 2: clusterVersionKnown });
    upgrade.proposeIfSupported();
    known.set(3n, clusterVersionKnown - 2);
    upgrade.proposeIfSupported();
    assert.deepEqual(proposed, []);
    known.set(3n, clusterVersionKnown + 1);
    upgrade.proposeIfSupported();
    assert.deepEqual(proposed, [clusterVersionKnown]);
  });

  it("ignores a newly added member that has not started yet, unless it is connected and runs an older build", () => {
    const { upgrade, proposed, known } = setUp([2n, NEVER_STARTED], { 2: clusterVersionKnown });
    known.set(NEVER_STARTED, clusterVersionKnown - 2);
    upgrade.proposeIfSupported();
    assert.deepEqual(proposed, []);
    known.delete(NEVER_STARTED);
    upgrade.proposeIfSupported();
    assert.deepEqual(proposed, [clusterVersionKnown]);
  });

  it("requires the new version of a peer while it is proposed, and no longer after a failure", async () => {
    const { upgrade, fixture } = setUp([NEVER_STARTED]);
    fixture.result = Promise.reject(new Error("lost the leadership"));
    upgrade.proposeIfSupported();
    assert.equal(upgrade.requiredVersion, clusterVersionKnown);
    await nextIteration();
    assert.equal(upgrade.requiredVersion, clusterVersionKnown - 2);
  });

  it("proposes the newest version that the oldest member supports", () => {
    const { upgrade, proposed } = setUp([2n, 3n], { 2: clusterVersionKnown - 1, 3: clusterVersionKnown });
    upgrade.proposeIfSupported();
    assert.deepEqual(proposed, [clusterVersionKnown - 1]);
  });

  it("is proposed only by the leader, and not during a membership change", () => {
    const { upgrade, proposed, raw } = setUp([]);
    raw.isLeader = false;
    upgrade.proposeIfSupported();
    Object.assign(raw, { isLeader: true, hasPendingConfChange: true });
    upgrade.proposeIfSupported();
    assert.deepEqual(proposed, []);
    raw.hasPendingConfChange = false;
    upgrade.proposeIfSupported();
    assert.equal(proposed.length, 1);
  });

  it("sends one proposal at a time, and retries until the newest version is reached", async () => {
    const { upgrade, proposed, fixture, state } = setUp([]);
    fixture.result = Promise.reject(new Error("no longer the leader"));
    upgrade.proposeIfSupported();
    upgrade.proposeIfSupported();
    assert.equal(proposed.length, 1);
    await nextIteration();
    upgrade.proposeIfSupported();
    assert.equal(proposed.length, 2);
    await nextIteration();
    state.clusterVersion = clusterVersionKnown;
    upgrade.proposeIfSupported();
    assert.equal(proposed.length, 2);
  });
});
