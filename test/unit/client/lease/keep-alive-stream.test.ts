import assert from "node:assert/strict";
import { MetaStoreError } from "../../../../src/client/errors.ts";
import { KeepAliveStream } from "../../../../src/client/lease/keep-alive-stream.ts";
import { LeaseClient } from "../../../../src/client/lease/lease.ts";
import { resolveOptions } from "../../../../src/client/options.ts";
import type { EndpointPool } from "../../../../src/client/transport/endpoint-pool.ts";
import type { ResumingStream, StreamHandlers } from "../../../../src/client/transport/resuming-stream.ts";
import type { UnaryCaller } from "../../../../src/client/transport/unary-caller.ts";
import { decodeLeaseKeepAliveRequest, encodeLeaseKeepAliveResponse } from "../../../../src/codec/index.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";

/** A fake keep-alive stream whose server responds in order, under the control of the test. */
class FakeCall {
  isOpen = false;
  readonly isMovable = false;
  readonly endpoint = "127.0.0.1:2379";
  readonly pending: bigint[] = [];
  readonly handlers: StreamHandlers;

  constructor(handlers: StreamHandlers) {
    this.handlers = handlers;
  }

  open(): void {
    this.isOpen = true;
    this.handlers.onOpen();
  }

  send(message: Buffer): void {
    this.pending.push(decodeLeaseKeepAliveRequest(message).id);
  }

  cancelAbandoned(): void {}

  close(): void {}

  /** Ends the call with a permission error, as a server does if the user may not renew one of the leases. */
  reject(): void {
    const fields = { grpc: grpcCode.permissionDenied, message: "etcdserver: permission denied" };
    this.handlers.onHalt(new MetaStoreError({ ...fields, endpoint: this.endpoint }));
  }

  /** Responds to the oldest pending request. */
  respond(ttl: number): void {
    const id = this.pending.shift();
    assert.ok(id !== undefined, "no renewal is pending");
    const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };
    this.handlers.onMessage(encodeLeaseKeepAliveResponse({ header, id, ttl }));
  }
}

describe("KeepAliveStream (the client's lease renewals)", () => {
  let clock: SimClock;
  let calls: FakeCall[];
  let leases: KeepAliveStream;

  beforeEach(() => {
    clock = new SimClock();
    calls = [];
    leases = new KeepAliveStream(clock, (handlers) => {
      const call = new FakeCall(handlers);
      calls.push(call);
      return call as unknown as ResumingStream;
    });
  });

  afterEach(() => leases.close());

  it("keeps renewing a lease if its keep-alive is stopped and restarted while a renewal awaits its response", () => {
    leases.granted(8n, 6, clock.nowMs());
    leases.keep(7n);
    const [call] = calls;
    call!.open();
    leases.keep(8n).stop();
    call!.respond(60);
    call!.respond(6);
    const renewed: number[] = [];
    const keepAlive = leases.keep(8n).on("renewed", () => renewed.push(clock.nowMs()));
    const startedMs = clock.nowMs();
    call!.respond(6);
    clock.advance(2_000);
    call!.respond(6);
    assert.deepEqual(renewed, [startedMs, startedMs + 2_000]);
    clock.advance(5_999);
    assert.equal(keepAlive.signal.aborted, false);
  });

  it("counts the TTL from when a renewal was sent, however late its response arrives", () => {
    const { signal } = leases.keep(7n);
    const [call] = calls;
    call!.open();
    call!.respond(6);
    // One renewal is sent after a third of the TTL, and another after two thirds.
    clock.advance(4_000);
    const lastSentMs = clock.nowMs();
    clock.advance(200);
    call!.respond(6);
    clock.advance(2_000);
    call!.respond(6);
    assert.deepEqual(call!.pending, [7n]);
    clock.advance(lastSentMs + 5_999 - clock.nowMs());
    assert.equal(signal.aborted, false);
    clock.advance(1);
    assert.equal(signal.aborted, true);
  });

  it("keeps a lease alive if every response takes longer than a third of the TTL", () => {
    const { signal } = leases.keep(7n);
    const [call] = calls;
    call!.open();
    const responsesMs: number[] = [];
    for (const endMs = clock.nowMs() + 25_000; clock.nowMs() < endMs; clock.advance(1)) {
      while (responsesMs.length < call!.pending.length) responsesMs.push(clock.nowMs() + 1_800);
      for (; responsesMs[0]! <= clock.nowMs(); responsesMs.shift()) call!.respond(5);
      assert.equal(signal.aborted, false, `lost at ${clock.nowMs()}`);
    }
  });

  it("reports only the lease that the user may not renew as lost, and keeps renewing the others", () => {
    const lost: bigint[] = [];
    for (let id = 1n; id <= 50n; id++) leases.keep(id).on("lost", () => lost.push(id));
    // Each rejection opens a new call. The server renews concurrently, so responses that were ready are lost
    // with the call.
    for (const call of calls) {
      call.open();
      while (call.pending.length > 0 && !call.pending.includes(33n)) call.respond(60);
      if (call.pending.length > 0) call.reject();
    }
    assert.deepEqual(lost, [33n]);
    assert.ok(calls.length < 20, `${calls.length} calls`);
    for (const [call] = calls.slice(-1); clock.nowMs() < 60_000; clock.advance(1_000)) {
      while (call!.pending.length > 0) call!.respond(60);
    }
    assert.deepEqual(lost, [33n]);
  });

  it("reports all leases as lost and stops retrying if the reopened stream is rejected before any renewal was sent on it", () => {
    const lost: bigint[] = [];
    for (const id of [7n, 8n]) leases.keep(id).on("lost", () => lost.push(id));
    calls[0]!.open();
    calls[0]!.reject();
    // This rejection cannot be about a lease. It could be a missing token, or a proxy that rejects every
    // client.
    calls[1]!.reject();
    assert.deepEqual(lost, [7n, 8n]);
    assert.equal(calls.length, 2);
  });

  it("keepAliveOnce waits for its full timeout, and reports an unknown outcome if no response arrives", async () => {
    const pool = { size: 1, current: () => ({ endpoint: { name: "" } }) } as unknown as EndpointPool;
    const client = new LeaseClient({} as UnaryCaller, leases, pool, resolveOptions({}, clock));
    const renewal = client.keepAliveOnce(7n, { timeoutMs: 20_000 });
    const [call] = calls;
    call!.open();
    clock.advance(19_000);
    call!.respond(600);
    assert.equal(await renewal, 600);
    const late = client.keepAliveOnce(8n, { timeoutMs: 100 });
    calls[1]!.open();
    const expected = {
      code: "DEADLINE_EXCEEDED",
      outcome: "unknown",
      message: "the lease was not renewed in time",
    };
    const rejected = assert.rejects(late, expected);
    clock.advance(100);
    await rejected;
  });

  it("keepAliveOnce waits for its full timeout even if the lease is about to expire", async () => {
    const pool = { size: 1, current: () => ({ endpoint: { name: "" } }) } as unknown as EndpointPool;
    const client = new LeaseClient({} as UnaryCaller, leases, pool, resolveOptions({}, clock));
    leases.granted(7n, 3, clock.nowMs());
    clock.advance(2_900);
    const renewal = client.keepAliveOnce(7n);
    renewal.catch(() => undefined);
    const [call] = calls;
    call!.open();
    clock.advance(400);
    call!.respond(3);
    assert.equal(await renewal, 3);
  });

  it("ignores a late response for a revoked lease after its id has been granted again", () => {
    for (const oldTtl of [0, 60]) {
      leases.keep(8n);
      leases.keep(7n);
      const call = calls.at(-1)!;
      call.open();
      call.respond(60);
      leases.revoked(7n);
      leases.granted(7n, 3, clock.nowMs());
      const { signal } = leases.keep(7n);
      call.respond(oldTtl);
      assert.equal(signal.aborted, false);
      clock.advance(3_000);
      assert.equal(signal.aborted, true);
      leases.close();
    }
  });

  /**
   * Keeps lease 7 alive with a TTL of a minute and advances the clock by a second. The tests assume that
   * another client then revokes it.
   */
  function keepOld() {
    const old = leases.keep(7n);
    leases.keep(8n);
    const call = calls.at(-1)!;
    call.open();
    while (call.pending.length > 0) call.respond(60);
    clock.advance(1_000);
    return { call, old };
  }

  it("reports a lease as lost when its id is granted again, and uses the new TTL for the new lease", () => {
    const { old } = keepOld();
    const stopped = leases.keep(7n);
    stopped.stop();
    clock.advance(1);
    leases.granted(7n, 3, clock.nowMs());
    assert.equal(old.signal.reason?.etcdCode, "leaseNotFound");
    assert.equal(stopped.signal.aborted, true);
    const { signal } = leases.keep(7n);
    clock.advance(2_999);
    assert.equal(signal.aborted, false);
    clock.advance(1);
    assert.equal(signal.aborted, true);
  });

  it("ignores a late renewal response for an old lease after a new lease has been granted with the same id", () => {
    for (const oldTtl of [0, 60]) {
      const { call } = keepOld();
      const sentMs = clock.nowMs();
      clock.advance(1);
      const { signal } = leases.keep(7n);
      clock.advance(1);
      leases.granted(7n, 3, sentMs);
      call.respond(oldTtl);
      assert.deepEqual(call.pending, [7n]);
      clock.advance(2_997);
      assert.equal(signal.aborted, false);
      clock.advance(1);
      assert.equal(signal.aborted, true);
      leases.close();
    }
  });

  it("does not report a lease as lost if the first renewal response arrives before the LeaseGrant response", () => {
    const { signal } = leases.keep(7n);
    clock.advance(1);
    const sentMs = clock.nowMs();
    calls[0]!.open();
    clock.advance(1);
    calls[0]!.respond(3);
    leases.granted(7n, 3, sentMs);
    assert.equal(signal.aborted, false);
  });

  it("does not let a late response revive a revoked lease", () => {
    const { call, old } = keepOld();
    leases.keep(7n).stop();
    old.stop();
    leases.revoked(7n);
    call.respond(60);
    assert.equal(old.signal.aborted, true);
  });

  /** Stops the keep-alive of lease 8 before the server has responded. Lease 7 keeps the call open. */
  function stopBeforeResponse() {
    leases.keep(7n);
    const call = calls[0]!;
    call.open();
    const left = leases.keep(8n);
    const { signal } = left;
    left.stop();
    return { call, signal };
  }

  it("does not signal lease loss to a stopped keep-alive if another keep-alive has taken over renewing the lease", () => {
    const { call, signal } = stopBeforeResponse();
    leases.keep(8n);
    while (call.pending.length > 0) call.respond(60);
    clock.advance(10_000);
    assert.equal(signal.aborted, false);
  });

  it("aborts the AbortSignal of a stopped keep-alive when a late response reports that the lease is gone", () => {
    const { call, signal } = stopBeforeResponse();
    call.respond(60);
    call.respond(0);
    assert.equal(signal.aborted, true);
  });
});
