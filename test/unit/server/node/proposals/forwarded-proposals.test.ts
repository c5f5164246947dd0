import assert from "node:assert/strict";
import { fromUtf8 } from "../../../../../src/lib/bytes.ts";
import {
  ForwardedProposals,
  INCARNATION_JUMP_MAX,
} from "../../../../../src/server/node/proposals/forwarded-proposals.ts";
import {
  confChangeType,
  type Entry,
  encodeConfChange,
  entryType,
  messageType,
} from "../../../../../src/server/raft/index.ts";
import { makeMessage } from "../../../../../src/server/raft/messages.ts";
import {
  type Command,
  encodeCommand,
  encodeMemberChange,
  encodePeerUrls,
  type MemberChange,
} from "../../../../../src/server/state/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { type NodeParts, partialNode } from "../../../../support/partial-node.ts";
import { RecordingLog } from "../../peer/peer-fixture.ts";
import { putRequest } from "../node-fixture.ts";

const entry = (type: Entry["type"], data: Uint8Array): Entry => ({ type, data, term: 0, index: 0 });
const command = (each: Command): Entry =>
  entry(entryType.normal, encodeCommand({ proposer: 2n, incarnationId: 1, sequence: 1 }, each));
const change = (nodeId: bigint, context: Uint8Array): Entry =>
  entry(entryType.confChange, encodeConfChange({ type: confChangeType.addNode, nodeId, context }));
const added: MemberChange = {
  id: { proposer: 2n, incarnationId: 1, sequence: 1 },
  peerUrls: ["http://a:1"],
  isPromotion: false,
  learnersMax: 0,
  isPendingVoter: false,
};

const valid = [
  command({ kind: "put", request: putRequest("a", "1") }),
  command({ kind: "leaseGrant", id: 5n, ttl: 9, leaseTimeMs: -1 }),
  command({ kind: "memberAttributes", memberId: 2n, name: "b", clientUrls: [] }),
  change(5n, encodeMemberChange(added)),
  change(5n, encodeMemberChange({ ...added, peerUrls: [], isPromotion: true })),
];
const emptyOperation: Command = {
  kind: "txn",
  request: { compare: [], success: [{ case: undefined }], failure: [] },
};
const invalid: readonly (readonly [string, Entry])[] = [
  ["bytes", entry(entryType.normal, Buffer.from([1, 2, 3]))],
  ["nothing", entry(entryType.normal, Buffer.alloc(0))],
  ["a newer command", entry(entryType.normal, Buffer.from([8, 1, 0xf8, 7, 1]))],
  ["a put without a key", command({ kind: "put", request: { ...putRequest("a", "1"), key: fromUtf8("") } })],
  ["an empty operation", command(emptyOperation)],
  ["a lease without an id", command({ kind: "leaseGrant", id: 0n, ttl: 9, leaseTimeMs: -1 })],
  ["a grant with a lease time", command({ kind: "leaseGrant", id: 5n, ttl: 9, leaseTimeMs: 7_200_000 })],
  ["a lease clock tick", command({ kind: "leaseTick", leaseTimeMs: 2 ** 52, fixed: [] })],
  ["a commit time", command({ kind: "commitTime", timeMs: 1 })],
  [
    "a new timeline",
    command({
      kind: "beginTimeline",
      record: {
        id: "0123456789abcdef",
        reason: "bootstrap",
        timeMs: 5,
        firstRevision: 7,
        parentId: "",
        forkRevision: 0,
      },
    }),
  ],
  ["an unknown cluster version", command({ kind: "clusterVersion", version: 99 })],
  ["a change with member id 0", change(0n, encodeMemberChange(added))],
  ["a change without a proposer", change(5n, encodePeerUrls(["http://a:1"]))],
  ["a new member without peer URLs", change(5n, encodeMemberChange({ ...added, peerUrls: [] }))],
  ["a change of nine bytes", change(0x138e_b2f6_bcc9_a077n, Buffer.alloc(0))],
  ["a change with a malformed context", change(5n, Buffer.from([1, 2, 3]))],
  ["a truncated change", entry(entryType.confChange, Buffer.from([0]))],
  ["a joint change", entry(entryType.confChangeV2, Buffer.alloc(0))],
];

/** Creates the validator for member 1 of a cluster of three. */
function createForwarded(parts: NodeParts = {}): ForwardedProposals {
  const get = (id: bigint) =>
    [1n, 2n, 3n].includes(id) ? { id, name: "", peerUrls: [], clientUrls: [], isLearner: false } : undefined;
  const state = { membership: { get }, incarnationOf: () => 0, ...parts.state };
  return new ForwardedProposals(partialNode({ raft: { isLeader: false }, ...parts, state }));
}

describe("ForwardedProposals", () => {
  const proposal = (entries: readonly Entry[]) =>
    makeMessage({ type: messageType.prop, from: 2n, to: 1n, entries });

  it("removes invalid entries from a follower's forwarded proposal, and leaves valid entries and other Raft messages unchanged", () => {
    const log = new RecordingLog();
    const forwarded = createForwarded({ log });
    const heartbeat = makeMessage({ type: messageType.heartbeat, from: 2n, to: 1n });
    const messages = [heartbeat, proposal(valid)];
    assert.deepEqual(forwarded.filterMessages(messages), messages);
    assert.equal(log.lines.length, 0);
    for (const [what, each] of invalid) {
      const [first, ...rest] = valid as [Entry, ...Entry[]];
      const admitted = forwarded.filterMessages([
        proposal([first, each, ...rest]),
        heartbeat,
        proposal([each]),
      ]);
      assert.deepEqual(admitted, [proposal(valid), heartbeat], what);
    }
  });

  it("rate-limits the log message about rejected proposals", () => {
    const log = new RecordingLog();
    const clock = new SimClock();
    const forwarded = createForwarded({ clock, log });
    const junk = proposal([entry(entryType.normal, Buffer.from([1, 2, 3]))]);
    for (let i = 0; i < 100; i++) forwarded.filterMessages([junk]);
    assert.equal(log.lines.length, 1);
    assert.equal(log.lines[0]?.fields["peer"], "2");
  });

  it("accepts a forwarded command only if it comes from a current member and has a plausible id for that member's process", () => {
    const clock = new SimClock();
    const ahead = clock.wallMs() + 2 ** 42;
    const forwarded = createForwarded({
      clock,
      state: { incarnationOf: (member) => (member === 3n ? 2 ** 50 : 0) },
      proposer: { isPending: ({ incarnationId, sequence }) => incarnationId === 7 && sequence === 5 },
    });
    const isAdmitted = (proposer: bigint, incarnationId: number, sequence = 1): boolean => {
      const id = { proposer, incarnationId, sequence };
      const put = encodeCommand(id, { kind: "put", request: putRequest("a", "1") });
      const context = encodeMemberChange({ ...added, id });
      const [isPutTaken, isChangeTaken] = [entry(entryType.normal, put), change(5n, context)].map(
        (each) => forwarded.filterMessages([proposal([each])]).length > 0,
      );
      assert.equal(isPutTaken, isChangeTaken);
      return isPutTaken === true;
    };
    assert.ok(
      isAdmitted(2n, clock.wallMs()) && isAdmitted(3n, clock.wallMs()),
      "a follower may forward a third member's proposal",
    );
    assert.ok(isAdmitted(2n, ahead), "the proposer's clock may be ahead");
    assert.ok(!isAdmitted(2n, ahead + 1));
    assert.ok(
      isAdmitted(3n, 2 ** 50 + INCARNATION_JUMP_MAX),
      "an incarnation may follow an applied one that is far in the future",
    );
    assert.ok(!isAdmitted(3n, 2 ** 50 + INCARNATION_JUMP_MAX + 1));
    assert.ok(!isAdmitted(9n, 1), "the proposer is not a member");
    assert.ok(isAdmitted(1n, 7, 5), "a former leader may forward this member's own pending proposal");
    assert.ok(!isAdmitted(1n, 7, 6) && !isAdmitted(1n, 8, 5), "this member has no such pending proposal");
  });

  it("caches a forwarded command in decoded form until it is applied, but only on the leader", () => {
    const raft = { isLeader: false };
    const forwarded = createForwarded({ raft });
    const put = valid[0] as Entry;
    forwarded.filterMessages([proposal([put])]);
    assert.equal(forwarded.take(put.data), undefined, "a follower does not cache commands");
    raft.isLeader = true;
    forwarded.filterMessages([proposal([put])]);
    assert.deepEqual(forwarded.take(put.data)?.command, { kind: "put", request: putRequest("a", "1") });
    assert.equal(forwarded.take(put.data), undefined);
    for (let i = 0; i < 5_000; i++)
      forwarded.filterMessages([proposal([{ ...put, data: Buffer.from(put.data) }])]);
    forwarded.filterMessages([proposal([put])]);
    assert.notEqual(
      forwarded.take(put.data),
      undefined,
      "caching must still work after many commands were never applied",
    );
  });

  it("limits the memory that it uses to cache forwarded commands, even if those commands are never applied", () => {
    const forwarded = createForwarded({ raft: { isLeader: true } });
    const large = (i: number): Entry =>
      command({ kind: "put", request: putRequest(`${i}`, "v".repeat(1_000_000)) });
    const entries = Array.from({ length: 60 }, (_, i) => large(i));
    for (const each of entries) forwarded.filterMessages([proposal([each])]);
    const kept = entries.filter(({ data }) => forwarded.take(data) !== undefined);
    assert.ok(kept.length > 0 && kept.length < 20, `${kept.length} of 60 MB`);
  });
});
