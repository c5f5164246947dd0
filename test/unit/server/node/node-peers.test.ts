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
import { NodeFixture, putRequest } from "./node-fixture.ts";
import { message, ScriptedNetwork } from "./scripted-network.ts";

const ID = simIdentity.memberId;
const OTHER = 2n;
const THIRD = 3n;

describe("A member that is suspended because a peer suggests that its data is outdated", () => {
  it("rejects writes, linearizable reads and membership changes until the suspension ends", async () => {
    const fixture = new NodeFixture();
    const network = new ScriptedNetwork(() => fixture.clock);
    await fixture.start({ network });
    const { node } = fixture;
    const request = { key: fromUtf8("k"), value: fromUtf8("v"), lease: 0n };
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const put = () => node.proposer.propose({ kind: "put", request: { ...request, ...flags } });
    const outcomeOf = async (work: Promise<unknown>): Promise<string> => {
      const outcome = work.then(() => "done", String);
      await fixture.pass(600);
      return await outcome;
    };
    const before = node.raftIndex;
    for (const work of [
      put,
      () => node.reads.waitForReadIndex(),
      () => node.members.add(["http://m2:2380"], true),
    ]) {
      network.handler.mustStop({ kind: "suspended", durationMs: 60_000 });
      assert.match(await outcomeOf(work()), /no leader/);
    }
    assert.deepEqual(
      [node.raftIndex, fixture.member.failures, node.identityInfo.isEmpty],
      [before, [], true],
    );
    await fixture.pass(59_000);
    assert.match(await outcomeOf(put()), /no leader/);
    assert.equal(await outcomeOf(put()), "done");
    assert.ok(!node.identityInfo.isEmpty);
  });
});

describe("MemberNode in a cluster of three", () => {
  let fixture: NodeFixture;
  let network: ScriptedNetwork;

  /** Starts the member as the leader of two scripted peers. */
  beforeEach(async () => {
    fixture = new NodeFixture();
    network = new ScriptedNetwork(() => fixture.clock);
    await fixture.start({
      network,
      settings: { isStrictReconfig: false, learnersMax: 1 },
      bootstrap: [ID, OTHER, THIRD].map((nodeId) => ({
        type: confChangeType.addNode,
        nodeId,
        context: encodePeerUrls([`http://member-${nodeId}:2380`]),
      })),
    });
    assert.equal(fixture.node.leaderId, ID);
    network.sent.length = 0;
  });

  /** Deposes the member with a heartbeat from another leader in the next term. */
  function depose(): void {
    network.isCooperative = false;
    beat(fixture.node.term + 1);
  }

  function beat(term = fixture.node.term): void {
    const heartbeat = { type: messageType.heartbeat, from: OTHER, to: ID, commit: fixture.node.raftIndex };
    network.handler.receive([message({ ...heartbeat, term })]);
  }

  /** Advances the clock while the other leader sends heartbeats. */
  async function follow(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 100) {
      beat();
      await fixture.pass(100);
    }
  }

  /** Returns the commands that the member has forwarded to another leader. */
  function forwarded(): Command[] {
    return network
      .of(messageType.prop)
      .flatMap(({ entries }) => entries)
      .map(({ data }) => decodeCommand(data).command);
  }

  it("forwards a lease grant without setting the lease's start time once it is no longer the leader", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    depose();
    await follow(300);
    fixture.node.leases.grant(2n, 60).catch(() => {});
    await follow(100);
    const grants = forwarded().filter(({ kind }) => kind === "leaseGrant");
    assert.deepEqual(
      grants.map((grant) => (grant.kind === "leaseGrant" ? [grant.id, grant.leaseTimeMs] : [])),
      [[2n, -1]],
    );
  });

  /** Responds to the member's ReadIndex requests as the new leader. */
  async function confirmReads(): Promise<void> {
    const requested = network.of(messageType.readIndex).flatMap(({ entries }) => entries);
    const { term, raftIndex } = fixture.node;
    const fields = { type: messageType.readIndexResp, from: OTHER, to: ID, term, index: raftIndex };
    network.handler.receive(requested.map((entry) => message({ ...fields, entries: [entry] })));
    await fixture.pass(50);
  }

  it("forwards pending lease requests to the new leader if it loses leadership while confirming it with ReadIndex", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    await fixture.settle(fixture.node.leases.renew(1n));
    network.isCooperative = false;
    // The leader change fails the round in progress, and the new leader confirms the next round.
    fixture.node.reads.waitForReadIndex().catch(() => {});
    await fixture.pass(50);
    const completed: string[] = [];
    for (const id of [1n, 7n]) fixture.node.leases.renew(id).then(() => completed.push(`renewed ${id}`));
    fixture.node.leases.timeToLive(1n, false).then(() => completed.push("time to live"));
    depose();
    await follow(100);
    await confirmReads();
    await follow(200);
    assert.deepEqual(completed, []);
    assert.deepEqual(network.calls.map(({ method }) => method).sort(), [
      "lease-renew",
      "lease-renew",
      "lease-time-to-live",
    ]);
  });

  it("forwards a lease renewal to the new leader after losing leadership, even if the lease has expired by its own clock", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 2));
    await fixture.pass(1_950);
    network.isCooperative = false;
    await fixture.pass(100);
    fixture.node.leases.renew(1n).catch(() => {});
    depose();
    await follow(300);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("forwards a lease renewal to the new leader if it loses leadership before the renewal is committed", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    network.isCooperative = false;
    fixture.node.leases.renew(1n).catch(() => {});
    await fixture.pass(50);
    depose();
    await follow(300);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("stops setting the start time of new leases as soon as it learns that another member is the leader", async () => {
    network.isCooperative = false;
    depose();
    // The grant is made before the Raft loop has run another cycle.
    fixture.node.leases.grant(1n, 60).catch(() => {});
    await follow(100);
    assert.deepEqual(forwardedLeaseTimes(), [-1]);
  });

  it("does not set the start time of a new lease while it is transferring leadership", async () => {
    network.isCooperative = false;
    fixture.node.leaderTransfer.transferTo(OTHER).catch(() => {});
    fixture.node.leases.grant(1n, 60).catch(() => {});
    await fixture.pass(50);
    depose();
    await follow(100);
    assert.deepEqual(forwardedLeaseTimes(), [-1]);
  });

  function forwardedLeaseTimes(): number[] {
    return forwarded().flatMap((command) => (command.kind === "leaseGrant" ? [command.leaseTimeMs] : []));
  }

  it("drops a lease grant from a follower if the follower has set the lease's start time, which only the leader may do", async () => {
    const grant: Command = { kind: "leaseGrant", id: 9n, ttl: 60, leaseTimeMs: 3_600_000 };
    const data = encodeCommand({ proposer: THIRD, incarnationId: 5, sequence: 1 }, grant);
    const entries = [{ term: 0, index: 0, type: entryType.normal, data }];
    network.handler.receive([message({ type: messageType.prop, from: THIRD, to: ID, entries })]);
    await fixture.pass(200);
    assert.equal(await fixture.ttl(9n), -1);
    assert.ok(fixture.member.state.lessor.leaseTimeMs < 60_000);
  });

  it("discards the cached commands of followers if it loses leadership before applying them", async () => {
    network.isCooperative = false;
    const [first, second] = [1, 2].map((sequence) => {
      const id = { proposer: OTHER, incarnationId: 1, sequence };
      const data = encodeCommand(id, { kind: "put", request: putRequest("k", "v") });
      return { type: entryType.normal, term: 0, index: 0, data };
    });
    network.handler.receive([
      message({ type: messageType.prop, from: OTHER, to: ID, entries: [first!, second!] }),
    ]);
    await fixture.pass(10);
    assert.notEqual(fixture.node.forwarded.take(first!.data), undefined);
    depose();
    await fixture.pass(10);
    assert.equal(fixture.node.forwarded.take(second!.data), undefined);
  });

  it("forwards a lease's first renewal to the new leader if the renewal arrives during a leadership transfer", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    network.isCooperative = false;
    fixture.node.leaderTransfer.transferTo(OTHER).catch(() => {});
    let rejection: string | undefined;
    fixture.node.leases.renew(1n).catch((error: Error) => {
      rejection = error.message;
    });
    await fixture.pass(200);
    depose();
    await follow(300);
    assert.equal(rejection, undefined);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("forwards only the lease renewal request, and not the Raft command prepared for it, if it has just lost leadership", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    // The lease has a fixed deadline, so the renewal needs a leaseFloat command first.
    fixture.node.leases.renew(1n).catch(() => {});
    depose();
    await follow(300);
    assert.deepEqual(forwarded(), []);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "lease-renew" }]);
  });

  it("rejects a peer's request for a lease's remaining TTL if it is no longer the leader", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    const body = encodeLeaseTimeToLiveRequest({ id: 1n, keys: false });
    const callPeer = () => network.handler.handleCall(THIRD, "lease-time-to-live", body);
    await fixture.settle(callPeer());
    depose();
    let outcome = "pending";
    callPeer().then(
      () => {
        outcome = "succeeded";
      },
      (error: Error) => {
        outcome = error.message;
      },
    );
    await follow(200);
    assert.match(outcome, /not leader/);
  });

  it("forwards two writes in their original order if it learns of a leader between the first and the second", async () => {
    network.isCooperative = false;
    await fixture.pass(5_000);
    assert.equal(fixture.node.leaderId, 0n);
    for (const key of ["first", "second"]) {
      fixture.put(key).catch(() => {});
      beat();
    }
    assert.equal(fixture.node.leaderId, OTHER);
    await follow(100);
    assert.deepEqual(
      forwarded().map((command) => (command.kind === "put" ? command.request.key : command.kind)),
      ["first", "second"],
    );
  });

  it("ignores a ReadIndex response that was meant for an earlier process of this member", async () => {
    depose();
    await follow(100);
    let isServed = false;
    fixture.node.reads.waitForReadIndex().then(
      () => {
        isServed = true;
      },
      () => {},
    );
    await fixture.pass(50);
    const context = network.of(messageType.readIndex).at(-1)!.entries[0]!.data;
    const ofEarlierIncarnation = Uint8Array.from(context, (byte, i) => (i === 0 ? byte ^ 1 : byte));
    const { term, raftIndex } = fixture.node;
    const respond = async (given: Uint8Array): Promise<void> => {
      const entries = [{ term: 0, index: 0, type: 0, data: given } as const];
      const fields = { type: messageType.readIndexResp, from: OTHER, to: ID, term, index: raftIndex };
      network.handler.receive([message({ ...fields, entries })]);
      await fixture.pass(50);
    };
    await respond(ofEarlierIncarnation);
    assert.equal(isServed, false);
    await respond(context);
    assert.equal(isServed, true);
  });

  it("returns a lease's remaining time only after a quorum confirms its leadership", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    network.isCooperative = false;
    let ttlSeconds: number | undefined;
    fixture.node.leases.timeToLive(1n, false).then(({ ttl }) => {
      ttlSeconds = ttl;
    });
    await fixture.pass(400);
    assert.equal(ttlSeconds, undefined);
    network.isCooperative = true;
    await fixture.pass(800);
    assert.ok(ttlSeconds !== undefined && ttlSeconds > 55);
  });

  it("acknowledges an installed snapshot and advances its applied index to it", async () => {
    const { term, raftIndex } = fixture.node;
    const { chunks, close } = fixture.member.state.openSnapshot();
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
    await fixture.settle(received);
    close();
    await follow(300);
    assert.deepEqual(
      network.of(messageType.appResp).map(({ index }) => index),
      [metadata.index],
    );
    assert.equal(fixture.node.appliedIndex, metadata.index);
    assert.deepEqual(fixture.member.failures, []);
  });

  it("neither sends nor processes messages after a fatal error", async () => {
    fixture.node.fail(new Error("the disk is broken"));
    network.sent.length = 0;
    const { term } = fixture.node;
    beat(term + 1);
    await fixture.pass(3_000);
    assert.equal(fixture.node.term, term);
    assert.deepEqual(network.sent, []);
  });

  it("transfers leadership before its own removal and forwards the removal to the new leader", async () => {
    const before = fixture.node.raftIndex;
    fixture.node.members.remove(ID).catch(() => {});
    await fixture.pass(300);
    assert.deepEqual(
      network.of(messageType.timeoutNow).map(({ to }) => to),
      [OTHER],
    );
    assert.equal(fixture.node.raftIndex, before);
    depose();
    await follow(300);
    assert.deepEqual(network.calls, [{ peer: OTHER, method: "member-change" }]);
  });

  it("keeps running when a peer says that it was removed from the cluster, as long as it still knows a leader", async () => {
    network.handler.mustStop({ kind: "removed" });
    depose();
    await follow(200);
    network.handler.mustStop({ kind: "removed" });
    assert.equal(fixture.member.failures.length, 0);
    await fixture.pass(5_000);
    assert.equal(fixture.node.leaderId, 0n);
    network.handler.mustStop({ kind: "removed" });
    assert.match(fixture.member.failures[0]?.message ?? "", /permanently removed/);
  });

  it("exits about one election timeout after applying its own removal", async () => {
    const { term, raftIndex } = fixture.node;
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
      fixture.node.state.membership.list().map((member) => member.id),
      [OTHER, THIRD],
    );
    assert.equal(fixture.member.failures.length, 0);
    await follow(1_000);
    assert.match(fixture.member.failures[0]?.message ?? "", /permanently removed/);
  });

  it("starts expiring leases as a new leader only after it has applied a log entry of its own term", async () => {
    const { term, raftIndex } = fixture.node;
    depose();
    const entry = { term: term + 1, index: raftIndex + 1, type: entryType.normal, data: new Uint8Array(0) };
    const append = { type: messageType.app, from: OTHER, to: ID, index: raftIndex, logTerm: term };
    network.handler.receive([message({ ...append, term: term + 1, commit: raftIndex, entries: [entry] })]);
    await follow(100);
    const { lessor } = fixture.member.state;
    const promote = lessor.promote.bind(lessor);
    let promotions = 0;
    lessor.promote = (nowMs) => {
      promotions++;
      promote(nowMs);
    };
    network.isCooperative = true;
    await fixture.pass(5_000);
    assert.equal(fixture.node.leaderId, ID);
    assert.ok(fixture.node.appliedIndex > entry.index);
    assert.equal(promotions, 1);
  });
});
