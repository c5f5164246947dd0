import assert from "node:assert/strict";
import { mock } from "node:test";
import { MetaStoreError } from "../../../../src/client/errors.ts";
import { KeepAliveStream } from "../../../../src/client/lease/keep-alive-stream.ts";
import { LeaseClient } from "../../../../src/client/lease/lease.ts";
import { resolveOptions } from "../../../../src/client/options.ts";
import type { EndpointPool } from "../../../../src/client/transport/endpoint-pool.ts";
import type { ResumingStream, StreamHandlers } from "../../../../src/client/transport/resuming-stream.ts";
import type { UnaryCaller } from "../../../../src/client/transport/unary-caller.ts";
import { decodeLeaseKeepAliveRequest, encodeLeaseKeepAliveResponse } from "../../../../src/codec/index.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";

/** A call whose server answers in order, when a test says so. */
class FakeCall {
  isOpen = false;
  readonly isMovable = false;
  readonly endpoint = "127.0.0.1:2379";
  readonly unanswered: bigint[] = [];
  readonly handlers: StreamHandlers;

  constructor(handlers: StreamHandlers) {
    this.handlers = handlers;
  }

  open(): void {
    this.isOpen = true;
    this.handlers.onOpen();
  }

  send(message: Buffer): void {
    this.unanswered.push(decodeLeaseKeepAliveRequest(message).id);
  }

  leaveLate(): void {}

  close(): void {}

  /** Ends the call with a refusal, as a server does for one lease that the user may not renew. */
  refuse(): void {
    const fields = { grpc: grpcCode.permissionDenied, message: "etcdserver: permission denied" };
    this.handlers.onHalt(new MetaStoreError({ ...fields, endpoint: this.endpoint }));
  }

  /** Answers the oldest request that has no answer yet. */
  answer(ttl: number): void {
    const id = this.unanswered.shift();
    assert.ok(id !== undefined, "the server was asked nothing");
    const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };
    this.handlers.onMessage(encodeLeaseKeepAliveResponse({ header, id, ttl }));
  }
}

describe("The call that renews all leases of a client", () => {
  let nowMs = 0;
  let calls: FakeCall[];
  let leases: KeepAliveStream;

  beforeEach(() => {
    mock.timers.enable({ apis: ["setTimeout"] });
    mock.method(performance, "now", () => nowMs);
    calls = [];
    leases = new KeepAliveStream((handlers) => {
      const call = new FakeCall(handlers);
      calls.push(call);
      return call as unknown as ResumingStream;
    });
  });

  afterEach(() => {
    leases.close();
    mock.timers.reset();
    mock.restoreAll();
  });

  function pass(ms: number): void {
    for (const endMs = nowMs + ms; nowMs < endMs; ) {
      nowMs += 1;
      mock.timers.tick(1);
    }
  }

  it("goes on renewing one that was left before its answer came, and is kept again", () => {
    leases.granted(8n, 6, nowMs);
    leases.keep(7n);
    const [call] = calls;
    call!.open();
    leases.keep(8n).stop();
    call!.answer(60);
    call!.answer(6);
    const renewed: number[] = [];
    const keeper = leases.keep(8n).on("renewed", () => renewed.push(nowMs));
    const startedMs = nowMs;
    call!.answer(6);
    pass(2_000);
    call!.answer(6);
    assert.deepEqual(renewed, [startedMs, startedMs + 2_000]);
    pass(5_999);
    assert.equal(keeper.signal.aborted, false);
  });

  it("dates each renewal by its own request, however late the answers are", () => {
    const { signal } = leases.keep(7n);
    const [call] = calls;
    call!.open();
    call!.answer(6);
    // Asked after a third of the time, and again after another one.
    pass(4_000);
    const lastAskedMs = nowMs;
    pass(200);
    call!.answer(6);
    pass(2_000);
    call!.answer(6);
    assert.deepEqual(call!.unanswered, [7n]);
    pass(lastAskedMs + 5_999 - nowMs);
    assert.equal(signal.aborted, false);
    pass(1);
    assert.equal(signal.aborted, true);
  });

  it("keeps a lease alive whose server takes longer than a third of the TTL for each answer", () => {
    const { signal } = leases.keep(7n);
    const [call] = calls;
    call!.open();
    const answersMs: number[] = [];
    for (const endMs = nowMs + 25_000; nowMs < endMs; pass(1)) {
      while (answersMs.length < call!.unanswered.length) answersMs.push(nowMs + 1_800);
      for (; answersMs[0]! <= nowMs; answersMs.shift()) call!.answer(5);
      assert.equal(signal.aborted, false, `lost at ${nowMs}`);
    }
  });

  it("loses the one lease that the user may not renew, and goes on with the others", () => {
    const lost: bigint[] = [];
    for (let id = 1n; id <= 50n; id++) leases.keep(id).on("lost", () => lost.push(id));
    // Each refusal makes another call. The server renews side by side: answers that were ready are lost with the call.
    for (const call of calls) {
      call.open();
      while (call.unanswered.length > 0 && !call.unanswered.includes(33n)) call.answer(60);
      if (call.unanswered.length > 0) call.refuse();
    }
    assert.deepEqual(lost, [33n]);
    assert.ok(calls.length < 20, `${calls.length} calls`);
    for (const [call] = calls.slice(-1); nowMs < 60_000; pass(1_000)) {
      while (call!.unanswered.length > 0) call!.answer(60);
    }
    assert.deepEqual(lost, [33n]);
  });

  it("loses all when its user is refused before a renewal was asked for, and does not ask for ever", () => {
    const lost: bigint[] = [];
    for (const id of [7n, 8n]) leases.keep(id).on("lost", () => lost.push(id));
    calls[0]!.open();
    calls[0]!.refuse();
    // No lease is the reason: no token, or a proxy that lets nobody in.
    calls[1]!.refuse();
    assert.deepEqual(lost, [7n, 8n]);
    assert.equal(calls.length, 2);
  });

  it("waits for one renewal as long as it may, and says of one without an answer that it may have been made", async () => {
    const pool = { size: 1, current: () => ({ endpoint: { name: "" } }) } as unknown as EndpointPool;
    const client = new LeaseClient({} as UnaryCaller, leases, pool, resolveOptions({}));
    const renewal = client.keepAliveOnce(7n, { timeoutMs: 20_000 });
    const [call] = calls;
    call!.open();
    pass(19_000);
    call!.answer(600);
    assert.equal(await renewal, 600);
    const late = client.keepAliveOnce(8n, { timeoutMs: 100 });
    calls[1]!.open();
    const expected = {
      code: "DEADLINE_EXCEEDED",
      outcome: "unknown",
      message: "the lease was not renewed in time",
    };
    const refused = assert.rejects(late, expected);
    pass(100);
    await refused;
  });

  it("waits for one renewal as long as it may also where the lease may be about to end", async () => {
    const pool = { size: 1, current: () => ({ endpoint: { name: "" } }) } as unknown as EndpointPool;
    const client = new LeaseClient({} as UnaryCaller, leases, pool, resolveOptions({}));
    leases.granted(7n, 3, nowMs);
    pass(2_900);
    const renewal = client.keepAliveOnce(7n);
    renewal.catch(() => undefined);
    const [call] = calls;
    call!.open();
    pass(400);
    call!.answer(3);
    assert.equal(await renewal, 3);
  });

  it("takes no answer about a lease that was revoked since for one about the lease that has its id now", () => {
    for (const oldAnswer of [0, 60]) {
      leases.keep(8n);
      leases.keep(7n);
      const call = calls.at(-1)!;
      call.open();
      call.answer(60);
      leases.revoked(7n);
      leases.granted(7n, 3, nowMs);
      const { signal } = leases.keep(7n);
      call.answer(oldAnswer);
      assert.equal(signal.aborted, false);
      pass(3_000);
      assert.equal(signal.aborted, true);
      leases.close();
    }
  });

  /** Lease 7 is kept for a minute, and a second later another client revokes it unseen. */
  function keepOld() {
    const old = leases.keep(7n);
    leases.keep(8n);
    const call = calls.at(-1)!;
    call.open();
    while (call.unanswered.length > 0) call.answer(60);
    pass(1_000);
    return { call, old };
  }

  it("takes a grant for the end of the lease that had its id, and vouches for the new one by its own TTL", () => {
    const { old } = keepOld();
    const stopped = leases.keep(7n);
    stopped.stop();
    pass(1);
    leases.granted(7n, 3, nowMs);
    assert.equal(old.signal.reason?.etcdCode, "leaseNotFound");
    assert.equal(stopped.signal.aborted, true);
    const { signal } = leases.keep(7n);
    pass(2_999);
    assert.equal(signal.aborted, false);
    pass(1);
    assert.equal(signal.aborted, true);
  });

  it("keeps on what was begun beside a grant, whatever is answered late about the lease before it", () => {
    for (const oldAnswer of [0, 60]) {
      const { call } = keepOld();
      const askedMs = nowMs;
      pass(1);
      const { signal } = leases.keep(7n);
      pass(1);
      leases.granted(7n, 3, askedMs);
      call.answer(oldAnswer);
      assert.deepEqual(call.unanswered, [7n]);
      pass(2_997);
      assert.equal(signal.aborted, false);
      pass(1);
      assert.equal(signal.aborted, true);
      leases.close();
    }
  });

  it("keeps on what was begun just before a grant, and renewed before the grant was answered", () => {
    const { signal } = leases.keep(7n);
    pass(1);
    const askedMs = nowMs;
    calls[0]!.open();
    pass(1);
    calls[0]!.answer(3);
    leases.granted(7n, 3, askedMs);
    assert.equal(signal.aborted, false);
  });

  it("lets no late answer revive a lease that was revoked", () => {
    const { call, old } = keepOld();
    leases.keep(7n).stop();
    old.stop();
    leases.revoked(7n);
    call.answer(60);
    assert.equal(old.signal.aborted, true);
  });

  /** Lease 8 is left before the server has answered, on a call that lease 7 keeps open. */
  function leaveBeforeAnswer() {
    leases.keep(7n);
    const call = calls[0]!;
    call.open();
    const left = leases.keep(8n);
    const { signal } = left;
    left.stop();
    return { call, signal };
  }

  it("tells who has left a lease, before anything was known of it, that others keep it", () => {
    const { call, signal } = leaveBeforeAnswer();
    leases.keep(8n);
    while (call.unanswered.length > 0) call.answer(60);
    pass(10_000);
    assert.equal(signal.aborted, false);
  });

  it("hears of a lease that is gone also where nobody keeps it any more", () => {
    const { call, signal } = leaveBeforeAnswer();
    call.answer(60);
    call.answer(0);
    assert.equal(signal.aborted, true);
  });
});
