import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Changer, restoreMembership } from "../../../../../src/server/raft/confchange/changer.ts";
import {
  type ConfChangeSingle,
  type ConfState,
  confChangeType,
  emptyConfState,
} from "../../../../../src/server/raft/index.ts";
import {
  confStateOf,
  emptyTrackerConfig,
  type Membership,
  newProgress,
} from "../../../../../src/server/raft/tracker/tracker.ts";

const limits = { inflightMessagesMax: 10, inflightBytesMax: Number.POSITIVE_INFINITY };
const empty: Membership = { config: emptyTrackerConfig, progress: new Map() };

function change(type: keyof typeof confChangeType, nodeId: bigint): ConfChangeSingle {
  return { type: confChangeType[type], nodeId };
}

function of(confState: Partial<ConfState>): Membership {
  return restoreMembership({ ...emptyConfState, ...confState }, 10, limits);
}

const singleChange = fc.record({
  type: fc.constantFrom(...Object.values(confChangeType)),
  nodeId: fc.bigInt({ min: 0n, max: 5n }),
});
const action = fc.oneof(
  fc.record({ kind: fc.constant("simple" as const), changes: fc.array(singleChange, { maxLength: 2 }) }),
  fc.record({
    kind: fc.constant("enterJoint" as const),
    autoLeave: fc.boolean(),
    changes: fc.array(singleChange, { maxLength: 4 }),
  }),
  fc.record({ kind: fc.constant("leaveJoint" as const) }),
);

describe("Raft configuration changes", () => {
  it("always produce a membership that can be rebuilt from its saved form (ConfState)", async () => {
    await fc.assert(
      fc.property(fc.array(action, { maxLength: 20 }), (actions) => {
        let membership = of({ voters: [1n] });
        for (const step of actions) {
          const changer = new Changer(membership, 10, limits);
          const before = JSON.stringify(confStateOf(membership.config), (_, value) => String(value));
          try {
            if (step.kind === "simple") membership = changer.simple(step.changes);
            else if (step.kind === "enterJoint")
              membership = changer.enterJoint(step.autoLeave, step.changes);
            else membership = changer.leaveJoint();
          } catch {
            assert.equal(
              JSON.stringify(confStateOf(membership.config), (_, value) => String(value)),
              before,
            );
            continue;
          }
          const restored = restoreMembership(confStateOf(membership.config), 10, limits);
          assert.deepEqual(restored.config, membership.config);
          assert.deepEqual(new Set(restored.progress.keys()), new Set(membership.progress.keys()));
          for (const [id, peer] of membership.progress) {
            assert.equal(restored.progress.get(id)?.isLearner, peer.isLearner);
          }
        }
      }),
    );
  });

  it("can start from a saved configuration (ConfState) with ids in any order, but not from an inconsistent one", () => {
    assert.deepEqual(of({ voters: [3n, 1n, 2n], learners: [9n, 5n] }).config.incoming, [1n, 2n, 3n]);
    assert.deepEqual(of({}).config, emptyTrackerConfig);
    assert.throws(() => of({ voters: [1n], learnersNext: [2n] }), /differ from those in the given ConfState/);
    assert.throws(() => of({ voters: [1n, 2n], learners: [2n] }), /differ from those in the given ConfState/);
    assert.throws(() => of({ voters: [1n], autoLeave: true }), /differ from those in the given ConfState/);
  });

  it("may add or remove at most one voter unless they use joint consensus", () => {
    const three = of({ voters: [1n, 2n, 3n] });
    const changer = new Changer(three, 10, limits);
    assert.throws(
      () => changer.simple([change("addNode", 4n), change("addNode", 5n)]),
      /changing several voters at once/,
    );
    assert.throws(
      () => changer.simple([change("addNode", 4n), change("removeNode", 1n)]),
      /changing several voters at once/,
    );
    assert.throws(
      () => new Changer(of({ voters: [1n] }), 10, limits).simple([change("removeNode", 1n)]),
      /would leave no voter/,
    );
    const changed = changer.simple([
      change("addNode", 4n),
      change("addLearnerNode", 5n),
      change("addLearnerNode", 6n),
    ]);
    assert.deepEqual(changed.config.incoming, [1n, 2n, 3n, 4n]);
    assert.deepEqual(changed.config.learners, [5n, 6n]);
    assert.deepEqual(three.config.incoming, [1n, 2n, 3n], "the original membership must be unchanged");
  });

  it("mark a new peer as recently active, and start replicating to it at the last log index (1 if the log is empty)", () => {
    for (const [lastIndex, next] of [
      [10, 10],
      [0, 1],
    ] as const) {
      const peer = new Changer(empty, lastIndex, limits).simple([change("addNode", 1n)]).progress.get(1n)!;
      assert.deepEqual(
        [peer.match, peer.next, peer.isRecentlyActive, peer.isLearner],
        [0, next, true, false],
      );
    }
  });

  it("keep a demoted or removed voter until joint consensus ends", () => {
    const joint = new Changer(of({ voters: [1n, 2n] }), 10, limits).enterJoint(true, [
      change("addLearnerNode", 2n),
      change("addNode", 3n),
    ]);
    assert.deepEqual(
      [joint.config.learnersNext, joint.config.learners, joint.progress.get(2n)?.isLearner],
      [[2n], [], false],
    );
    const left = new Changer(joint, 10, limits).leaveJoint();
    assert.deepEqual(
      [
        left.config.learners,
        left.config.learnersNext,
        left.progress.get(2n)?.isLearner,
        left.config.autoLeave,
      ],
      [[2n], [], true, false],
    );
    const removed = new Changer(of({ voters: [1n, 2n] }), 10, limits).enterJoint(false, [
      change("removeNode", 2n),
    ]);
    assert.equal(removed.progress.has(2n), true);
    assert.equal(new Changer(removed, 10, limits).leaveJoint().progress.has(2n), false);
  });

  it("throw if the current membership is inconsistent, such as a member that is both a learner and a voter", () => {
    const voter = newProgress(1n, 1, limits);
    const learner = Object.assign(newProgress(2n, 1, limits), { isLearner: true });
    const progress = new Map([
      [1n, voter],
      [2n, learner],
    ]);
    for (const [config, text] of [
      [{ incoming: [9n] }, /member 9 .* progress is not tracked/],
      [{ incoming: [1n], learnersNext: [1n] }, /is not an outgoing voter/],
      [{ incoming: [1n], outgoing: [2n], learnersNext: [2n] }, /already says that it is one/],
      [{ incoming: [1n], outgoing: [2n], learners: [2n] }, /both a learner and an outgoing voter/],
      [{ incoming: [2n], learners: [2n] }, /both a learner and a voter/],
      [{ learners: [1n] }, /says that it is a voter/],
      [{ incoming: [1n], autoLeave: true }, /\(autoLeave\), but is not a joint configuration/],
    ] as const) {
      const broken = { config: { ...emptyTrackerConfig, ...config }, progress };
      assert.throws(() => new Changer(broken, 1, limits).simple([]), text);
    }
  });
});
