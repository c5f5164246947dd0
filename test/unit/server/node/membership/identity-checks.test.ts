import assert from "node:assert/strict";
import type { Member } from "../../../../../src/codec/index.ts";
import { IdentityChecks } from "../../../../../src/server/node/membership/identity-checks.ts";
import {
  confChangeType,
  encodeConfChange,
  entryType,
  MemoryLog,
} from "../../../../../src/server/raft/index.ts";
import { clusterFingerprintOf } from "../../../../../src/server/state/cluster-fingerprint.ts";
import { encodeCommand, encodePeerUrls } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";

const id = { proposer: 1n, incarnationId: 50, sequence: 1 };
const members = [1n, 2n, 3n].map(
  (each): Member => ({
    ...{ id: each, name: "", peerUrls: [`http://m${each}:2380`] },
    ...{ clientUrls: [], isLearner: false },
  }),
);
const entry = (index: number, term: number) => ({ index, term, type: 0, data: new Uint8Array(0) }) as const;

function pastOf(options: { readonly snapshotIndex?: number; readonly commit?: number } = {}) {
  const { snapshotIndex = 0, commit = 0 } = options;
  const state = createState();
  state.membership.restore({ members, removed: [], pendingVoters: [] });
  const log = new MemoryLog();
  if (snapshotIndex > 0) log.reset(snapshotIndex, 4);
  const past = new IdentityChecks({
    ...{ memberId: 1n, state, log },
    recovered: {
      hardState: { commit },
      entries: [],
      snapshot: snapshotIndex === 0 ? undefined : { index: snapshotIndex },
    },
  });
  return { past, state, log };
}

describe("IdentityChecks", () => {
  it("derives fingerprintOnDisk from the first command in the log, even if it is uncommitted", () => {
    const { past, log } = pastOf();
    assert.equal(past.fingerprintOnDisk, undefined);
    log.append([entry(1, 1), entry(2, 2)]);
    assert.equal(past.fingerprintOnDisk, undefined);
    log.append([{ ...entry(3, 2), data: encodeCommand(id, { kind: "clusterVersion", version: 1 }) }]);
    assert.equal(past.fingerprintOnDisk, clusterFingerprintOf(id));
    assert.equal(past.clusterFingerprint, "");
  });

  it("has no fingerprint after a restore until a command enters the log", () => {
    const { past, log } = pastOf({ snapshotIndex: 9 });
    assert.ok(past.isRestored && past.fingerprintOnDisk === undefined);
    log.append([{ ...entry(10, 5), data: encodeCommand(id, { kind: "clusterVersion", version: 1 }) }]);
    assert.equal(past.fingerprintOnDisk, clusterFingerprintOf(id));
  });

  it("uses the state machine's fingerprint once a command has been applied", () => {
    const { past, state } = pastOf({ snapshotIndex: 9 });
    state.recordCommandId(id);
    assert.ok(
      !past.isRestored &&
        past.clusterFingerprint === clusterFingerprintOf(id) &&
        past.fingerprintOnDisk === past.clusterFingerprint,
    );
  });

  it("treats a peer as started if the applied membership has its name", () => {
    const { past, state } = pastOf();
    assert.ok(!past.hasStarted(2n));
    state.membership.setAttributes(2n, "m2", []);
    assert.ok(past.hasStarted(2n));
    assert.ok(!past.hasStarted(9n));
  });

  it("treats a peer as started while an unapplied entry has its name, until that entry is overwritten", () => {
    const { past, log } = pastOf();
    const command = { kind: "memberAttributes", memberId: 2n, name: "m2", clientUrls: [] } as const;
    log.append([entry(1, 2), { ...entry(2, 2), data: encodeCommand(id, command) }]);
    assert.ok(past.hasStarted(2n) && !past.hasStarted(3n));
    log.append([entry(2, 3)]);
    assert.ok(!past.hasStarted(2n));
  });

  it("reports isReplayed once the commit index found at startup is applied", () => {
    const { past, state } = pastOf({ commit: 2 });
    assert.ok(!past.isReplayed);
    state.beginEntry({ index: 2, term: 2 });
    assert.ok(past.isReplayed);
  });

  it("does not report isEmpty while the log has unapplied entries", () => {
    const { past, state, log } = pastOf();
    log.append([entry(1, 2)]);
    assert.ok(!past.isEmpty);
    state.beginEntry({ index: 1, term: 2 });
    assert.ok(past.isEmpty);
  });

  it("reports isOnlyVoterWithout only for a sole voter whose log never mentions the peer", () => {
    const { past, state, log } = pastOf();
    assert.ok(!past.isOnlyVoterWithout(9n) && !past.hasRemovedMembers);
    state.membership.restore({ members: members.slice(0, 1), removed: [2n], pendingVoters: [] });
    assert.ok(past.isOnlyVoterWithout(9n) && !past.isOnlyVoterWithout(2n) && past.hasRemovedMembers);
    const change = { type: confChangeType.addNode, nodeId: 4n, context: encodePeerUrls(["http://m4:2380"]) };
    log.append([{ ...entry(1, 2), type: entryType.confChange, data: encodeConfChange(change) }]);
    assert.ok(!past.isOnlyVoterWithout(4n) && !past.isOnlyVoterWithout(9n));
  });
});
