import assert from "node:assert/strict";
import { encodeLeaseTimeToLiveRequest } from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import {
  confChangeType,
  emptyConfState,
  encodeConfChange,
  entryType,
  messageType,
} from "../../../../src/server/raft/index.ts";
import {
  type Command,
  decodeCommand,
  encodeCommand,
  encodeMemberChange,
  encodePeerUrls,
} from "../../../../src/server/state/index.ts";
import { simIdentity } from "../../../simulation/members/state-member.ts";
import { NodeWorld } from "./node-fixture.ts";
import { message, ScriptedNetwork } from "./scripted-network.ts";

const ID = simIdentity.memberId;
const OTHER = 2n;
const THIRD = 3n;

describe("A suspended member", () => {
  it("rejects writes, linearizable reads and membership changes until the last report has expired", async () => {
    const world = new NodeWorld();
    const network = new ScriptedNetwork(() => world.clock);
    await world.start({ network });
    const { node } = world;
    const request = { key: fromUtf8("k"), value: fromUtf8("v"), lease: 0n };
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const put = () => node.propose({ kind: "put", request: { ...request, ...flags } });
    const outcomeOf = async (work: Promise<unknown>): Promise<string> => {
      const outcome = work.then(() => "done", String);
      await world.pass(600);
      return await outcome;
    };
    const before = node.raftIndex;
    for (const work of [put, () => node.readBarrier(), () => node.memberAdd(["http://m2:2380"], true)]) {
      network.handler.mustStop({ kind: "suspended", durationMs: 60_000 });
      assert.match(await outcomeOf(work()), /no leader/);
    }
    assert.deepEqual([node.raftIndex, world.member.failures, node.identityInfo.isEmpty], [before, [], true]);
    await world.pass(59_000);
    assert.match(await outcomeOf(put()), /no leader/);
    assert.equal(await outcomeOf(put()), "done");
    assert.ok(!node.identityInfo.isEmpty);
  });
});

describe("A member among others", () => {
  let world: NodeWorld;
  let network: ScriptedNetwork;

  /** It leads two others. */
  beforeEach(async () => {
    world = new NodeWorld();
    network = new ScriptedNetwork(() => world.clock);
    await world.start({
      network,
      reconfiguration: { isStrict: false, learnersMax: 1 },
      bootstrap: [ID, OTHER, THIRD].map((nodeId) => ({
        type: confChangeType.addNode,
        nodeId,
        context: encodePeerUrls([`http://member-${nodeId}:2380`]),
      })),
    });
    assert.equal(world.node.leaderId, ID);
    network.sent.length = 0;
  });

  /** Another member leads, in the next term: it has said so, and that is all. */
  function depose(): void {
    network.isObedient = false;
    beat(world.node.term + 1);
  }

  function beat(term = world.node.term): void {
    const heartbeat = { type: messageType.heartbeat, from: OTHER, to: ID, commit: world.node.raftIndex };
    network.handler.receive([message({ ...heartbeat, term })]);
  }

  /** Time passes under the other. */
  async function follow(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 100) {
      beat();
      await world.pass(100);
    }
  }

  /** The commands that went to another member, to be proposed there. */
  function forwarded(): Command[] {
    return network
      .of(messageType.prop)
      .flatMap(({ entries }) => entries)
      .map(({ data }) => decodeCommand(data).command);
  }

  it("grants without a lease time when it was deposed: the one that leads knows it", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    depose();
    await follow(300);
    world.node.leaseGrant(2n, 60).catch(() => {});
    await follow(100);
    const grants = forwarded().filter(({ kind }) => kind === "leaseGrant");
    assert.deepEqual(
      grants.map((grant) => (grant.kind === "leaseGrant" ? [grant.id, grant.leaseTimeMs] : [])),
      [[2n, -1]],
    );
  });

  /** The leader of the next term, which this member has not heard of yet, confirms what is read. */
  async function confirmReads(): Promise<void> {
    const asked = network.of(messageType.readIndex).flatMap(({ entries }) => entries);
    const { term, raftIndex } = world.node;
    const fields = { type: messageType.readIndexResp, from: OTHER, to: ID, term, index: raftIndex };
    network.handler.receive(asked.map((entry) => message({ ...fields, entries: [entry] })));
    await world.pass(50);
  }

  it("answers for no lease by what another leader has confirmed: it asks that one", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    await world.settle(world.node.leaseRenew(1n));
    network.isObedient = false;
    // The round under way ends with the news of another leader; those that wait for the next are confirmed by it.
    world.node.readBarrier().catch(() => {});
    await world.pass(50);
    const answered: string[] = [];
    for (const id of [1n, 7n]) world.node.leaseRenew(id).then(() => answered.push(`renewed ${id}`));
    world.node.leaseTimeToLive(1n, false).then(() => answered.push("time to live"));
    depose();
    await follow(100);
    await confirmReads();
    await follow(200);
    assert.deepEqual(answered, []);
    assert.deepEqual(network.calls.map(({ method }) => method).sort(), [
      "lease-renew",
      "lease-renew",
      "lease-time-to-live",
    ]);
  });

  it("asks the next leader about a lease that was over by its own time when it was deposed", async () => {
    await world.settle(world.node.leaseGrant(1n, 2));
    await world.pass(1_950);
    network.isObedient = false;
    await world.pass(100);
    world.node.leaseRenew(1n).catch(() => {});
    depose();
    await follow(300);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("does not wait for a renewal that was on its way into the log when it was deposed", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    network.isObedient = false;
    world.node.leaseRenew(1n).catch(() => {});
    await world.pass(50);
    depose();
    await follow(300);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("grants without a lease time from the moment that it hears of another leader", async () => {
    network.isObedient = false;
    depose();
    // Within the same turn.
    world.node.leaseGrant(1n, 60).catch(() => {});
    await follow(100);
    assert.deepEqual(forwardedLeaseTimes(), [-1]);
  });

  it("grants without a lease time while it hands over: the next leader counts another", async () => {
    network.isObedient = false;
    world.node.moveLeader(OTHER).catch(() => {});
    world.node.leaseGrant(1n, 60).catch(() => {});
    await world.pass(50);
    depose();
    await follow(100);
    assert.deepEqual(forwardedLeaseTimes(), [-1]);
  });

  function forwardedLeaseTimes(): number[] {
    return forwarded().flatMap((command) => (command.kind === "leaseGrant" ? [command.leaseTimeMs] : []));
  }

  it("rejects a forwarded grant that carries the lease time of another member", async () => {
    const grant: Command = { kind: "leaseGrant", id: 9n, ttl: 60, leaseTimeMs: 3_600_000 };
    const data = encodeCommand({ proposer: THIRD, incarnationId: 5, sequence: 1 }, grant);
    const entries = [{ term: 0, index: 0, type: entryType.normal, data }];
    network.handler.receive([message({ type: messageType.prop, from: THIRD, to: ID, entries })]);
    await world.pass(200);
    assert.equal(await world.ttl(9n), -1);
    assert.ok(world.member.state.lessor.leaseTimeMs < 60_000);
  });

  it("does the first renewal of a lease at the next leader when it hands over", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    network.isObedient = false;
    world.node.moveLeader(OTHER).catch(() => {});
    let refusal: string | undefined;
    world.node.leaseRenew(1n).catch((error: Error) => {
      refusal = error.message;
    });
    await world.pass(200);
    depose();
    await follow(300);
    assert.equal(refusal, undefined);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("does not send on what is for the leader alone when it was deposed on the way", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    // Its deadline is in the log: the renewal takes it out first.
    world.node.leaseRenew(1n).catch(() => {});
    depose();
    await follow(300);
    assert.deepEqual(forwarded(), []);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("refuses the leader's work when it does not lead", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    const body = encodeLeaseTimeToLiveRequest({ id: 1n, keys: false });
    const ask = () => network.handler.handleCall(THIRD, "lease-time-to-live", body);
    await world.settle(ask());
    depose();
    let outcome = "pending";
    ask().then(
      () => {
        outcome = "answered";
      },
      (error: Error) => {
        outcome = error.message;
      },
    );
    await follow(200);
    assert.match(outcome, /not leader/);
  });

  it("offers commands in their order, though a leader is found between them", async () => {
    network.isObedient = false;
    await world.pass(5_000);
    assert.equal(world.node.leaderId, 0n);
    for (const key of ["first", "second"]) {
      world.put(key).catch(() => {});
      beat();
    }
    assert.equal(world.node.leaderId, OTHER);
    await follow(100);
    assert.deepEqual(
      forwarded().map((command) => (command.kind === "put" ? command.request.key : command.kind)),
      ["first", "second"],
    );
  });

  it("takes no answer to a read of an earlier run for one of its own", async () => {
    depose();
    await follow(100);
    let isServed = false;
    world.node.readBarrier().then(
      () => {
        isServed = true;
      },
      () => {},
    );
    await world.pass(50);
    const context = network.of(messageType.readIndex).at(-1)!.entries[0]!.data;
    const ofEarlierRun = Uint8Array.from(context, (byte, i) => (i === 0 ? byte ^ 1 : byte));
    const { term, raftIndex } = world.node;
    const answer = async (given: Uint8Array): Promise<void> => {
      const entries = [{ term: 0, index: 0, type: 0, data: given } as const];
      const fields = { type: messageType.readIndexResp, from: OTHER, to: ID, term, index: raftIndex };
      network.handler.receive([message({ ...fields, entries })]);
      await world.pass(50);
    };
    await answer(ofEarlierRun);
    assert.equal(isServed, false);
    await answer(context);
    assert.equal(isServed, true);
  });

  it("tells the time that a lease has left only when a quorum confirms that it leads", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    network.isObedient = false;
    let ttlSeconds: number | undefined;
    world.node.leaseTimeToLive(1n, false).then(({ ttl }) => {
      ttlSeconds = ttl;
    });
    await world.pass(400);
    assert.equal(ttlSeconds, undefined);
    network.isObedient = true;
    await world.pass(800);
    assert.ok(ttlSeconds !== undefined && ttlSeconds > 55);
  });

  it("stands where a received snapshot stands, and reads on from there", async () => {
    const { term, raftIndex } = world.node;
    const { chunks, close } = world.member.state.openSnapshot();
    depose();
    const confState = { ...emptyConfState, voters: [OTHER, THIRD, ID] };
    const metadata = { index: raftIndex + 100, term: term + 1, confState };
    const snapshot = { metadata, data: new Uint8Array(0) };
    const snap = { type: messageType.snap, from: OTHER, to: ID, term: term + 1, snapshot };
    const received = network.handler.receiveSnapshot(
      message(snap),
      (async function* () {
        yield* chunks;
      })(),
    );
    await world.settle(received);
    close();
    await follow(300);
    assert.deepEqual(
      network.of(messageType.appResp).map(({ index }) => index),
      [metadata.index],
    );
    assert.equal(world.node.appliedIndex, metadata.index);
    assert.deepEqual(world.member.failures, []);
  });

  it("says and takes nothing any more when it has failed", async () => {
    world.node.fail(new Error("the disk is broken"));
    network.sent.length = 0;
    const { term } = world.node;
    beat(term + 1);
    await world.pass(3_000);
    assert.equal(world.node.term, term);
    assert.deepEqual(network.sent, []);
  });

  it("hands over before its own removal, if it leads, and does not propose that before", async () => {
    const before = world.node.raftIndex;
    world.node.memberRemove(ID).catch(() => {});
    await world.pass(300);
    assert.deepEqual(
      network.of(messageType.timeoutNow).map(({ to }) => to),
      [OTHER],
    );
    assert.equal(world.node.raftIndex, before);
    depose();
    await follow(300);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "member-change" }]);
  });

  it("goes on when one peer says that it was removed, for as long as it has a leader", async () => {
    network.handler.mustStop({ kind: "removed" });
    depose();
    await follow(200);
    network.handler.mustStop({ kind: "removed" });
    assert.equal(world.member.failures.length, 0);
    await world.pass(5_000);
    assert.equal(world.node.leaderId, 0n);
    network.handler.mustStop({ kind: "removed" });
    assert.match(world.member.failures[0]?.message ?? "", /permanently removed/);
  });

  it("ends, an election timeout later, when it applies its own removal", async () => {
    const { term, raftIndex } = world.node;
    depose();
    const id = { proposer: OTHER, incarnationId: 1, sequence: 1 };
    const context = encodeMemberChange({
      id,
      peerUrls: [],
      isPromotion: false,
      learnersMax: 0,
      isPendingVoter: false,
    });
    const data = encodeConfChange({ type: confChangeType.removeNode, nodeId: ID, context });
    const entry = { term: term + 1, index: raftIndex + 1, type: entryType.confChange, data };
    const append = { type: messageType.app, from: OTHER, to: ID, index: raftIndex, logTerm: term };
    network.handler.receive([
      message({ ...append, term: term + 1, commit: raftIndex + 1, entries: [entry] }),
    ]);
    await follow(500);
    assert.deepEqual(
      world.node.members().map((member) => member.id),
      [OTHER, THIRD],
    );
    assert.equal(world.member.failures.length, 0);
    await follow(1_000);
    assert.match(world.member.failures[0]?.message ?? "", /permanently removed/);
  });

  it("counts lease time from the first entry of its own term, not from that of the term before", async () => {
    const { term, raftIndex } = world.node;
    depose();
    const entry = { term: term + 1, index: raftIndex + 1, type: entryType.normal, data: new Uint8Array(0) };
    const append = { type: messageType.app, from: OTHER, to: ID, index: raftIndex, logTerm: term };
    network.handler.receive([message({ ...append, term: term + 1, commit: raftIndex, entries: [entry] })]);
    await follow(100);
    const { lessor } = world.member.state;
    const promote = lessor.promote.bind(lessor);
    let promotions = 0;
    lessor.promote = (nowMs) => {
      promotions++;
      promote(nowMs);
    };
    network.isObedient = true;
    await world.pass(5_000);
    assert.equal(world.node.leaderId, ID);
    assert.ok(world.node.appliedIndex > entry.index);
    assert.equal(promotions, 1);
  });
});
