import assert from "node:assert/strict";
import { type AuthChange, AuthStore, authChange } from "../../../../../src/server/auth/index.ts";
import { HashExpirer } from "../../../../../src/server/node/maintenance/hash-expirer.ts";
import { type Command, clusterVersionHashExpiry } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const RETENTION_MS = 10_000;

const add = (name: string, passwordHash: string) => authChange("userAdd", { name, passwordHash });
const setPassword = (name: string, passwordHash: string) =>
  authChange("userChangePassword", { name, passwordHash });

/** Creates a leader that applies its proposals immediately. */
function setUp({ version = clusterVersionHashExpiry, retentionMs = RETENTION_MS } = {}) {
  const state = createState();
  state.apply({ kind: "clusterVersion", version });
  const { users } = state.authorizer;
  const raft = { isLeader: true };
  const proposed: Command[] = [];
  let nowMs = 0;
  const proposeAsLeader = async (command: Command) => {
    proposed.push(command);
    state.apply(command);
  };
  const expirer = new HashExpirer(
    partialNode({
      raft,
      state: {
        get clusterVersion() {
          return state.clusterVersion;
        },
        authorizer: state.authorizer,
        timelines: { isPending: false },
      },
      changeLog: { options: { settings: { retentionMs } } },
      commitTimeProposer: { clusterTimeMs: () => nowMs },
      proposer: { proposeAsLeader: proposeAsLeader as never },
    }),
  );
  return {
    state,
    users,
    raft,
    proposed,
    changeAt(timeMs: number, ...changes: AuthChange[]): void {
      state.apply({ kind: "commitTime", timeMs });
      for (const change of changes)
        state.apply({ kind: "auth", change }, true, true, { user: "root", checkedAt: 0 });
    },
    /** Runs the check at a time, and returns the hashes that a snapshot then has anywhere. */
    async hashesAt(timeMs: number): Promise<string[]> {
      nowMs = timeMs;
      expirer.proposeIfDue();
      await new Promise((resolve) => setImmediate(resolve));
      return [...new Set(users.encoded().match(/<\w+>/g))].sort();
    },
  };
}

describe("HashExpirer", () => {
  it("ends a hash one retention after its replacement or its user's removal, in every change that has it", async () => {
    const { changeAt, hashesAt, proposed } = setUp();
    changeAt(
      1_000,
      add("a", "<a1>"),
      add("b", "<b1>"),
      authChange("userGrantRole", { name: "a", role: "root" }),
    );
    changeAt(50_000, setPassword("a", "<a2>"));
    changeAt(55_000, authChange("userDelete", { name: "b" }));
    assert.deepEqual(await hashesAt(59_999), ["<a1>", "<a2>", "<b1>"]);
    assert.deepEqual(await hashesAt(60_000), ["<a2>", "<b1>"]);
    assert.deepEqual(await hashesAt(65_000), ["<a2>"]);
    assert.deepEqual(await hashesAt(900_000), ["<a2>"]);
    assert.equal(proposed.length, 2);
  });

  it("counts from the last replacement if an undo has set a hash again", async () => {
    const { changeAt, hashesAt } = setUp();
    changeAt(1_000, add("a", "<a1>"), setPassword("a", "<a2>"));
    changeAt(2_000, setPassword("a", "<a1>"));
    assert.deepEqual(await hashesAt(50_000), ["<a1>"]);
    changeAt(60_000, setPassword("a", "<a3>"));
    assert.deepEqual(await hashesAt(69_000), ["<a1>", "<a3>"]);
    assert.deepEqual(await hashesAt(70_000), ["<a3>"]);
  });

  it("ends a hash immediately if the retention is 0", async () => {
    const { changeAt, hashesAt } = setUp({ retentionMs: 0 });
    changeAt(1_000, add("a", "<a1>"), setPassword("a", "<a2>"));
    assert.deepEqual(await hashesAt(1_000), ["<a2>"]);
  });

  it("keeps the changes, which of them have set a password, and the auth revision", async () => {
    const { changeAt, hashesAt, users } = setUp();
    changeAt(1_000, add("a", "<a1>"), authChange("userGrantRole", { name: "a", role: "root" }));
    changeAt(2_000, setPassword("a", "<a2>"));
    changeAt(3_000, setPassword("a", "<a3>"));
    const { revision } = users;
    await hashesAt(12_000);
    assert.deepEqual(await hashesAt(13_000), ["<a3>"]);
    const restored = new AuthStore();
    restored.restore(users.encoded());
    const changes = restored.records().history!.changes;
    assert.deepEqual(
      changes.map(({ userBefore, userAfter }) => userBefore?.passwordHash !== userAfter?.passwordHash),
      [true, false, true, true],
    );
    assert.deepEqual([restored.revision, restored.oldestReplacementMs], [revision, Number.POSITIVE_INFINITY]);
  });

  it("waits for the cluster version, and then ends the hashes from before the upgrade", async () => {
    const { state, changeAt, hashesAt, proposed } = setUp({ version: clusterVersionHashExpiry - 1 });
    changeAt(1_000, add("a", "<a1>"), setPassword("a", "<a2>"));
    state.apply({ kind: "hashExpiry", timeMs: 50_000 });
    assert.deepEqual([await hashesAt(50_000), proposed], [["<a1>", "<a2>"], []]);
    state.apply({ kind: "clusterVersion", version: clusterVersionHashExpiry });
    assert.deepEqual(await hashesAt(50_000), ["<a2>"]);
  });

  it("proposes nothing on a follower", async () => {
    const { changeAt, hashesAt, raft } = setUp();
    changeAt(1_000, add("a", "<a1>"), setPassword("a", "<a2>"));
    raft.isLeader = false;
    assert.deepEqual(await hashesAt(50_000), ["<a1>", "<a2>"]);
  });
});
