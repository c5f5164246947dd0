/** Tests of `client.lock()`: its queue, its signal, giving up, and fenced writes. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mock } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  compare,
  LeaseLostError,
  type Lock,
  LockLostError,
  LockTimeoutError,
  type MetaStoreClient,
  type MetaStoreError,
  op,
  prefix,
  text,
} from "../../../src/client/index.ts";
import { Connection } from "../../../src/client/transport/connection.ts";
import { startFakeNetwork, stopFakeNetworks } from "../../support/harness/fake-network.ts";
import { findProgram } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import {
  blockUntil,
  delayNextTxn,
  HurriedClock,
  interceptNextTxn,
  unknownOutcome,
  untilAborted,
} from "./faults.ts";
import { forEachServer, user } from "./servers.ts";

/** A TTL that no test outlasts, so that a key which disappears was removed and has not expired. */
const ttl = 600;

async function queueOf(client: MetaStoreClient) {
  return (await client.kv.range(prefix("job/"), { sort: { by: "create", order: "ascend" } })).kvs;
}

function untilQueued(client: MetaStoreClient, length: number): Promise<unknown> {
  return until(async () => (await queueOf(client)).length === length, `the queue has ${length} keys`, 60_000);
}

forEachServer("The client's distributed locks", (server) => {
  it("a released lock aborts its holder's AbortSignal and passes to the waiters in order, with increasing fencing tokens", async () => {
    const client = server.connect();
    let holder = await client.lock("job", { ttl });
    const [first] = await queueOf(client);
    assert.deepEqual([holder.key, holder.token], [`job/${first!.lease.toString(16)}`, first!.createRevision]);
    const waiters = [];
    for (const length of [2, 3]) {
      waiters.push(server.connect().lock("job", { ttl }));
      await untilQueued(client, length);
    }
    for (const waiter of waiters) {
      const release = holder.release();
      assert.ok(holder.signal.reason instanceof LockLostError);
      const [next] = await Promise.all([waiter, release, holder.release()]);
      assert.ok(next.token > holder.token && !next.signal.aborted);
      assert.equal(holder.remainingMs, 0);
      holder = next;
    }
    await holder[Symbol.asyncDispose]();
    assert.deepEqual(await queueOf(client), []);
    assert.equal(await client.leases.timeToLive(first!.lease), undefined);
  });

  for (const isShared of [false, true]) {
    it(`a lock is mutually exclusive between concurrent calls of one client ${isShared ? "with one lease" : "with their own leases"}`, async () => {
      const client = server.connect();
      const options = isShared ? { lease: await client.lease({ ttl }) } : { ttl };
      const increment = async (): Promise<void> => {
        const lock = await client.lock("job", options);
        await lock.put("count", String(Number((await client.get("count"))?.string() ?? 0) + 1));
        await lock.release();
      };
      await Promise.all(Array.from({ length: 8 }, increment));
      assert.equal((await client.get("count"))?.string(), "8");
      assert.deepEqual(await queueOf(client), []);
    });
  }

  it("lock() does not treat an existing key under the lock's prefix as its own just because the key has the same lease", async () => {
    const client = server.connect();
    const lease = await client.lease({ ttl });
    await client.put(`job/${lease.id.toString(16)}`, "", { lease });
    await assert.rejects(client.lock("job", { lease, waitMs: 0 }), LockTimeoutError);
    assert.equal((await queueOf(client)).length, 1);
  });

  it("acquiring a free lock with an existing lease takes a single Txn request", async () => {
    const client = server.connect();
    const lease = await client.lease({ ttl });
    const { unary } = Connection.prototype;
    const paths: string[] = [];
    Connection.prototype.unary = function (...args) {
      paths.push(args[0]);
      return unary.apply(this, args);
    };
    try {
      for (const round of [1, 2]) {
        const lock = await client.lock("job", { lease });
        assert.deepEqual(paths.splice(0), ["/etcdserverpb.KV/Txn"], `round ${round}`);
        assert.ok(lock.key.startsWith(`job/${lease.id.toString(16)}-`), lock.key);
        await lock.release();
        assert.deepEqual(paths.splice(0), ["/etcdserverpb.KV/Txn"]);
      }
    } finally {
      Connection.prototype.unary = unary;
    }
  });

  it("lock() waits in the same queue as etcdctl lock", async function () {
    skipIf(this, findProgram("etcdctl") === undefined && "etcdctl is not on the PATH");
    const client = server.connect();
    const first = await client.lock("job", { ttl });
    const flags = ["--endpoints", server.process.endpoint, "--user", `${user.name}:${user.password}`];
    const etcdctl = spawn("etcdctl", [...flags, "lock", `${server.namespace}job`]);
    try {
      const acquired = once(etcdctl.stdout, "data");
      await untilQueued(client, 2);
      await first.release();
      await acquired;
      await assert.rejects(client.lock("job", { waitMs: 0 }), LockTimeoutError);
      etcdctl.kill("SIGINT");
      await client.lock("job");
    } finally {
      etcdctl.kill("SIGKILL");
    }
  });

  it("a waiter for a lock leaves no key behind if it times out, is aborted or its client is closed", async () => {
    const client = server.connect();
    await client.lock("job", { ttl, waitMs: 0 });
    for (const options of [{ ttl }, { lease: await client.lease({ ttl }) }]) {
      for (const waitMs of [0, 30]) {
        const expected = { name: "LockTimeoutError", operation: "lock", key: `${server.namespace}job` };
        await assert.rejects(client.lock("job", { ...options, waitMs }), expected);
        await untilQueued(client, 1);
      }
      const [controller, other] = [new AbortController(), server.connect()];
      const rejections = [
        assert.rejects(client.lock("job", { ...options, signal: controller.signal }), {
          code: "CANCELLED",
          cause: "why",
        }),
        assert.rejects(other.lock("job", options), { code: "CANCELLED" }),
      ];
      await untilQueued(client, 3);
      controller.abort("why");
      await Promise.all([other.close(), ...rejections]);
      await untilQueued(client, 1);
    }
  });

  it("a lock is acquired even if the response to the first request for it is lost", async () => {
    const client = server.connect();
    interceptNextTxn((send) => send().then(() => Promise.reject(unknownOutcome())));
    const lock = await client.lock("job", { ttl });
    assert.deepEqual(
      (await queueOf(client)).map((kv) => kv.createRevision),
      [lock.token],
    );
  });

  it("lock() deletes its key if a delayed request creates the key after the caller has stopped waiting", async () => {
    const client = server.connect();
    const lease = await client.lease({ ttl });
    const sendLate = delayNextTxn();
    await assert.rejects(client.lock("job", { lease, waitMs: 0 }));
    const next = await client.lock("job", { lease });
    await sendLate();
    await untilQueued(client, 1);
    await next.put("still", "held");
  });

  it("a lock is not released by a delayed release request from an earlier holder with the same lease", async () => {
    const client = server.connect();
    const lease = await client.lease({ ttl });
    const first = await client.lock("job", { lease });
    const sendLate = delayNextTxn();
    await first.release();
    const second = await client.lock("job", { lease });
    await sendLate();
    await second.put("still", "held");
  });

  it("a waiter for a lock joins the queue again if its key is deleted, unless the lease that the caller supplied is lost", async () => {
    const client = server.connect();
    const [holder, lease] = [await client.lock("job", { ttl }), await client.lease({ ttl })];
    const waiter = client.lock("job", { ttl });
    await untilQueued(client, 2);
    const rejection = assert.rejects(client.lock("job", { lease }), LeaseLostError);
    await untilQueued(client, 3);
    const [, deleted] = await queueOf(client);
    await server.connect().leases.revoke(lease.id);
    await client.delete(deleted!.key);
    await Promise.all([rejection, holder.release()]);
    const lock = await waiter;
    assert.ok(lock.token > deleted!.createRevision);
    await lock.put("now", "held");
  });

  it("waiting for a lock and holding it both survive a compaction just before the lock's watch starts", async () => {
    const [client, root] = [server.connect(), server.connectAsRoot()];
    const thenCompact =
      (change: () => Promise<unknown>) =>
      async <T>(send: () => Promise<T>): Promise<T> => {
        const response = await send();
        await change();
        await client.put("other", "1");
        await root.kv.compact((await client.put("other", "2")).revision);
        return response;
      };
    const holder = await client.lock("job", { ttl });
    interceptNextTxn(async (join) => {
      const response = await join();
      interceptNextTxn(thenCompact(() => holder.release()));
      return response;
    });
    const lock = await client.lock("job", { ttl });
    await lock.release();
    interceptNextTxn(thenCompact(async () => undefined));
    const watched = await client.lock("job", { ttl });
    await watched.put("still", "held");
    await client.delete(watched.key);
    await untilAborted(watched.signal);
  });

  it("a lock's holder keeps the lock, and its waiter keeps waiting, while the server restarts", async () => {
    const client = server.connect();
    const holder = await client.lock("job", { ttl });
    const waiter = server.connect().lock("job", { ttl });
    await untilQueued(client, 2);
    await server.process.kill();
    server.process.spawn();
    await server.process.ready(60_000);
    await client.ready();
    assert.equal(holder.signal.aborted, false);
    await holder.release();
    await (await waiter).put("now", "held");
  });

  it("a lock aborts its AbortSignal if another client deletes its key or revokes its lease", async () => {
    const [client, other] = [server.connect(), server.connect()];
    for (const isRevoked of [false, true]) {
      const lock = await client.lock("job", { ttl });
      if (isRevoked) await other.leases.revoke((await queueOf(other))[0]!.lease);
      else await other.delete(lock.key);
      await untilAborted(lock.signal);
      assert.ok(lock.signal.reason instanceof LockLostError);
      assert.equal(lock.remainingMs, 0);
      await lock.release();
    }
  });

  it("a lock aborts its AbortSignal marginMs before its lease can expire, even while the event loop is blocked", async () => {
    const client = server.connect();
    const lock = await client.lock("job", { ttl: 2, marginMs: 1_000 });
    // Reading the remaining time first makes the test independent of how late this process runs.
    blockUntil(() => {
      const { remainingMs } = lock;
      const { aborted } = lock.signal;
      assert.ok(aborted || remainingMs > 1_000, `not aborted with ${remainingMs} ms left`);
      return aborted;
    });
    assert.ok(lock.remainingMs <= 1_000);
    await assert.rejects(lock.put("report", "late"), LockLostError);
    await lock.release();
    assert.deepEqual(await queueOf(client), []);
  });

  it("a lock holder that is cut off from the server has its AbortSignal aborted before the next waiter acquires the lock", async () => {
    const network = await startFakeNetwork(server.process.clientPort);
    try {
      const holder = await server.connect({ endpoints: network.endpoint }).lock("job", { ttl: 2 });
      let hasListenerRun = false;
      void untilAborted(holder.signal).then(() => {
        hasListenerRun = true;
      });
      network.dropAll();
      await server.connect().lock("job");
      assert.ok(hasListenerRun);
    } finally {
      stopFakeNetworks();
    }
  });

  it("writes that are conditional on holding a lock are applied, and return their results, while the lock is held", async () => {
    const client = server.connect();
    const lock = await client.lock("job", { ttl });
    const { revision } = await lock.put("a", "1");
    assert.equal((await client.get("a"))?.revision, revision);
    const result = await lock.txn({
      if: [compare.version("a").equals(0)],
      else: [op.get("a"), op.put("b", "2")],
    });
    assert.deepEqual([result.succeeded, result.header.revision], [false, revision + 1]);
    assert.equal(result.responses[0]?.type === "get" && result.responses[0].kvs[0]?.keyString(), "a");
    assert.equal((await lock.delete("b")).deleted, 1);
  });

  it("the server rejects a write that is conditional on holding a lock if the lock is lost while the write is in flight", async () => {
    const client = server.connect();
    await client.put("a", "kept");
    const writes: Record<string, (lock: Lock) => Promise<unknown>> = {
      put: (lock) => lock.put("a", "new", { ttl }),
      create: (lock) => lock.create("b", "new"),
      delete: (lock) => lock.delete("a"),
      txn: (lock) => lock.txn({ then: [op.put("a", "then")], else: [op.put("a", "else")] }),
      atomic: (lock) => lock.atomic((tx) => tx.put("a", "new")),
      view: (lock) => lock.view(client.view("", text)).put("a", "new"),
    };
    for (const [kind, write] of Object.entries(writes)) {
      const lock = await client.lock("job", { ttl });
      interceptNextTxn((send) => client.kv.delete(lock.key).then(send));
      const expected = { name: "LockLostError", operation: `lock.${kind}`, outcome: "not-applied" };
      await assert.rejects(write(lock), expected);
      assert.deepEqual([(await client.get("a"))?.string(), await client.get("b")], ["kept", undefined]);
    }
  });

  it("a view of a lock writes under the view's prefix while the lock is held, and afterwards only reads", async () => {
    const client = server.connect();
    const states = client.view("app/states/", text);
    const lock = await client.namespace("app/").lock("job", { ttl });
    const fenced = lock.view(states);
    await Promise.all([fenced.create("a", "1"), fenced.put("b", "2")]);
    await assert.rejects(fenced.create("a", "2"), {
      name: "ExistsError",
      key: `${server.namespace}app/states/a`,
    });
    await fenced.update("a", (value) => `${value}0`);
    assert.equal((await fenced.delete("b")).deleted, 1);
    assert.throws(() => lock.view(client.view("other/", text)), /outside the lock's namespace/);
    await lock.release();
    for (const write of [
      () => fenced.put("a", "late"),
      () => fenced.create("b", "late"),
      () => fenced.update("a", () => "late"),
      () => fenced.delete("a"),
    ])
      await assert.rejects(write, { name: "LockLostError" });
    assert.deepEqual([(await fenced.get("a"))?.value, await states.get("b")], ["10", undefined]);
  });

  it("rejects a fenced view where its fence would be dropped", async () => {
    const client = server.connect();
    const [first, second] = [await client.lock("first", { ttl }), await client.lock("second", { ttl })];
    const fenced = first.view(client.view("states/", text));
    const expected = /TypeError: .*pass the plain view, and use lock\.atomic\(\)/;
    assert.throws(() => second.view(fenced), expected);
    await assert.rejects(
      client.atomic((tx) => tx.view(fenced).put("a", "")),
      expected,
    );
  });

  it("rejects a write into the lock's own queue", async () => {
    const client = server.connect();
    const lock = await client.lock("job", { ttl });
    for (const method of ["put", "create"] as const)
      await assert.rejects(lock[method]("job/state", ""), /TypeError: .*under "job\/" are the queue/);
    assert.throws(() => lock.view(client.view("job/", text)), /TypeError: .*under "job\/" are the queue/);
    for (const key of ["job", "job-state"]) await lock.put(key, "");
  });

  it("warns about a ttl that looks like milliseconds, and about a wait for a lock inside its own callback", async () => {
    const client = server.connect();
    const warnings: string[] = [];
    const emitWarning = mock.method(process, "emitWarning", (warning: string) => warnings.push(warning));
    try {
      await client.withLock("job", () => client.withLock("other", () => undefined, { ttl }), { ttl: 30_000 });
      const nested = () => client.lock("job", { ttl, signal: AbortSignal.abort() }).catch(() => undefined);
      await client.withLock("job", nested, { ttl });
    } finally {
      emitWarning.mock.restore();
    }
    assert.equal(warnings.length, 2);
    assert.match(
      warnings.join("\n"),
      /ttl is in seconds, so 30000 means 8.3 hours.*\n.*already holds the lock/,
    );
  });

  it("fenced writes take the options of ordinary writes, and give the same results and errors", async () => {
    const client = server.connect();
    for (const writer of [client, await client.lock("job", { ttl })]) {
      const created = await writer.create("a", "1", { ttl });
      const kv = (await client.get("a"))!;
      assert.deepEqual(created, { revision: kv.revision });
      assert.equal((await client.leases.timeToLive(kv.lease))?.grantedTtl, ttl);
      await assert.rejects(writer.create("a", "2"), { name: "ExistsError", ...created });
      await assert.rejects(writer.put("a", "2", { ifRevision: 1 }), { name: "ConflictError", ...created });
      await assert.rejects(writer.delete("a", { ifRevision: 1 }), { name: "ConflictError", ...created });
      await assert.rejects(writer.put("a", "2", { previous: true } as never), /unknown option "previous"/);
      const { revision } = await writer.put("a", "2", { ifRevision: created.revision, note: "why" });
      const [stamp] = await client.stamps([{ key: "a", revision }]);
      assert.equal(stamp?.note, server.kind === "etcd" ? undefined : "why");
      assert.deepEqual(await writer.delete("a", { ifRevision: revision }), {
        deleted: 1,
        revision: revision + 1,
      });
    }
  });

  for (const isShared of [false, true]) {
    const leaseText = isShared ? "a shared lease" : "its own lease";
    const optionsFor = async (client: MetaStoreClient) =>
      isShared ? { lease: await client.lease({ ttl }) } : { ttl };

    it(`closing the client aborts the AbortSignal of a lock with ${leaseText}, and keeps the lock until it is released`, async () => {
      const [client, other] = [server.connect(), server.connect()];
      const lock = await client.lock("job", await optionsFor(client));
      const closed = client.close();
      assert.ok(lock.signal.reason instanceof LockLostError);
      await assert.rejects(client.get("a"), { code: "CANCELLED" });
      await assert.rejects(other.lock("job", { waitMs: 0 }), LockTimeoutError);
      await lock.put("a", "last step");
      await Promise.all([lock.release(), closed]);
      assert.equal(await other.leases.timeToLive(lock.leaseId), undefined);
    });

    for (const how of ["closing the client", "aborting the signal in the options"]) {
      it(`withLock() with ${leaseText} releases only after the callback has returned, despite ${how}`, async () => {
        const clock = new HurriedClock();
        const [client, other, stop] = [server.connect({}, clock), server.connect(), new AbortController()];
        const started = Promise.withResolvers<void>();
        const work = async (lock: Lock): Promise<string> => {
          started.resolve();
          await untilAborted(lock.signal);
          // The next renewal is due after a third of the TTL.
          await clock.fire(ttl * 250, ttl * 334);
          await assert.rejects(other.lock("job", { waitMs: 0 }), LockTimeoutError);
          await lock.view(client.view("", text)).put("a", "typed step");
          await lock.atomic((tx) => tx.put("a", "last step"));
          return (await client.get("a"))!.string();
        };
        const result = client.withLock("job", work, { ...(await optionsFor(client)), signal: stop.signal });
        await started.promise;
        const shutdown = how === "closing the client" ? client.close() : stop.abort();
        assert.deepEqual(await Promise.all([result, shutdown]), ["last step", undefined]);
        assert.deepEqual(await queueOf(other), []);
      });
    }
  }

  it("closing the client releases a lock and revokes a lease after marginMs if the application does not", async () => {
    const clock = new HurriedClock();
    const [client, other] = [server.connect({}, clock), server.connect()];
    const lock = await client.lock("job", { ttl, marginMs: 100_001 });
    const lease = await client.lease({ ttl, marginMs: 100_002 });
    const closed = client.close();
    assert.ok(lease.signal.aborted);
    await clock.fire(100_001);
    await untilQueued(other, 0);
    await assert.rejects(lock.put("a", "late"), LockLostError);
    assert.ok(await other.leases.timeToLive(lease.id));
    await Promise.all([clock.fire(100_002), closed]);
    assert.equal(await other.leases.timeToLive(lease.id), undefined);
  });

  it("closing the client waits for the callback of withLock() beyond the margin of a shared lease", async () => {
    const clock = new HurriedClock();
    const client = server.connect({}, clock);
    const lease = await client.lease({ ttl, marginMs: 100_001 });
    const work = async (lock: Lock): Promise<void> => {
      await client.close();
      await clock.fire(100_001);
      await lock.put("a", "last step");
    };
    await client.withLock("job", work, { lease });
  });

  it("closing another client whose lease withLock() uses aborts the signal, and waits for the callback", async () => {
    const [client, owner] = [server.connect(), server.connect()];
    const work = async (lock: Lock): Promise<void> => {
      await owner.close();
      assert.ok(lock.signal.aborted);
      await lock.put("a", "last step");
    };
    await client.withLock("job", work, { lease: await owner.lease({ ttl }) });
  });

  it("withLock() rejects if its key is deleted after the client has begun to close", async () => {
    const [client, other] = [server.connect(), server.connect()];
    const work = async (lock: Lock): Promise<void> => {
      await client.close();
      await other.delete(lock.key);
    };
    await assert.rejects(client.withLock("job", work, { ttl }), LockLostError);
  });

  it("a callback of withLock() can await the closing of its own client, and keeps the lock until it returns", async () => {
    const client = server.connect();
    await client.withLock("job", async (lock) => {
      await client.withLock("inner", () => client.close());
      await client.close();
      await lock.put("a", "last step");
    });
    await client.close();
    assert.deepEqual(await queueOf(server.connect()), []);
  });

  it("close() with a timeout ends the client without releasing the lock of a callback that never returns", async () => {
    const clock = new HurriedClock();
    const client = server.connect({}, clock);
    const started = Promise.withResolvers<Lock>();
    void client.withLock("job", (lock) => new Promise(() => started.resolve(lock)), { ttl });
    const lock = await started.promise;
    const unlimited = client.close();
    await Promise.all([unlimited, client.close({ timeoutMs: 1 })]);
    await assert.rejects(lock.put("a", "late"), LockLostError);
    assert.equal((await queueOf(server.connect())).length, 1);
    assert.deepEqual(
      [...clock.pending.values()].filter((delayMs) => delayMs > 10_000),
      [],
    );
  });

  it("withLock() releases the lock and rejects if the callback throws, is aborted or loses the lock", async () => {
    const client = server.connect();
    const failure = new Error("the job failed");
    await assert.rejects(
      client.withLock("job", () => Promise.reject(failure), { ttl }),
      failure,
    );
    const stop = new AbortController();
    const abortable = ({ signal }: Lock) => Promise.all([sleep(600_000, 0, { signal }), stop.abort("why")]);
    const aborted = client.withLock("job", abortable, { ttl, signal: stop.signal });
    await assert.rejects(aborted, { name: "LockLostError", cause: "why" });
    const lose = (lock: Lock) => Promise.all([client.delete(lock.key), untilAborted(lock.signal)]);
    await assert.rejects(client.withLock("job", lose, { ttl }), {
      name: "LockLostError",
      operation: "withLock",
    });
    assert.equal(await client.withLock("job", (lock) => lock.release().then(() => 7), { ttl }), 7);
    assert.deepEqual(await queueOf(client), []);
  });

  it("a waiter for a lock reports each retry, and gives the last failure as the cause of its timeout", async () => {
    const client = server.connect();
    await client.lock("job", { ttl });
    const retries: MetaStoreError[] = [];
    const failure = unknownOutcome();
    interceptNextTxn(async (join) => {
      const response = await join();
      interceptNextTxn(() => Promise.reject(failure));
      return response;
    });
    const clock = new HurriedClock();
    const onRetry = (error: MetaStoreError) => retries.push(error);
    const waiter = server.connect({}, clock).lock("job", { ttl, waitMs: 100_000, onRetry });
    const rejection = assert.rejects(waiter, { name: "LockTimeoutError", cause: failure });
    await until(() => retries.length > 0, "a retry is reported");
    clock.aheadMs = 100_000;
    await Promise.all([clock.fire(90_000, 100_000), rejection]);
    assert.deepEqual(retries, [failure]);
  });

  it("lock() fails instead of waiting if the user may not write the lock's key", async () => {
    await assert.rejects(server.connect({ namespace: "forbidden/" }).lock("job"), {
      etcdCode: "permissionDenied",
    });
  });

  it("lock() rejects an invalid argument with an error that names the argument", async () => {
    const client = server.connect();
    const lease = await client.lease();
    await assert.rejects(client.lock(""), /TypeError: lock: the name/);
    await assert.rejects(client.lock("job", { waitMs: -1 }), /TypeError: lock: waitMs/);
    await assert.rejects(client.lock("job", { ttl: 2, marginMs: 1_001 }), /TypeError: lock: marginMs/);
    await assert.rejects(client.lock("job", { lease, ttl: 5 }), /TypeError: lock: ttl and marginMs/);
    await assert.rejects(client.lock("job", { lease: lease.id as never }), /TypeError: lock: lease/);
  });
});
