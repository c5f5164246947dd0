import assert from "node:assert/strict";
import {
  confChangeType,
  type Entry,
  encodeConfChange,
  entryType,
} from "../../../../src/server/raft/index.ts";
import {
  type Command,
  encodeCommand,
  encodePeerUrls,
  noCommandId,
  recoverMembership,
} from "../../../../src/server/state/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";
import { sampleTimeline } from "./command-samples.ts";

const id = { proposer: 1n, incarnationId: 50, sequence: 1 };
const normal = (index: number, data: Uint8Array): Entry => ({ term: 2, index, type: entryType.normal, data });
const founder = (nodeId: bigint): Entry => ({
  term: 1,
  index: Number(nodeId),
  type: entryType.confChange,
  data: encodeConfChange({
    type: confChangeType.addNode,
    nodeId,
    context: encodePeerUrls([`http://m${nodeId}:2380`]),
  }),
});
const attributes = (memberId: bigint): Command => ({
  kind: "memberAttributes",
  memberId,
  name: `m${memberId}`,
  clientUrls: [],
});

const entries = [
  founder(1n),
  founder(2n),
  normal(3, encodeCommand(noCommandId, { kind: "beginTimeline", record: sampleTimeline })),
  normal(4, encodeCommand(id, attributes(1n))),
  normal(5, encodeCommand({ ...id, proposer: 2n }, attributes(2n))),
];

describe("Recovering the cluster membership from stored state and the Raft log", () => {
  it("finds each member's name, even if the log entry with the name is uncommitted", () => {
    const { members, clusterFingerprint } = recoverMembership(createState(), entries, 4);
    assert.deepEqual(
      members.map(({ name, peerUrls }) => [name, ...peerUrls]),
      [
        ["m1", "http://m1:2380"],
        ["m2", "http://m2:2380"],
      ],
    );
    assert.equal(clusterFingerprint, sampleTimeline.id);
  });

  it("takes the fingerprint from the first timeline in the log, not from a later recovery", () => {
    const record = { ...sampleTimeline, id: "f".repeat(16), reason: "forced recovery" };
    const forced = normal(6, encodeCommand(noCommandId, { kind: "beginTimeline", record }));
    const { clusterFingerprint } = recoverMembership(createState(), [...entries, forced], 6);
    assert.equal(clusterFingerprint, sampleTimeline.id);
  });

  it("keeps a member whose removal is not known to be committed", () => {
    const removal = encodeConfChange({
      type: confChangeType.removeNode,
      nodeId: 2n,
      context: new Uint8Array(0),
    });
    const log = [...entries, { term: 2, index: 6, type: entryType.confChange, data: removal }];
    const namesUpTo = (commit: number): string[] =>
      recoverMembership(createState(), log, commit).members.map(({ name }) => name);
    assert.deepEqual([namesUpTo(5), namesUpTo(6)], [["m1", "m2"], ["m1"]]);
  });

  it("leaves the cluster's unique identifier (fingerprint) empty if the log entry that determines it may be uncommitted", () => {
    assert.equal(recoverMembership(createState(), entries, 2).clusterFingerprint, "");
  });

  it("finds no members and no cluster identifier (fingerprint) if nothing is stored", () => {
    assert.deepEqual(recoverMembership(createState(), [], 0), { members: [], clusterFingerprint: "" });
  });
});
