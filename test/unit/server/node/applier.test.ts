import assert from "node:assert/strict";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { Applier } from "../../../../src/server/node/applier.ts";
import {
  type ConfChange,
  type ConfChangeType,
  confChangeType,
  type Entry,
  encodeConfChange,
  entryType,
} from "../../../../src/server/raft/index.ts";
import {
  type Command,
  encodeCommand,
  encodeMemberChange,
  encodePeerUrls,
  type ProposedCommand,
} from "../../../../src/server/state/index.ts";
import { applyingNode } from "../../../simulation/members/log-member.ts";
import { createState, digestOf } from "../../../simulation/members/state-member.ts";
import { rangeRequest } from "../api/requests.ts";
import { putRequest } from "./node-fixture.ts";

const incarnation = { proposer: 1n, incarnationId: 7 };

function setUp() {
  const results: unknown[] = [];
  const installed: ConfChange[] = [];
  const seen: string[] = [];
  const cached = new Map<number, ProposedCommand>();
  const state = createState({ deletesPerSliceMax: 2 });
  const node = applyingNode(state, incarnation, (result) => results.push(result), {
    proposals: { cachedCommand: (sequence) => cached.get(sequence) },
    raft: {
      applyConfChange: (change) => {
        installed.push(change as ConfChange);
        return state.position.confState;
      },
    },
    leases: {
      grantApplied: (ttl) => seen.push(`granted ${ttl}`),
      revokeApplied: (id) => seen.push(`revoked ${id}`),
    },
    reads: { completeRoundIfApplied: () => assert.fail("the memory engine applies no prefetch batches") },
    membersChanged: () => seen.push("members changed"),
    emptyEntryApplied: (entry) => seen.push(`empty ${entry.index}`),
  });
  node.proposer.beginIncarnation = () => seen.push("outdated");
  const applier = new Applier(node);
  let index = 0;
  const apply = (type: Entry["type"], data: Uint8Array): void =>
    assert.equal(applier.applyEntries([{ term: 3, index: ++index, type, data }]), undefined);
  const command = (each: Command, id: { proposer: bigint; incarnationId: number } = incarnation): void =>
    apply(entryType.normal, encodeCommand({ ...id, sequence: index + 1 }, each));
  const change = (
    type: ConfChangeType,
    nodeId: bigint,
    peerUrls: readonly string[],
    by = incarnation,
  ): void => {
    const id = { ...by, sequence: index + 1 };
    const context = encodeMemberChange({
      id,
      peerUrls,
      isPromotion: false,
      learnersMax: 0,
      isPendingVoter: false,
    });
    apply(entryType.confChange, encodeConfChange({ type, nodeId, context }));
  };
  return { applier, state, results, installed, seen, cached, apply, command, change };
}

describe("The applier of committed Raft entries", () => {
  it("applies every command, but delivers results only for commands that this server process proposed", () => {
    const { results, command, state } = setUp();
    command({ kind: "put", request: putRequest("a", "1") });
    command({ kind: "put", request: putRequest("a", "2") }, { proposer: 1n, incarnationId: 8 });
    command({ kind: "put", request: putRequest("a", "3") }, { proposer: 2n, incarnationId: 7 });
    assert.equal(results.length, 1);
    assert.equal(state.store.currentRevision, 4);
    const { index, term } = state.position;
    assert.deepEqual([index, term], [3, 3]);
  });

  it("reuses the cached, already decoded command for a log entry that this process proposed, and decodes other entries", async () => {
    const { cached, command, state } = setUp();
    const valueNow = async (): Promise<string | undefined> =>
      (await state.store.range(rangeRequest("a"))).kvs[0]?.value;
    const asProposed: Command = { kind: "put", request: putRequest("a", "cached") };
    for (const sequence of [1, 2])
      cached.set(sequence, { id: { ...incarnation, sequence }, command: asProposed });
    command({ kind: "put", request: putRequest("a", "in the log") });
    assert.equal(await valueNow(), "cached");
    command({ kind: "put", request: putRequest("a", "in the log") }, { proposer: 1n, incarnationId: 8 });
    assert.equal(await valueNow(), "in the log");
  });

  it("reports a request error from the state machine to the proposer, and rethrows any other error", () => {
    const { results, command, state } = setUp();
    command({ kind: "leaseRevoke", request: { id: 5n } });
    assert.deepEqual(results, [[1, "etcdserver: requested lease not found"]]);
    state.apply = () => {
      throw new Error("a bug");
    };
    assert.throws(() => command({ kind: "leaseRevoke", request: { id: 5n } }), /a bug/);
  });

  it("skips malformed entries, but throws on entries written by a newer MetaStore version", async () => {
    const { state, seen, installed, command, apply } = setUp();
    const digest = await digestOf(state);
    const context = Buffer.from([1, 2, 3]);
    const change = encodeConfChange({ type: confChangeType.addNode, nodeId: 9n, context });
    apply(entryType.normal, Buffer.from([1, 2, 3]));
    apply(entryType.confChange, Buffer.from([1]));
    apply(entryType.confChange, change);
    apply(entryType.confChangeV2, Buffer.from([1, 2, 3]));
    command({ kind: "leaseGrant", id: 0n, ttl: 0, leaseTimeMs: 0 });
    assert.deepEqual([state.appliedIndex, seen, installed], [5, [], []]);
    assert.equal(await digestOf(state), digest);
    const put = encodeCommand(
      { ...incarnation, sequence: 1 },
      { kind: "put", request: putRequest("a", "1") },
    );
    const newer = Buffer.concat([put, Buffer.from([0xf8, 0x07, 1])]);
    assert.throws(() => apply(entryType.normal, newer), /newer version/);
    const url = encodePeerUrls(["http://a:1"]);
    const newerContext = Buffer.concat([url, Buffer.from([0xf8, 0x07, 1])]);
    const newerChange = encodeConfChange({ type: confChangeType.addNode, nodeId: 9n, context: newerContext });
    assert.throws(() => apply(entryType.confChange, newerChange), /newer version/);
  });

  it("reports the error of a long-running transaction that fails, and then applies the next entry", async () => {
    const { applier, results, command } = setUp();
    for (const key of ["a", "b", "c", "d", "e"]) command({ kind: "put", request: putRequest(key, "") });
    results.length = 0;
    const everyKey = { key: fromUtf8("a"), rangeEnd: fromUtf8("z"), result: 0, target: 4 };
    const compare = Array.from({ length: 5_000 }, () => ({ ...everyKey, union: { case: undefined } }));
    const orphan = { case: "put" as const, request: { ...putRequest("f", ""), lease: 9n } };
    const commands: Command[] = [
      { kind: "txn", request: { compare, success: [orphan], failure: [] } },
      { kind: "leaseRevoke", request: { id: 5n } },
    ];
    const entries = commands.map((each, i): Entry => {
      const data = encodeCommand({ ...incarnation, sequence: 6 + i }, each);
      return { term: 3, index: 6 + i, type: entryType.normal, data };
    });
    const ended = applier.applyEntries(entries);
    assert.ok(ended instanceof Promise);
    await ended;
    const rejection = "etcdserver: requested lease not found";
    assert.deepEqual(results, [
      [6, rejection],
      [7, rejection],
    ]);
  });

  it("applies later entries only after a long-running command has finished, and not at all if it is stopped meanwhile", async () => {
    for (const isStopped of [false, true]) {
      const { applier, results, command, state } = setUp();
      for (const key of ["a", "b", "c", "d", "e"]) command({ kind: "put", request: putRequest(key, "") });
      results.length = 0;
      const entries = (
        [
          { kind: "deleteRange", request: { key: fromUtf8("a"), rangeEnd: fromUtf8("z"), prevKv: false } },
          { kind: "put", request: putRequest("b", "") },
        ] as const
      ).map((each, i): Entry => {
        const data = encodeCommand({ ...incarnation, sequence: 6 + i }, each);
        return { term: 3, index: 6 + i, type: entryType.normal, data };
      });
      const ended = applier.applyEntries(entries);
      assert.ok(ended instanceof Promise);
      assert.deepEqual([state.appliedIndex, state.store.currentRevision, results], [5, 6, []]);
      if (isStopped) applier.stop();
      await ended;
      assert.deepEqual([state.appliedIndex, state.store.currentRevision], isStopped ? [6, 7] : [7, 8]);
      assert.deepEqual(
        results.map((result) => (result as unknown[])[0]),
        isStopped ? [6] : [6, 7],
      );
    }
  });

  it("passes a valid membership change on to Raft, and replaces an invalid one with a no-op", () => {
    const { results, installed, change, seen } = setUp();
    change(confChangeType.addNode, 5n, ["http://a:1"]);
    change(confChangeType.addNode, 6n, ["http://a:1"]);
    assert.deepEqual(
      installed.map(({ nodeId }) => nodeId),
      [5n, 0n],
    );
    assert.deepEqual(seen, ["members changed"]);
    assert.deepEqual(results[1], [2, "etcdserver: Peer URLs already exists"]);
  });

  it("applies a membership change without reporting a result if this server process did not propose it", () => {
    const { results, installed, change } = setUp();
    change(confChangeType.addNode, 5n, ["http://a:1"], { proposer: 1n, incarnationId: 6 });
    change(confChangeType.addNode, 6n, ["http://b:1"], { proposer: 2n, incarnationId: 7 });
    assert.equal(installed.length, 2);
    assert.deepEqual(results, []);
  });

  it("skips duplicate commands, and commands from before a member's restart that arrive after its newer ones", () => {
    const { results, state, seen, apply } = setUp();
    const before = state.store.currentRevision;
    const again = (sequence: number, incarnationId = incarnation.incarnationId): void => {
      const data = encodeCommand(
        { proposer: 1n, incarnationId, sequence },
        { kind: "put", request: putRequest("a", "") },
      );
      apply(entryType.normal, data);
    };
    for (const sequence of [1, 2, 4, 2, 3, 3, 4, 5]) again(sequence);
    assert.equal(state.store.currentRevision, before + 5);
    assert.deepEqual(
      results.map((result) => (result as unknown[])[0]),
      [1, 2, 4, 2, 3, 3, 4, 5],
    );
    assert.match(String((results[3] as unknown[])[1]), /timed out/);
    again(1, incarnation.incarnationId + 1);
    again(6);
    assert.deepEqual([state.store.currentRevision, seen], [before + 6, ["outdated"]]);
  });

  it("notifies the member of empty entries, lease grants and lease revocations", () => {
    const { seen, apply, command } = setUp();
    apply(entryType.normal, Buffer.alloc(0));
    command({ kind: "leaseGrant", id: 9n, ttl: 20, leaseTimeMs: 0 });
    command({ kind: "leaseRevoke", request: { id: 9n } });
    assert.deepEqual(seen, ["empty 1", "granted 20", "revoked 9"]);
  });
});
