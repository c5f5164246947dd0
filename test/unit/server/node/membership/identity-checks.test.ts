import assert from "node:assert/strict";
import type { Member } from "../../../../../src/codec/index.ts";
import { IdentityChecks } from "../../../../../src/server/node/membership/identity-checks.ts";
import {
  confChangeType,
  encodeConfChange,
  entryType,
  MemoryLog,
} from "../../../../../src/server/raft/index.ts";
import { encodeCommand, encodePeerUrls, noCommandId } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";
import { sampleTimeline } from "../../state/command-samples.ts";

const id = { proposer: 1n, incarnationId: 50, sequence: 1 };
const beginTimeline = { kind: "beginTimeline", record: sampleTimeline } as const;
const members = [1n, 2n, 3n].map(
  (each): Member => ({
    id: each,
    name: "",
    peerUrls: [`http://m${each}:2380`],
    clientUrls: [],
    isLearner: false,
  }),
);
const entry = (index: number, term: number) => ({ index, term, type: 0, data: new Uint8Array(0) }) as const;

function setUp(options: { readonly snapshotIndex?: number; readonly commit?: number } = {}) {
  const { snapshotIndex = 0, commit = 0 } = options;
  const state = createState();
  state.membership.restore({ members, removed: [], pendingVoters: [] });
  const log = new MemoryLog();
  if (snapshotIndex > 0) log.reset(snapshotIndex, 4);
  const checks = new IdentityChecks(partialNode({ state, stableLog: log }), {
    hardState: { term: 0, vote: 0n, commit },
    entries: [],
    snapshot: snapshotIndex === 0 ? undefined : { ...state.position, index: snapshotIndex },
  });
  return { checks, state, log };
}

describe("A member's knowledge of its cluster's identity and timeline", () => {
  it("includes a unique cluster fingerprint as soon as the log contains a timeline, even an uncommitted one", () => {
    const { checks, log } = setUp();
    assert.equal(checks.fingerprintOnDisk, undefined);
    log.append([entry(1, 1), entry(2, 2)]);
    assert.equal(checks.fingerprintOnDisk, undefined);
    log.append([{ ...entry(3, 2), data: encodeCommand(noCommandId, beginTimeline) }]);
    assert.equal(checks.fingerprintOnDisk, sampleTimeline.id);
    assert.equal(checks.clusterFingerprint, "");
  });

  it("includes no unique cluster fingerprint after a restore from a backup, until its timeline is logged", () => {
    const { checks, log } = setUp({ snapshotIndex: 9 });
    assert.ok(checks.isRestored && checks.fingerprintOnDisk === undefined);
    log.append([{ ...entry(10, 5), data: encodeCommand(noCommandId, beginTimeline) }]);
    assert.equal(checks.fingerprintOnDisk, sampleTimeline.id);
  });

  it("takes the unique cluster fingerprint from the state machine once the timeline has begun", () => {
    const { checks, state } = setUp({ snapshotIndex: 9 });
    state.apply(beginTimeline);
    assert.ok(
      !checks.isRestored &&
        checks.clusterFingerprint === sampleTimeline.id &&
        checks.fingerprintOnDisk === checks.clusterFingerprint,
    );
  });

  it("counts a peer as previously started if the member list contains the peer's name", () => {
    const { checks, state } = setUp();
    assert.ok(!checks.hasStarted(2n));
    state.membership.setAttributes(2n, "m2", []);
    assert.ok(checks.hasStarted(2n));
    assert.ok(!checks.hasStarted(9n));
  });

  it("counts a peer as previously started as long as the log holds an unapplied entry that announces the peer's name", () => {
    const { checks, log } = setUp();
    const command = { kind: "memberAttributes", memberId: 2n, name: "m2", clientUrls: [] } as const;
    log.append([entry(1, 2), { ...entry(2, 2), data: encodeCommand(id, command) }]);
    assert.ok(checks.hasStarted(2n) && !checks.hasStarted(3n));
    log.append([entry(2, 3)]);
    assert.ok(!checks.hasStarted(2n));
  });

  it("counts the log as replayed once all entries that were committed at startup are applied", () => {
    const { checks, state } = setUp({ commit: 2 });
    assert.ok(!checks.isReplayed);
    state.beginEntry({ index: 2, term: 2 });
    assert.ok(checks.isReplayed);
  });

  it("counts the member as possibly holding data while its log has unapplied entries", () => {
    const { checks, state, log } = setUp();
    log.append([entry(1, 2)]);
    assert.ok(!checks.isEmpty);
    state.beginEntry({ index: 1, term: 2 });
    assert.ok(checks.isEmpty);
  });

  it("tells whether this member is the only voter of a cluster that a given peer has never belonged to", () => {
    const { checks, state, log } = setUp();
    assert.ok(!checks.isOnlyVoterWithout(9n) && !checks.hasRemovedMembers);
    state.membership.restore({ members: members.slice(0, 1), removed: [2n], pendingVoters: [] });
    assert.ok(checks.isOnlyVoterWithout(9n) && !checks.isOnlyVoterWithout(2n) && checks.hasRemovedMembers);
    const change = { type: confChangeType.addNode, nodeId: 4n, context: encodePeerUrls(["http://m4:2380"]) };
    log.append([{ ...entry(1, 2), type: entryType.confChange, data: encodeConfChange(change) }]);
    assert.ok(!checks.isOnlyVoterWithout(4n) && !checks.isOnlyVoterWithout(9n));
  });
});
