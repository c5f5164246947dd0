import assert from "node:assert/strict";
import { once } from "node:events";
import { type ConnectOptions, type LeaseKeepAlive, MetaStoreError } from "../../../../src/client/index.ts";
import {
  decodeLeaseGrantRequest,
  decodeLeaseKeepAliveRequest,
  encodeHeaderOnlyResponse,
  encodeLeaseGrantResponse,
  encodeLeaseKeepAliveResponse,
} from "../../../../src/codec/index.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { until } from "../../../support/harness/polling.ts";
import { freePort } from "../../../support/harness/ports.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { type DuplexScript, openClients, startFakeServer } from "../fake-server.ts";
import { uncaughtBy } from "../uncaught.ts";

const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };

/**
 * Returns a handler that responds to the n-th renewal with the TTL from `ttlOf`, or not at all if that is
 * undefined.
 */
function renewing(ttlOf: (request: number, id: bigint) => number | undefined): DuplexScript {
  let requests = 0;
  return (call) => {
    call.on("error", () => undefined);
    call.on("end", () => call.end());
    call.on("data", (bytes: Buffer) => {
      const { id } = decodeLeaseKeepAliveRequest(bytes);
      requests += 1;
      const ttl = ttlOf(requests, id);
      if (ttl !== undefined) call.write(encodeLeaseKeepAliveResponse({ header, id, ttl }));
    });
  };
}

/** Returns a function that reports whether `signal` has fired. Reading `aborted` would itself check the clock. */
function watchAbort(signal: AbortSignal): () => boolean {
  let hasFired = false;
  signal.addEventListener("abort", () => (hasFired = true));
  return () => hasFired;
}

describe("The client's lease keep-alive", () => {
  const openWith = openClients();
  const open = (options: ConnectOptions) => openWith(options, clock);
  let clock: TestClock;
  beforeEach(() => {
    clock = new TestClock();
  });

  const serve = (script: DuplexScript) => startFakeServer({ duplex: { "Lease/LeaseKeepAlive": script } });

  /** Advances the clock by `durationMs`, and asserts that the signals fire in the last millisecond. */
  function assertAbortedAfter(durationMs: number, ...signals: AbortSignal[]): void {
    const haveFired = signals.map(watchAbort);
    clock.advance(durationMs - 1);
    assert.ok(!haveFired.some((hasFired) => hasFired()), "aborted too early");
    clock.advance(1);
    assert.ok(
      haveFired.every((hasFired) => hasFired()),
      "not aborted in time",
    );
  }

  it("renews every third of the TTL until it is stopped", async () => {
    const timesMs: number[] = [];
    const server = await serve(
      renewing(() => {
        timesMs.push(clock.nowMs());
        return 3;
      }),
    );
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    assert.deepEqual(await once(keepAlive, "renewed"), [3]);
    await clock.advanceInSteps(2_000);
    keepAlive.stop();
    await clock.advanceInSteps(2_000);
    assert.deepEqual(timesMs, [0, 1_000, 2_000]);
    assert.equal(keepAlive.signal.aborted, false);
  });

  it("aborts its signal when the server no longer has the lease", async () => {
    const server = await serve(renewing((request) => (request === 1 ? 1 : 0)));
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    clock.advance(334);
    await once(keepAlive.signal, "abort");
    assert.ok(keepAlive.signal.reason instanceof MetaStoreError);
    assert.equal(keepAlive.signal.reason.etcdCode, "leaseNotFound");
  });

  it("aborts its signal when the TTL passes without a response", async () => {
    const server = await serve(renewing((request) => (request === 1 ? 1 : undefined)));
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    assertAbortedAfter(1_000, keepAlive.signal);
  });

  it("continues on another endpoint when its connection breaks", async () => {
    const first = await serve(renewing(() => 2));
    const second = await serve(renewing(() => 3));
    const keepAlive = open({ endpoints: [first.endpoint, second.endpoint] }).leases.keepAlive(7n);
    assert.deepEqual(await once(keepAlive, "renewed"), [2]);
    first.kill();
    assert.deepEqual(await once(keepAlive, "renewed"), [3]);
    assert.equal(keepAlive.signal.aborted, false);
  });

  it("reports the lease as lost immediately if the server denies permission", async () => {
    const server = await startFakeServer({
      duplex: {
        "Lease/LeaseKeepAlive": (call) => {
          call.emit("error", { code: grpcCode.permissionDenied, details: "etcdserver: permission denied" });
        },
      },
    });
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    const [error] = await once(keepAlive, "lost");
    assert.equal((error as MetaStoreError).code, "PERMISSION_DENIED");
  });

  it('can be restarted from its "lost" event listener when the gRPC stream that it shares with another keep-alive fails', async () => {
    let calls = 0;
    const server = await startFakeServer({
      duplex: {
        "Lease/LeaseKeepAlive": (call) => {
          calls += 1;
          if (calls > 1) renewing(() => 60)(call);
          else call.emit("error", { code: grpcCode.unimplemented, details: "unknown service" });
        },
      },
    });
    const { leases } = open({ endpoints: server.endpoint });
    const again = [7n, 8n].map(async (id) => {
      const keepAlive = leases.keepAlive(id);
      // Restart inside the listener, before the other keep-alive has been notified.
      const next = await new Promise<LeaseKeepAlive>((resolve) => {
        keepAlive.once("lost", () => resolve(leases.keepAlive(id)));
      });
      assert.deepEqual(await once(next, "renewed"), [60]);
    });
    await Promise.all(again);
    assert.equal(calls, 2);
  });

  it("keepAliveOnce returns the TTL, or fails with leaseNotFound or the connection error", async () => {
    const server = await serve(renewing((_request, id) => (id === 7n ? 30 : 0)));
    const client = open({ endpoints: server.endpoint });
    assert.equal(await client.leases.keepAliveOnce(7n), 30);
    await assert.rejects(client.leases.keepAliveOnce(8n), { etcdCode: "leaseNotFound" });
    const absent = open({ endpoints: `127.0.0.1:${await freePort()}`, maxRetryRounds: 1 });
    await assert.rejects(absent.leases.keepAliveOnce(7n), { code: "UNAVAILABLE", outcome: "not-applied" });
    const dying = await startFakeServer({
      duplex: { "Lease/LeaseKeepAlive": (call) => call.on("data", () => dying.kill()) },
    });
    const { leases } = open({ endpoints: dying.endpoint, maxRetryRounds: 1 });
    await assert.rejects(leases.keepAliveOnce(7n), { code: "UNAVAILABLE", outcome: "unknown" });
  });

  it("counts the TTL from the lease grant if this client granted the lease and no renewal is confirmed", async () => {
    const server = await startFakeServer({
      unary: {
        "Lease/LeaseGrant": (request) => {
          const { ttl } = decodeLeaseGrantRequest(request);
          return encodeLeaseGrantResponse({ header, id: BigInt(ttl), ttl, error: "" });
        },
      },
      duplex: { "Lease/LeaseKeepAlive": renewing(() => undefined) },
    });
    const { leases } = open({ endpoints: server.endpoint });
    const short = leases.keepAlive((await leases.grant(1)).id);
    const long = leases.keepAlive((await leases.grant(60)).id);
    assertAbortedAfter(1_000, short.signal);
    clock.advance(6_500);
    assert.equal(long.signal.aborted, false);
  });

  it("does not subtract the time spent connecting before the LeaseGrant request from the lease's TTL", async () => {
    const server = await startFakeServer({
      unary: { "Lease/LeaseGrant": () => encodeLeaseGrantResponse({ header, id: 7n, ttl: 60, error: "" }) },
      duplex: { "Lease/LeaseKeepAlive": renewing(() => undefined) },
    });
    const { leases } = open({ endpoints: server.endpoint, timeoutMs: 600_000, connectTimeoutMs: 600_000 });
    const granted = leases.grant(60);
    clock.moveBy(61_000);
    assert.equal(leases.keepAlive((await granted).id).signal.aborted, false);
  });

  it("subtracts the duration of a slow grant request from the lease's remaining TTL", async () => {
    let renewals = 0;
    const server = await startFakeServer({
      unary: {
        "Lease/LeaseGrant": () => {
          clock.moveBy(40_000);
          return encodeLeaseGrantResponse({ header, id: 7n, ttl: 60, error: "" });
        },
      },
      duplex: { "Lease/LeaseKeepAlive": renewing(() => void renewals++) },
    });
    const { leases } = open({ endpoints: server.endpoint, timeoutMs: 600_000 });
    const { id } = await leases.grant(60);
    assert.equal(renewals, 0);
    const { signal } = leases.keepAlive(id);
    assert.equal(signal.aborted, false);
    clock.moveBy(20_000);
    assert.equal(signal.aborted, true);
  });

  it("considers the lease expired if started after the TTL has passed, until the server confirms a renewal", async () => {
    const server = await startFakeServer({
      unary: {
        "Lease/LeaseGrant": (request) =>
          encodeLeaseGrantResponse({ header, id: decodeLeaseGrantRequest(request).id, ttl: 1, error: "" }),
      },
      duplex: { "Lease/LeaseKeepAlive": renewing(() => 60) },
    });
    const { leases } = open({ endpoints: server.endpoint });
    for (const id of [1n, 2n]) await leases.grant(1, { id });
    clock.advance(1_000);
    assert.equal(leases.keepAlive(1n).signal.aborted, true);
    const renewedByOthers = leases.keepAlive(2n);
    await once(renewedByOthers, "renewed");
    assert.equal(renewedByOthers.signal.aborted, false);
  });

  it("reports its AbortSignal as aborted once the lease's TTL has passed, even if the event loop is blocked", async () => {
    const server = await serve(renewing(() => 1));
    const client = open({ endpoints: server.endpoint });
    const [asked, thrower] = [client.leases.keepAlive(7n), client.leases.keepAlive(8n)];
    const { signal } = asked;
    await once(thrower, "renewed");
    assert.equal(signal.aborted, false);
    thrower.signal.throwIfAborted();
    clock.moveBy(1_000);
    assert.equal(signal.aborted, true);
    assert.throws(() => thrower.signal.throwIfAborted(), MetaStoreError);
    await assert.rejects(client.kv.put("a", "1", { signal }), { outcome: "not-applied" });
  });

  it("measures the TTL from the time it sent the last renewal that the server confirmed", async () => {
    const respond = Promise.withResolvers<() => void>();
    const server = await serve((call) => {
      call.on("error", () => undefined);
      call.once("data", () =>
        respond.resolve(() => call.write(encodeLeaseKeepAliveResponse({ header, id: 7n, ttl: 2 }))),
      );
    });
    const { leases } = open({ endpoints: server.endpoint });
    const keepAlive = leases.keepAlive(7n);
    const respondNow = await respond.promise;
    clock.advance(900);
    const renewal = leases.keepAliveOnce(7n);
    clock.advance(100);
    respondNow();
    assert.equal(await renewal, 2);
    assertAbortedAfter(1_000, keepAlive.signal);
  });

  it("sends another renewal if one gets no response", async () => {
    const server = await serve(renewing((request) => (request === 2 ? undefined : 1)));
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    await clock.advanceInSteps(1_500);
    assert.equal(keepAlive.signal.aborted, false);
  });

  it("survives a server restart that completes before the lease expires", async () => {
    const scripts = { duplex: { "Lease/LeaseKeepAlive": renewing(() => 5) } };
    const server = await startFakeServer(scripts);
    const events: string[] = [];
    const client = open({ endpoints: server.endpoint, onEvent: ({ type }) => events.push(type) });
    const keepAlive = client.leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    server.kill();
    await once(keepAlive, "disconnected");
    // However often it has failed, the client tries again within 500 ms.
    while (clock.nowMs() < 4_000) {
      clock.advance(500);
      await once(keepAlive, "disconnected");
    }
    await startFakeServer(scripts, server.port);
    await until(() => events.at(-1) === "connected");
    clock.advance(500);
    await once(keepAlive, "renewed", { signal: keepAlive.signal });
  });

  it("renews through another member in time if its own member stops responding", async () => {
    const silent = await serve(renewing((request) => (request === 1 ? 2 : undefined)));
    const other = await serve(renewing(() => 3));
    const keepAlive = open({ endpoints: [silent.endpoint, other.endpoint] }).leases.keepAlive(7n);
    assert.deepEqual(await once(keepAlive, "renewed"), [2]);
    clock.advance(1_334);
    assert.deepEqual(await once(keepAlive, "renewed"), [3]);
  });

  it("keeps the lease if every member takes longer than a third of the TTL to respond", async () => {
    let lateMs = 0;
    const late: DuplexScript = (call) => {
      call.on("error", () => undefined);
      call.on("data", (bytes: Buffer) => {
        const { id } = decodeLeaseKeepAliveRequest(bytes);
        clock.after(lateMs, () => call.write(encodeLeaseKeepAliveResponse({ header, id, ttl: 2 })));
      });
    };
    const start = () => startFakeServer({ duplex: { "Lease/LeaseKeepAlive": late } });
    const endpoints = [(await start()).endpoint, (await start()).endpoint, (await start()).endpoint];
    const keepAlive = open({ endpoints }).leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    lateMs = 900;
    await clock.advanceInSteps(6_000);
    assert.equal(keepAlive.signal.aborted, false);
  });

  it("aborts its AbortSignal at once if the lease is revoked, but only when the TTL ends if renewal is merely stopped", async () => {
    const server = await startFakeServer({
      unary: { "Lease/LeaseRevoke": () => encodeHeaderOnlyResponse({ header }) },
      duplex: { "Lease/LeaseKeepAlive": renewing(() => 1) },
    });
    const client = open({ endpoints: server.endpoint });
    const keepAlives = [7n, 8n, 9n, 7n].map((id) => client.leases.keepAlive(id));
    const [revoked, stopped, closed, both] = keepAlives.map(({ signal }) => signal);
    await once(keepAlives[2]!, "renewed");
    keepAlives[3]!.stop();
    await client.leases.revoke(7n);
    assert.deepEqual([revoked!.aborted, both!.aborted], [true, true]);
    keepAlives[1]!.stop();
    client.destroy();
    assert.deepEqual([stopped!.aborted, closed!.aborted], [false, false]);
    assertAbortedAfter(1_000, stopped!, closed!);
  });

  it("does not abort its signal after stop() while another keep-alive renews the lease", async () => {
    const server = await serve(renewing(() => 1));
    const { leases } = open({ endpoints: server.endpoint });
    const [stopped, other] = [leases.keepAlive(7n), leases.keepAlive(7n)];
    const { signal } = stopped;
    await once(other, "renewed");
    stopped.stop();
    await clock.advanceInSteps(1_500);
    assert.equal(signal.aborted, false);
    other.stop();
    const hasFired = watchAbort(signal);
    clock.advance(1_000);
    assert.ok(hasFired());
  });

  it("aborts its AbortSignal when the lease is revoked, even if the signal is first accessed after stop()", async () => {
    const server = await startFakeServer({
      unary: { "Lease/LeaseRevoke": () => encodeHeaderOnlyResponse({ header }) },
      duplex: { "Lease/LeaseKeepAlive": renewing(() => 1) },
    });
    const { leases } = open({ endpoints: server.endpoint });
    const [first, second, other] = [1, 2, 3].map(() => leases.keepAlive(7n));
    await once(other!, "renewed");
    first!.stop();
    second!.stop();
    await clock.advanceInSteps(1_500);
    assert.equal(first!.signal.aborted, false);
    await leases.revoke(7n);
    assert.deepEqual([first!.signal.aborted, second!.signal.aborted], [true, true]);
  });

  it("keeps renewing its lease if an event listener on another lease's keep-alive throws", async () => {
    const server = await serve(renewing(() => 1));
    const { leases } = open({ endpoints: server.endpoint });
    const uncaught = await uncaughtBy(async () => {
      leases.keepAlive(7n).once("renewed", () => {
        throw new Error("a bug in a listener");
      });
      const other = leases.keepAlive(8n);
      await once(other, "renewed");
      clock.advance(334);
      await once(other, "renewed");
    });
    assert.deepEqual(uncaught.map(String), ["Error: a bug in a listener"]);
  });
});
