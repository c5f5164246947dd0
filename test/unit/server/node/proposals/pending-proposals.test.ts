import assert from "node:assert/strict";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { limits as productLimits } from "../../../../../src/lib/limits.ts";
import { PendingProposals } from "../../../../../src/server/node/proposals/pending-proposals.ts";
import type { Command } from "../../../../../src/server/state/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

const limits = { timeoutMs: 7000, retryAfterMs: 500, countMax: 3, sizeBytesMax: 100 };

describe("Proposals", () => {
  it("answers each command once", async () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    const sequence = proposals.nextSequence;
    const answer = proposals.register(sequence, Buffer.alloc(10), { term: 1 });
    proposals.resolve(sequence, "first");
    proposals.resolve(sequence, "second");
    assert.equal(await answer, "first");
    assert.equal(proposals.pending, 0);
  });

  it("has a command at hand until it is answered, where it was given one", () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    const command: Command = { kind: "leaseRevoke", request: { id: 5n } };
    const given = proposals.nextSequence;
    const proposed = { id: { proposer: 1n, incarnationId: 1, sequence: given }, command };
    void proposals.register(given, Buffer.alloc(10), { term: 1, proposed });
    const other = proposals.nextSequence;
    void proposals.register(other, Buffer.alloc(10), { term: 1 });
    assert.equal(proposals.cachedCommand(given), proposed);
    assert.equal(proposals.cachedCommand(other), undefined);
    proposals.resolve(given, "answer");
    assert.equal(proposals.cachedCommand(given), undefined);
  });

  it("matches a log entry only if it has the bytes that were proposed or re-proposed", () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    void proposals.register(1, Buffer.from("first"), { term: 1, retryData: Buffer.from("again") });
    const matches = (text: string): boolean => proposals.matches(1, Buffer.from(text));
    assert.deepEqual(["first", "again", "other"].map(matches), [true, true, false]);
    assert.equal(proposals.matches(2, Buffer.from("first")), false);
  });

  it("refuses more commands than its count and its bytes allow", () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    proposals.assertCapacity(1000);
    void proposals.register(proposals.nextSequence, Buffer.alloc(60), { term: 1 });
    assert.throws(() => proposals.assertCapacity(60), /too many requests/);
    void proposals.register(proposals.nextSequence, Buffer.alloc(10), { term: 1 });
    void proposals.register(proposals.nextSequence, Buffer.alloc(10), { term: 1 });
    assert.throws(() => proposals.assertCapacity(1), /too many requests/);
    assert.equal(proposals.failedTotal, 2);
  });

  it("takes as many bytes again when what waited is answered, refused or given up", () => {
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

  it("tells when all commands are answered, and lets nobody who stops wait longer than stopWritesMsMax", async () => {
    const { stopWritesMsMax } = productLimits;
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, limits);
    await proposals.drain(stopWritesMsMax);
    const told: string[] = [];
    const settled = () => new Promise((resolve) => setImmediate(resolve));
    for (const sequence of [1, 2]) void proposals.register(sequence, Buffer.alloc(1), { term: 1 });
    void proposals.drain(2 * stopWritesMsMax).then(() => told.push("the patient one"));
    void proposals.drain(stopWritesMsMax).then(() => told.push("who stops"));
    proposals.resolve(1, undefined);
    clock.advance(stopWritesMsMax - 1);
    await settled();
    assert.deepEqual(told, []);
    clock.advance(1);
    await settled();
    assert.deepEqual(told, ["who stops"]);
    proposals.resolve(2, undefined);
    await settled();
    assert.deepEqual(told, ["who stops", "the patient one"]);
  });

  it("gives up on a command after its time, and says that it timed out", async () => {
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

  it("says why nobody answered, by when the command came in", async () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, limits);
    clock.advance(300);
    const waiting = proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1 });
    clock.advance(7000);
    proposals.expire((sinceMs) => (sinceMs === 300 ? "timeoutLeaderFailed" : "timeout"));
    await assert.rejects(waiting.promise(), /possibly due to previous leader failure/);
  });

  it("keeps commands that found no leader, in their order, and drops those that have expired", async () => {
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

  it("keeps nothing of what has expired, however long there is no leader", () => {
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

  it("gives the next leader what the last one was given and nobody has answered, once for each, in order", () => {
    const proposals = new PendingProposals(new SimClock(), { ...limits, countMax: 10 });
    const data = ["1", "2", "3", "4"].map((text) => Buffer.from(text));
    for (const retryData of data) {
      void proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1, retryData: retryData });
    }
    // Not to be passed on: only the leader that it was for may have it.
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

  it("gives the last command again where nothing is answered, and what stood before it once that is", () => {
    const clock = new SimClock();
    const proposals = new PendingProposals(clock, { ...limits, countMax: 10 });
    const offered: string[] = [];
    const look = (): string[] => {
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
    assert.deepEqual(look(), []);
    clock.advance(500);
    assert.deepEqual([look(), look()], [["3"], []]);
    clock.advance(500);
    assert.deepEqual(look(), ["3"]);
    proposals.resolve(3, "answer");
    proposals.flushQueued(1, (each) => offered.push(String(each)) > 0);
    assert.deepEqual(offered, ["1", "2"]);
  });

  it("learns from a refusal, as from any answer, that what stood before it is lost", () => {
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

  it("rejects all that wait when the member stops", async () => {
    const proposals = new PendingProposals(new SimClock(), limits);
    const waiting = [1, 2].map(() =>
      proposals.register(proposals.nextSequence, Buffer.alloc(1), { term: 1 }),
    );
    proposals.rejectAll(new RequestError("stopped"));
    for (const each of waiting) await assert.rejects(each.promise(), /server stopped/);
  });
});
