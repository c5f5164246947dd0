import assert from "node:assert/strict";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { PendingProposals } from "../../../../../src/server/node/proposals/pending-proposals.ts";
import type { Command } from "../../../../../src/server/state/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

const limits = { timeoutMs: 7000, retryAfterMs: 500, countMax: 3, sizeBytesMax: 100 };

describe("PendingProposals", () => {
  it("resolves each proposal only once", async () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    const sequence = proposals.nextSequence;
    const pending = proposals.register(sequence, Buffer.alloc(10), { term: 1 });
    proposals.resolve(sequence, "first");
    proposals.resolve(sequence, "second");
    assert.equal(await pending, "first");
    assert.equal(proposals.pending, 0);
  });

  it("keeps the decoded command that was supplied with a proposal until the proposal completes", () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    const command: Command = { kind: "leaseRevoke", request: { id: 5n } };
    const given = proposals.nextSequence;
    const proposed = { id: { proposer: 1n, incarnationId: 1, sequence: given }, command };
    void proposals.register(given, Buffer.alloc(10), { term: 1, proposed });
    const other = proposals.nextSequence;
    void proposals.register(other, Buffer.alloc(10), { term: 1 });
    assert.equal(proposals.cachedCommand(given), proposed);
    assert.equal(proposals.cachedCommand(other), undefined);
    proposals.resolve(given, "result");
    assert.equal(proposals.cachedCommand(given), undefined);
  });

  it("matches a log entry to a pending proposal only if the entry's bytes are those that were proposed or retried", () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    void proposals.register(1, Buffer.from("first"), { term: 1, retryData: Buffer.from("again") });
    const matches = (text: string): boolean => proposals.matches(1, Buffer.from(text));
    assert.deepEqual(["first", "again", "other"].map(matches), [true, true, false]);
    assert.equal(proposals.matches(2, Buffer.from("first")), false);
  });

  it("rejects proposals beyond its count and size limits", () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    proposals.assertCapacity(1000);
    void proposals.register(proposals.nextSequence, Buffer.alloc(60), { term: 1 });
    assert.throws(() => proposals.assertCapacity(60), /too many requests/);
    void proposals.register(proposals.nextSequence, Buffer.alloc(10), { term: 1 });
    void proposals.register(proposals.nextSequence, Buffer.alloc(10), { term: 1 });
    assert.throws(() => proposals.assertCapacity(1), /too many requests/);
    assert.equal(proposals.failedTotal.value, 2);
  });

  it("frees a proposal's bytes when it is resolved, rejected or expired", () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, limits);
    const wait = (): number => {
      const sequence = proposals.nextSequence;
      void proposals.register(sequence, Buffer.alloc(60), { term: 1 });
      return sequence;
    };
    proposals.resolve(wait(), undefined);
    proposals.assertCapacity(60);
    proposals.reject(wait(), new RequestError("noSpace"));
    proposals.assertCapacity(60);
    wait();
    clock.advance(limits.timeoutMs);
    proposals.expire(() => "timeout");
    wait();
    proposals.assertCapacity(40);
    assert.throws(() => proposals.assertCapacity(41), /too many requests/);
  });

  it("lets a caller wait until no proposal is pending, up to a timeout", async () => {
    const timeoutMs = 3_000;
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, limits);
    await proposals.drain(timeoutMs);
    const recorded: string[] = [];
    const settled = () => new Promise((resolve) => setImmediate(resolve));
    for (const sequence of [1, 2]) void proposals.register(sequence, Buffer.alloc(1), { term: 1 });
    void proposals.drain(2 * timeoutMs).then(() => recorded.push("long drain"));
    void proposals.drain(timeoutMs).then(() => recorded.push("short drain"));
    proposals.resolve(1, undefined);
    clock.advance(timeoutMs - 1);
    await settled();
    assert.deepEqual(recorded, []);
    clock.advance(1);
    await settled();
    assert.deepEqual(recorded, ["short drain"]);
    proposals.resolve(2, undefined);
    await settled();
    assert.deepEqual(recorded, ["short drain", "long drain"]);
  });

  it("rejects each proposal with a timeout error once its own deadline has passed", async () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, limits);
    const early = proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1 });
    clock.advance(5000);
    const late = proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1 });
    clock.advance(2000);
    proposals.expire(() => "timeout");
    await assert.rejects(early.promise(), /request timed out/);
    assert.equal(proposals.pending, 1);
    clock.advance(5000);
    proposals.expire(() => "timeout");
    await assert.rejects(late.promise(), /request timed out/);
  });

  it("lets the caller choose the timeout error based on when the proposal was made", async () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, limits);
    clock.advance(300);
    const waiting = proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1 });
    clock.advance(7000);
    proposals.expire((sinceMs) => (sinceMs === 300 ? "timeoutLeaderFailed" : "timeout"));
    await assert.rejects(waiting.promise(), /possibly due to previous leader failure/);
  });

  it("does not propose a queued command whose client has given up", async () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    const abandoned = proposals.register(1, Buffer.alloc(1), { term: 0, call: { isAbandoned: true } });
    proposals.queueUntilLeader(1, Buffer.from("1"));
    proposals.flushQueued(1, () => assert.fail("the command was proposed"));
    await assert.rejects(abandoned.promise(), /request timed out/);
    assert.equal(proposals.hasQueued, false);
  });

  it("queues proposals in order while there is no leader, and drops expired ones", async () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, limits);
    const expired = proposals.register(1, Buffer.alloc(1), { term: 1 });
    proposals.queueUntilLeader(1, Buffer.from("1"));
    clock.advance(6_999);
    for (const sequence of [2, 3]) {
      void proposals.register(sequence, Buffer.alloc(1), { term: 1 });
      proposals.queueUntilLeader(sequence, Buffer.from(String(sequence)));
    }
    clock.advance(1);
    proposals.expire(() => "timeout");
    await assert.rejects(expired.promise(), /request timed out/);
    const offered: string[] = [];
    proposals.flushQueued(1, (data) => {
      offered.push(String(data));
      return offered.length < 2;
    });
    assert.deepEqual(offered, ["2", "3"]);
    assert.equal(proposals.hasQueued, true);
    proposals.flushQueued(1, (data) => offered.push(String(data)) > 0);
    assert.deepEqual(offered, ["2", "3", "3"]);
    assert.equal(proposals.hasQueued, false);
  });

  it("drops a proposal that times out while it is waiting for a leader to be elected", () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, limits);
    for (const sequence of [1, 2]) {
      proposals
        .register(sequence, Buffer.alloc(1), { term: 0 })
        .listen({ onValue: () => {}, onError: () => {} });
      proposals.queueUntilLeader(sequence, Buffer.from(String(sequence)));
      assert.equal(proposals.hasQueued, true);
      clock.advance(limits.timeoutMs);
      proposals.expire(() => "timeout");
      assert.equal(proposals.hasQueued, false);
    }
  });

  it("re-proposes pending proposals of an earlier term to the new leader, once each and in order", () => {
    const proposals = new PendingProposals(new SimClock(), { ...limits, countMax: 10 });
    const data = ["1", "2", "3", "4"].map((text) => Buffer.from(text));
    for (const retryData of data) {
      void proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1, retryData });
    }
    // This proposal has no retryData, so it must not be sent to another leader.
    void proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1 });
    void proposals.register(proposals.nextSequence, Buffer.alloc(1), {
      term: 2,
      retryData: Buffer.from("new"),
    });
    proposals.resolve(2, "applied before the leader changed");
    proposals.requeueFromEarlierTerms(2);
    proposals.requeueFromEarlierTerms(2);
    const offered: string[] = [];
    proposals.flushQueued(2, (each) => offered.push(String(each)) > 0);
    proposals.requeueFromEarlierTerms(2);
    assert.equal(proposals.hasQueued, false);
    assert.deepEqual(offered, ["1", "3", "4"]);
  });

  it("resends only the newest of several seemingly lost proposals, and resends the rest after it completes", () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, { ...limits, countMax: 10 });
    const offered: string[] = [];
    const scan = (): string[] => {
      proposals.requeueLost(1);
      proposals.flushQueued(1, (each) => offered.push(String(each)) > 0);
      return offered.splice(0);
    };
    for (const text of ["1", "2", "3"]) {
      void proposals.register(proposals.nextSequence, Buffer.alloc(1), {
        term: 1,
        retryData: Buffer.from(text),
      });
    }
    assert.deepEqual(scan(), []);
    clock.advance(500);
    assert.deepEqual([scan(), scan()], [["3"], []]);
    clock.advance(500);
    assert.deepEqual(scan(), ["3"]);
    proposals.resolve(3, "result");
    proposals.flushQueued(1, (each) => offered.push(String(each)) > 0);
    assert.deepEqual(offered, ["1", "2"]);
  });

  it("resends older proposals that seem lost when a newer, resent proposal fails", () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, { ...limits, countMax: 10 });
    const offered: string[] = [];
    for (const text of ["1", "2", "3"]) {
      const retryData = Buffer.from(text);
      const options = { term: 1, retryData };
      proposals
        .register(proposals.nextSequence, Buffer.alloc(1), options)
        .listen({ onValue: () => {}, onError: () => {} });
    }
    clock.advance(500);
    proposals.requeueLost(1);
    proposals.flushQueued(1, () => true);
    proposals.reject(3, new RequestError("leaseNotFound"));
    proposals.flushQueued(1, (each) => offered.push(String(each)) > 0);
    assert.deepEqual(offered, ["1", "2"]);
  });

  it("rejects all pending proposals when the member stops", async () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    const waiting = [1, 2].map(() =>
      proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1 }),
    );
    proposals.rejectAll(new RequestError("stopped"));
    for (const each of waiting) await assert.rejects(each.promise(), /server stopped/);
  });
});
