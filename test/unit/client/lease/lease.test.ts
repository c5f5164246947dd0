import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { type LeaseKeepAlive, MetaStoreError } from "../../../../src/client/index.ts";
import {
  decodeLeaseGrantRequest,
  decodeLeaseKeepAliveRequest,
  encodeHeaderOnlyResponse,
  encodeLeaseGrantResponse,
  encodeLeaseKeepAliveResponse,
} from "../../../../src/codec/index.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { freePort } from "../../../support/harness/ports.ts";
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

/** Moves performance.now() ahead until the end of the test. Timers are not affected. */
function skipTime(durationMs: number): void {
  const now = performance.now.bind(performance);
  performance.now = () => now() + durationMs;
}

describe("The client's lease keep-alive", () => {
  const open = openClients();
  afterEach(() => void Reflect.deleteProperty(performance, "now"));

  it("renews every third of the TTL until it is stopped", async () => {
    const times: number[] = [];
    const server = await startFakeServer({
      duplex: {
        "Lease/LeaseKeepAlive": renewing(() => {
          times.push(performance.now());
          return 1;
        }),
      },
    });
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    for (let renewal = 0; renewal < 3; renewal++) assert.deepEqual(await once(keepAlive, "renewed"), [1]);
    keepAlive.stop();
    const gaps = times.slice(1).map((time, index) => time - times[index]!);
    for (const gap of gaps) assert.ok(gap > 250 && gap < 700, `renewed after ${gap} ms`);
    assert.equal(keepAlive.signal.aborted, false);
  });

  it("aborts its signal when the server no longer has the lease", async () => {
    const server = await startFakeServer({
      duplex: { "Lease/LeaseKeepAlive": renewing((request) => (request === 1 ? 1 : 0)) },
    });
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    await once(keepAlive.signal, "abort");
    assert.ok(keepAlive.signal.reason instanceof MetaStoreError);
    assert.equal(keepAlive.signal.reason.etcdCode, "leaseNotFound");
  });

  it("aborts its signal when the TTL passes without a response", async () => {
    const server = await startFakeServer({
      duplex: { "Lease/LeaseKeepAlive": renewing((request) => (request === 1 ? 1 : undefined)) },
    });
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    const renewed = performance.now();
    await once(keepAlive.signal, "abort");
    const waited = performance.now() - renewed;
    assert.ok(waited > 800 && waited < 1_300, `lost after ${waited} ms`);
  });

  it("continues on another endpoint when its connection breaks", async () => {
    const first = await startFakeServer({ duplex: { "Lease/LeaseKeepAlive": renewing(() => 2) } });
    const second = await startFakeServer({ duplex: { "Lease/LeaseKeepAlive": renewing(() => 3) } });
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
    const server = await startFakeServer({
      duplex: { "Lease/LeaseKeepAlive": renewing((_request, id) => (id === 7n ? 30 : 0)) },
    });
    const client = open({ endpoints: server.endpoint });
    assert.equal(await client.leases.keepAliveOnce(7n), 30);
    await assert.rejects(client.leases.keepAliveOnce(8n), { etcdCode: "leaseNotFound" });
    const absent = open({ endpoints: `127.0.0.1:${await freePort()}`, retryRoundsMax: 1 });
    await assert.rejects(absent.leases.keepAliveOnce(7n), { code: "UNAVAILABLE", outcome: "not-applied" });
    const dying = await startFakeServer({
      duplex: { "Lease/LeaseKeepAlive": (call) => call.on("data", () => dying.kill()) },
    });
    const { leases } = open({ endpoints: dying.endpoint, retryRoundsMax: 1 });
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
    const startedMs = performance.now();
    const short = leases.keepAlive((await leases.grant(1)).id);
    const long = leases.keepAlive((await leases.grant(60)).id);
    await once(short.signal, "abort");
    const tookMs = performance.now() - startedMs;
    assert.ok(tookMs > 900 && tookMs < 1_200, `lost after ${tookMs} ms`);
    await sleep(6_500);
    assert.equal(long.signal.aborted, false);
  });

  it("does not subtract the time spent connecting before the LeaseGrant request from the lease's TTL", async () => {
    const server = await startFakeServer({
      unary: { "Lease/LeaseGrant": () => encodeLeaseGrantResponse({ header, id: 7n, ttl: 60, error: "" }) },
      duplex: { "Lease/LeaseKeepAlive": renewing(() => undefined) },
    });
    const { leases } = open({ endpoints: server.endpoint, timeoutMs: 600_000, connectTimeoutMs: 600_000 });
    const granted = leases.grant(60);
    skipTime(61_000);
    assert.equal(leases.keepAlive((await granted).id).signal.aborted, false);
  });

  it("subtracts the duration of a slow grant request from the lease's remaining TTL", async () => {
    let renewals = 0;
    const server = await startFakeServer({
      unary: {
        "Lease/LeaseGrant": () => {
          skipTime(40_000);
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
    skipTime(20_000);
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
    await sleep(1_050);
    assert.equal(leases.keepAlive(1n).signal.aborted, true);
    const renewedByOthers = leases.keepAlive(2n);
    await once(renewedByOthers, "renewed");
    assert.equal(renewedByOthers.signal.aborted, false);
  });

  it("reports its AbortSignal as aborted once the lease's TTL has passed, even if the event loop is blocked", async () => {
    const server = await startFakeServer({ duplex: { "Lease/LeaseKeepAlive": renewing(() => 1) } });
    const client = open({ endpoints: server.endpoint });
    const [asked, thrower] = [client.leases.keepAlive(7n), client.leases.keepAlive(8n)];
    const { signal } = asked;
    await once(thrower, "renewed");
    assert.equal(signal.aborted, false);
    thrower.signal.throwIfAborted();
    for (const endMs = performance.now() + 1_100; performance.now() < endMs; );
    assert.equal(signal.aborted, true);
    assert.throws(() => thrower.signal.throwIfAborted(), MetaStoreError);
    await assert.rejects(client.kv.put("a", "1", { signal }), { outcome: "not-applied" });
  });

  it("measures the TTL from the time it sent the last renewal that the server confirmed", async () => {
    let asked = 0;
    const server = await startFakeServer({
      duplex: {
        "Lease/LeaseKeepAlive": (call) => {
          call.on("error", () => undefined);
          call.on("data", (bytes: Buffer) => {
            const { id } = decodeLeaseKeepAliveRequest(bytes);
            asked += 1;
            if (asked > 1) return;
            setTimeout(() => call.write(encodeLeaseKeepAliveResponse({ header, id, ttl: 2 })), 1_000);
          });
        },
      },
    });
    const { leases } = open({ endpoints: server.endpoint });
    const keepAlive = leases.keepAlive(7n);
    const startedMs = performance.now();
    await sleep(900);
    const once7 = leases.keepAliveOnce(7n);
    await once(keepAlive.signal, "abort");
    const tookMs = performance.now() - startedMs;
    assert.ok(tookMs > 1_900 && tookMs < 2_300, `lost after ${tookMs} ms`);
    assert.equal(await once7, 2);
  });

  it("sends another renewal if one gets no response", async () => {
    const server = await startFakeServer({
      duplex: { "Lease/LeaseKeepAlive": renewing((request) => (request === 2 ? undefined : 1)) },
    });
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    await sleep(1_500);
    assert.equal(keepAlive.signal.aborted, false);
  });

  it("survives a server restart that completes before the lease expires", async function () {
    this.timeout(15_000);
    const scripts = { duplex: { "Lease/LeaseKeepAlive": renewing(() => 5) } };
    const server = await startFakeServer(scripts);
    const keepAlive = open({ endpoints: server.endpoint }).leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    const { random } = Math;
    // Force the longest possible delay between attempts.
    Math.random = () => 0.999;
    try {
      server.kill();
      await sleep(3_300);
      await startFakeServer(scripts, server.port);
      await once(keepAlive, "renewed", { signal: keepAlive.signal });
    } finally {
      Math.random = random;
    }
  });

  it("renews through another member in time if its own member stops responding", async () => {
    const silent = await startFakeServer({
      duplex: { "Lease/LeaseKeepAlive": renewing((request) => (request === 1 ? 2 : undefined)) },
    });
    const other = await startFakeServer({ duplex: { "Lease/LeaseKeepAlive": renewing(() => 3) } });
    const keepAlive = open({ endpoints: [silent.endpoint, other.endpoint] }).leases.keepAlive(7n);
    assert.deepEqual(await once(keepAlive, "renewed"), [2]);
    assert.deepEqual(await once(keepAlive, "renewed"), [3]);
  });

  it("keeps the lease if every member takes longer than a third of the TTL to respond", async () => {
    let lateMs = 0;
    const late: DuplexScript = (call) => {
      call.on("error", () => undefined);
      call.on("data", (bytes: Buffer) => {
        const { id } = decodeLeaseKeepAliveRequest(bytes);
        setTimeout(() => call.write(encodeLeaseKeepAliveResponse({ header, id, ttl: 2 })), lateMs);
      });
    };
    const start = () => startFakeServer({ duplex: { "Lease/LeaseKeepAlive": late } });
    const endpoints = [(await start()).endpoint, (await start()).endpoint, (await start()).endpoint];
    const keepAlive = open({ endpoints }).leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    lateMs = 900;
    await sleep(6_000);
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
    await Promise.all([once(stopped!, "abort"), once(closed!, "abort")]);
  });

  it("does not abort its signal after stop() while another keep-alive renews the lease", async () => {
    const server = await startFakeServer({ duplex: { "Lease/LeaseKeepAlive": renewing(() => 1) } });
    const { leases } = open({ endpoints: server.endpoint });
    const [stopped, other] = [leases.keepAlive(7n), leases.keepAlive(7n)];
    const { signal } = stopped;
    await once(other, "renewed");
    stopped.stop();
    await sleep(1_500);
    assert.equal(signal.aborted, false);
    other.stop();
    await once(signal, "abort");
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
    await sleep(1_500);
    assert.equal(first!.signal.aborted, false);
    await leases.revoke(7n);
    assert.deepEqual([first!.signal.aborted, second!.signal.aborted], [true, true]);
  });

  it("keeps renewing its lease if an event listener on another lease's keep-alive throws", async () => {
    const server = await startFakeServer({ duplex: { "Lease/LeaseKeepAlive": renewing(() => 1) } });
    const { leases } = open({ endpoints: server.endpoint });
    const uncaught = await uncaughtBy(async () => {
      leases.keepAlive(7n).once("renewed", () => {
        throw new Error("a bug in a listener");
      });
      const other = leases.keepAlive(8n);
      await once(other, "renewed");
      await once(other, "renewed");
    });
    assert.deepEqual(uncaught.map(String), ["Error: a bug in a listener"]);
  });
});
