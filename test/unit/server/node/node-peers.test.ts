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
import { NodeFixture } from "./node-fixture.ts";
import { message, ScriptedNetwork } from "./scripted-network.ts";

const ID = simIdentity.memberId;
const OTHER = 2n;
const THIRD = 3n;

describe("A suspended member", () => {
  it("rejects writes, linearizable reads and membership changes until the last report has expired", async () => {
    const world = new NodeFixture();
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

describe("MemberNode in a cluster of three", () => {
  let world: NodeFixture;
  let network: ScriptedNetwork;

  /** Starts the member as the leader of two scripted peers. */
  beforeEach(async () => {
    world = new NodeFixture();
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

  /** Deposes the member with a heartbeat from another leader in the next term. */
  function depose(): void {
    network.isCooperative = false;
    beat(world.node.term + 1);
  }

  function beat(term = world.node.term): void {
    const heartbeat = { type: messageType.heartbeat, from: OTHER, to: ID, commit: world.node.raftIndex };
    network.handler.receive([message({ ...heartbeat, term })]);
  }

  /** Advances the clock while the other leader sends heartbeats. */
  async function follow(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 100) {
      beat();
      await world.pass(100);
    }
  }

  /** Returns the commands that the member has forwarded to another leader. */
  function forwarded(): Command[] {
    return network
      .of(messageType.prop)
      .flatMap(({ entries }) => entries)
      .map(({ data }) => decodeCommand(data).command);
  }

  it("forwards a lease grant without a lease time after it was deposed", async () => {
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

  /** Responds to the member's ReadIndex requests as the new leader. */
  async function confirmReads(): Promise<void> {
    const asked = network.of(messageType.readIndex).flatMap(({ entries }) => entries);
    const { term, raftIndex } = world.node;
    const fields = { type: messageType.readIndexResp, from: OTHER, to: ID, term, index: raftIndex };
    network.handler.receive(asked.map((entry) => message({ ...fields, entries: [entry] })));
    await world.pass(50);
  }

  it("forwards lease requests to the new leader if that leader confirmed their read barrier", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    await world.settle(world.node.leaseRenew(1n));
    network.isCooperative = false;
    // The leader change fails the round in progress, and the new leader confirms the next round.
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

  it("forwards the renewal of a locally expired lease to the new leader after it was deposed", async () => {
    await world.settle(world.node.leaseGrant(1n, 2));
    await world.pass(1_950);
    network.isCooperative = false;
    await world.pass(100);
    world.node.leaseRenew(1n).catch(() => {});
    depose();
    await follow(300);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("forwards a renewal whose leaseFloat command was in flight when it was deposed", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    network.isCooperative = false;
    world.node.leaseRenew(1n).catch(() => {});
    await world.pass(50);
    depose();
    await follow(300);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("omits the lease time from a grant as soon as it hears of another leader", async () => {
    network.isCooperative = false;
    depose();
    // The grant is made before the Raft loop has run another cycle.
    world.node.leaseGrant(1n, 60).catch(() => {});
    await follow(100);
    assert.deepEqual(forwardedLeaseTimes(), [-1]);
  });

  it("omits the lease time from a grant during a leadership transfer", async () => {
    network.isCooperative = false;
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

  it("forwards a lease's first renewal to the new leader if it arrives during a leadership transfer", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    network.isCooperative = false;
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

  it("does not forward a leader-only command if it is deposed before proposing it", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    // The lease has a fixed deadline, so the renewal needs a leaseFloat command first.
    world.node.leaseRenew(1n).catch(() => {});
    depose();
    await follow(300);
    assert.deepEqual(forwarded(), []);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("rejects a peer's leader-only call when it is not the leader", async () => {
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

  it("forwards commands in order even if a leader appears between them", async () => {
    network.isCooperative = false;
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

  it("ignores a ReadIndex response that was meant for an earlier incarnation", async () => {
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

  it("returns a lease's remaining time only after a quorum confirms its leadership", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    network.isCooperative = false;
    let ttlSeconds: number | undefined;
    world.node.leaseTimeToLive(1n, false).then(({ ttl }) => {
      ttlSeconds = ttl;
    });
    await world.pass(400);
    assert.equal(ttlSeconds, undefined);
    network.isCooperative = true;
    await world.pass(800);
    assert.ok(ttlSeconds !== undefined && ttlSeconds > 55);
  });

  it("acknowledges an installed snapshot and advances its applied index to it", async () => {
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

  it("neither sends nor processes messages after a fatal error", async () => {
    world.node.fail(new Error("the disk is broken"));
    network.sent.length = 0;
    const { term } = world.node;
    beat(term + 1);
    await world.pass(3_000);
    assert.equal(world.node.term, term);
    assert.deepEqual(network.sent, []);
  });

  it("transfers leadership before its own removal and forwards the removal to the new leader", async () => {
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

  it("ignores a peer's report that it was removed as long as it has a leader", async () => {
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

  it("exits one election timeout after applying its own removal", async () => {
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

  it("starts its lease duties at the first entry of its own term, not of the previous term", async () => {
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
    network.isCooperative = true;
    await world.pass(5_000);
    assert.equal(world.node.leaderId, ID);
    assert.ok(world.node.appliedIndex > entry.index);
    assert.equal(promotions, 1);
  });
});
