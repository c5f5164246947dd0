import assert from "node:assert/strict";
import { MemberChanges } from "../../../../../src/server/node/membership/member-changes.ts";
import {
  type ConfChangeType,
  confChangeType,
  type RaftStatus,
} from "../../../../../src/server/raft/index.ts";
import { encodeMemberChange, type MemberChange } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const { addNode, addLearnerNode, removeNode, updateNode } = confChangeType;
const noCommandId = { proposer: 0n, incarnationId: 0, sequence: 0 };
const SELF = 1n;
const HOUR_MS = 3_600_000;

interface Member {
  readonly id: bigint;
  readonly isLearner?: boolean;
  readonly isStarted?: boolean;
  /** Age of the connection in milliseconds, or undefined if the member is not connected. */
  readonly connectedForMs?: number | undefined;
  readonly match?: number;
}

function setUp(
  members: readonly Member[],
  options: { isStrict?: boolean; leads?: boolean; learnersMax?: number } = {},
) {
  const { membership } = createState();
  const put = (type: ConfChangeType, id: bigint, change: Omit<MemberChange, "id">): void =>
    membership.applyConfChange({
      type,
      nodeId: id,
      context: encodeMemberChange({ ...change, id: noCommandId }),
    });
  for (const { id, isLearner, isStarted = true } of members) {
    const change = {
      peerUrls: [`http://m${id}:2380`],
      isPromotion: false,
      learnersMax: 0,
      isPendingVoter: false,
    };
    put(isLearner ? addLearnerNode : addNode, id, change);
    if (isStarted) membership.setAttributes(id, `m${id}`, []);
  }
  const proposed: [ConfChangeType, bigint][] = [];
  const peers = options.leads === false ? [] : members.map(({ id, match = 1_000 }) => ({ id, match }));
  const connectedSinceMs = (id: bigint): number | undefined => {
    const ageMs = members.find((member) => member.id === id)?.connectedForMs;
    return ageMs === undefined ? undefined : -ageMs;
  };
  const node = partialNode({
    memberId: SELF,
    settings: { isStrictReconfig: options.isStrict ?? true, learnersMax: options.learnersMax ?? 1 },
    state: { membership },
    newMemberId: () => 99n,
    network: { connectedSinceMs },
    raft: { status: () => ({ peers }) as unknown as RaftStatus },
    forwarding: { runAtMostOnce: (runLocally) => runLocally() },
    proposer: {
      proposeChange: async (type, id, change) => {
        proposed.push([type, id]);
        put(type, id, change);
        return membership.list();
      },
    },
  });
  const changes = new MemberChanges(node);
  return { changes, proposed, membership };
}

const up = (id: bigint, rest: Partial<Member> = {}): Member => ({ id, connectedForMs: HOUR_MS, ...rest });
const three = [up(1n), up(2n), up(3n)];

describe("Handling of membership change requests", () => {
  it("proposes a Raft configuration change when a member is added or updated", async () => {
    const { changes, proposed } = setUp(three);
    const { member, members } = await changes.add(["http://b:1", "http://a:1"], false);
    assert.deepEqual(member, {
      id: 99n,
      name: "",
      peerUrls: ["http://a:1", "http://b:1"],
      clientUrls: [],
      isLearner: false,
    });
    assert.equal(members.length, 4);
    assert.deepEqual(await changes.update(2n, ["http://new:1"]), await changes.update(2n, ["http://new:1"]));
    assert.deepEqual(
      proposed.map(([type]) => type),
      [addNode, updateNode, updateNode],
    );
  });

  it("rejects invalid requests, such as removing an unknown member, without proposing them to Raft", async () => {
    const { changes, proposed } = setUp(three);
    await assert.rejects(changes.add(["http://m2:2380"], false), /Peer URLs already exists/);
    await assert.rejects(changes.remove(7n), /member not found/);
    await assert.rejects(changes.update(7n, []), /member not found/);
    await assert.rejects(changes.promote(7n), /member not found/);
    await assert.rejects(changes.promote(2n), /can only promote a learner member/);
    assert.deepEqual(proposed, []);
  });

  it("adds a cluster's second voter as a learner first, and marks it for automatic promotion", async () => {
    const lone = setUp([up(1n), up(2n, { isLearner: true })]);
    const { member } = await lone.changes.add(["http://x:1"], false);
    assert.deepEqual([lone.proposed, member.isLearner], [[[addLearnerNode, 99n]], true]);
    assert.deepEqual(lone.membership.pendingVoters, [99n]);
  });

  it("rejects a third voter until the second has started", async () => {
    const lone = setUp([up(1n)]);
    await lone.changes.add(["http://x:1"], false);
    await assert.rejects(lone.changes.add(["http://y:1"], false), /not enough started members/);
    const pair = setUp([up(1n), up(2n, { isStarted: false })]);
    await assert.rejects(pair.changes.add(["http://x:1"], false), /not enough started members/);
  });

  for (const voters of [[up(1n)], [up(1n), up(2n), up(3n), up(4n, { connectedForMs: undefined })]]) {
    it(`adds a learner although one that awaits its promotion has died (voters: ${voters.length})`, async () => {
      const { changes, membership } = setUp([
        ...voters,
        up(7n, { connectedForMs: undefined, isLearner: true }),
      ]);
      membership.restore({ members: membership.list(), removed: [], pendingVoters: [7n] });
      await changes.addPendingVoter(["http://x:1"]);
      assert.deepEqual(membership.pendingVoters, [7n, 99n]);
    });
  }

  it("rejects adding a member while too few voters are connected, unless --strict-reconfig-check is off", async () => {
    const shaky = [up(1n), up(2n, { connectedForMs: 4_999 }), up(3n, { connectedForMs: undefined })];
    await assert.rejects(setUp(shaky).changes.add(["http://x:1"], false), /unhealthy cluster/);
    await assert.rejects(setUp(shaky).changes.add(["http://x:1"], true), /unhealthy cluster/);
    await setUp(shaky, { isStrict: false }).changes.add(["http://x:1"], false);
  });

  it("allows removing a member only if the remaining members still have a quorum", async () => {
    const oneDown = [up(1n), up(2n), up(3n, { connectedForMs: undefined })];
    const removal = setUp(oneDown);
    await removal.changes.remove(3n);
    assert.deepEqual(removal.proposed, [[removeNode, 3n]]);
    await assert.rejects(setUp(oneDown).changes.remove(2n), /unhealthy cluster/);
    await assert.rejects(setUp([up(1n)]).changes.remove(1n), /not enough started members/);
    const unstarted = [up(1n), up(2n, { isStarted: false })];
    await assert.rejects(setUp(unstarted).changes.remove(1n), /not enough started members/);
    const learner = setUp([up(1n), up(2n, { isLearner: true, connectedForMs: undefined })]);
    await learner.changes.remove(2n);
  });

  it("promotes a learner only if this member is the leader and the learner has replicated 90 % of the log", async () => {
    const withLearner = (match: number): Member[] => [...three, up(4n, { isLearner: true, match })];
    await assert.rejects(setUp(withLearner(899)).changes.promote(4n), /in sync with leader/);
    const ready = setUp(withLearner(900));
    const members = await ready.changes.promote(4n);
    assert.equal(ready.changes.promotedTotal.value, 1);
    assert.equal(members.find(({ id }) => id === 4n)?.isLearner, false);
    await assert.rejects(setUp(withLearner(900), { leads: false }).changes.promote(4n), /not leader/);
  });

  it("rejects adding a learner if the maximum is 0", async () => {
    await assert.rejects(setUp(three, { learnersMax: 0 }).changes.add(["http://x:1"], true), {
      code: "learnerTooMany",
    });
  });

  it("rejects adding a learner if the cluster already has the maximum number of learners (learnersMax)", async () => {
    const { changes } = setUp([...three, up(4n, { isLearner: true })]);
    await assert.rejects(changes.add(["http://x:1"], true), /too many learner members/);
  });
  it("rejects removing a disconnected member if the remaining connected voters are not a quorum", async () => {
    const { changes, proposed } = setUp([{ id: SELF }, { id: 2n }, { id: 3n }]);
    await assert.rejects(changes.remove(2n), { code: "unhealthy" });
    assert.deepEqual(proposed, []);
  });
});
