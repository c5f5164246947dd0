/** Tests of `client.lease()` and `client.session()`. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mock } from "node:test";
import { promisify } from "node:util";
import {
  allKeys,
  LeaseLostError,
  type MetaStoreClient,
  MetaStoreError,
  type Session,
} from "../../../src/client/index.ts";
import { KvClient } from "../../../src/client/kv/kv.ts";
import { type ErrorName, errorTable } from "../../../src/lib/errors.ts";
import { repositoryRoot } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { delayNextTxn, HurriedClock, interceptNextTxn, untilAborted } from "./faults.ts";
import { forEachServer, user } from "./servers.ts";

async function contentsOf(client: MetaStoreClient): Promise<Record<string, string>> {
  return Object.fromEntries((await client.kv.range(allKeys)).kvs.map((kv) => [kv.keyString(), kv.string()]));
}

/** Returns a list that collects the events of a session, each with the name of its error. */
function eventsOf(session: Session): string[] {
  const events: string[] = [];
  for (const name of ["lost", "restored"] as const)
    session.on(name, (error?: Error) => events.push(error ? `${name} ${error.name}` : name));
  return events;
}

/** Fails the transactions that compare `key` with a server's error, until `mock.restoreAll()` is called. */
function rejectTxnsOf(key: string, name: ErrorName): void {
  const { grpc, text } = errorTable[name];
  const { commit } = KvClient.prototype;
  const rejecting: typeof commit = function (this: KvClient, request, ...others) {
    if (!request.compare[0]?.key.endsWith(key)) return commit.call(this, request, ...others);
    return Promise.reject(new MetaStoreError({ grpc, message: text, endpoint: "" }));
  };
  mock.method(KvClient.prototype, "commit", rejecting);
}

/** Ends the time for which a session waits after a revocation, unless that time has already passed. */
function skipTakeover(clock: HurriedClock): void {
  for (const [fire, delayMs] of [...clock.pending]) if (delayMs === 2_000) fire();
}

forEachServer("The client's lease objects and sessions", (server) => {
  afterEach(() => mock.restoreAll());

  it("revoking a lease aborts its AbortSignal and deletes its keys", async () => {
    const client = server.connect();
    const lease = await client.lease({ ttl: 600 });
    const { revision } = await client.put("a", "1", { lease });
    const kv = await client.get("a");
    assert.deepEqual([kv?.lease, kv?.revision, lease.ttl], [lease.id, revision, 600]);
    assert.ok(lease.remainingMs > 400_000 && lease.remainingMs <= 600_000);
    const revocation = lease.revoke();
    assert.ok(lease.signal.reason instanceof LeaseLostError);
    await Promise.all([revocation, lease[Symbol.asyncDispose]()]);
    assert.deepEqual([await client.get("a"), lease.remainingMs], [undefined, 0]);
    await assert.rejects(client.put("a", "2", { lease }), {
      name: "LeaseLostError",
      key: `${server.namespace}a`,
    });
  });

  it("a lease object notices at its next write or renewal that another client revoked the lease, and can still be disposed", async () => {
    const [client, other] = [server.connect(), server.connect()];
    const [written, renewed] = [await client.lease({ ttl: 600 }), await client.lease({ ttl: 2 })];
    for (const { id } of [renewed, written]) await other.leases.revoke(id);
    await assert.rejects(client.put("a", "1", { lease: written }), LeaseLostError);
    assert.ok(written.signal.aborted);
    await untilAborted(renewed.signal);
    for (const lease of [written, renewed]) await lease[Symbol.asyncDispose]();
  });

  it("a session stores strings and bytes, rejects other values, and keeps its keys until it is closed", async () => {
    const client = server.connect();
    const session = client.session({ ttl: 600 });
    const values = { text: "a", bytes: Buffer.from("b"), gone: "1", taken: "2" };
    await Promise.all(Object.entries(values).map(([key, value]) => session.register(key, value)));
    await Promise.all([once(session, "lost"), client.put("taken", "by another client")]);
    for (const key of ["gone", "taken", "unknown"]) await session.unregister(key);
    await assert.rejects(
      session.register("bad", { url: "c" } as never),
      /TypeError: session.register: the value/,
    );
    const others = { taken: "by another client" };
    assert.deepEqual(await contentsOf(client), { text: "a", bytes: "b", ...others });
    session.on("lost", () => assert.fail("closing is not a loss"));
    await Promise.all([session.close(), session[Symbol.asyncDispose]()]);
    assert.deepEqual(await contentsOf(client), others);
    await assert.rejects(session.register("late", "1"), { code: "CANCELLED" });
  });

  it("a session writes its keys again with their latest values after its lease is revoked, even if the first attempt fails", async () => {
    const clock = new HurriedClock();
    const client = server.connect({ connectTimeoutMs: 30_000 }, clock);
    const session = client.session({ ttl: 600, onRetry: (error) => events.push(`retry ${error.name}`) });
    const events: string[] = eventsOf(session);
    for (const [key, value] of ["a1", "a2", "b1"]) await session.register(key!, value!);
    await session.unregister("b");
    const [lost, restored] = [once(session, "lost"), once(session, "restored")];
    await client.leases.revoke(session.leaseId!);
    await lost;
    const sendLate = delayNextTxn();
    skipTakeover(clock);
    await restored;
    assert.deepEqual(events, ["lost LeaseLostError", "retry OutcomeUnknownError", "restored"]);
    assert.deepEqual(await contentsOf(client), { a: "2" });
    await session.unregister("a");
    await sendLate();
    assert.deepEqual(await contentsOf(client), {});
  });

  it("a session restores its other keys if the user has lost the permission for one", async () => {
    const clock = new HurriedClock();
    const root = server.connectAsRoot();
    await root.auth.roleGrantPermission(user.name, "readWrite", "denied");
    const failedKeys: unknown[] = [];
    const session = server
      .connect({ namespace: "" }, clock)
      .session({ ttl: 600, onRetry: ({ key }) => failedKeys.push(key) });
    const permitted = `${server.namespace}a`;
    for (const key of ["denied", permitted]) await session.register(key, "1");
    await root.auth.roleRevokePermission(user.name, "denied");
    const lost = once(session, "lost");
    await Promise.all([root.leases.revoke(session.leaseId!), lost]);
    skipTakeover(clock);
    await until(async () => (await root.get(permitted)) !== undefined);
    assert.ok(failedKeys.includes("denied"));
  });

  it("a session restores its other keys if a quota rejects one, and that key once the quota allows it", async () => {
    const clock = new HurriedClock();
    const client = server.connect({}, clock);
    const session = client.session({ ttl: 600 });
    for (const key of ["limited", "a"]) await session.register(key, "1");
    await Promise.all([client.leases.revoke(session.leaseId!), once(session, "lost")]);
    rejectTxnsOf("limited", "quotaExceeded");
    await session.register("b", "1");
    assert.deepEqual(await contentsOf(client), { a: "1", b: "1" });
    mock.restoreAll();
    skipTakeover(clock);
    await until(async () => (await client.get("limited")) !== undefined, "the key is restored");
  });

  it("a session reports the loss of a key that a quota keeps from moving to a new lease", async () => {
    const client = server.connect();
    const session = client.session({ ttl: 600 });
    const lostKeys: unknown[] = [];
    session.on("lost", ({ key }) => lostKeys.push(key));
    await session.register("limited", "1");
    delayNextTxn();
    await assert.rejects(session.register("a", "1"), { outcome: "unknown" });
    rejectTxnsOf("limited", "quotaExceeded");
    await session.register("b", "1");
    assert.deepEqual([await contentsOf(client), lostKeys], [{ b: "1" }, [`${server.namespace}limited`]]);
    mock.restoreAll();
    await once(session, "restored");
    assert.deepEqual(await contentsOf(client), { limited: "1", b: "1" });
  });

  it("a session repeats an unregistration that was not sent because another key was rejected", async () => {
    const clock = new HurriedClock();
    const client = server.connect({}, clock);
    const session = client.session({ ttl: 600 });
    for (const key of ["moved", "rejected"]) await session.register(key, "1");
    rejectTxnsOf("rejected", "noSpace");
    clock.aheadMs = 600_000;
    await assert.rejects(session.register("moved", "2"), { etcdCode: "noSpace" });
    await assert.rejects(session.unregister("moved"), { etcdCode: "noSpace" });
    mock.restoreAll();
    await until(async () => (await client.get("moved")) === undefined, "the key is deleted");
  });

  it("a session moves its keys to a new lease and revokes the old one if it could not renew the lease in time", async () => {
    const clock = new HurriedClock();
    const client = server.connect({}, clock);
    const session = client.session({ ttl: 600 });
    await session.register("a", "1");
    const before = (await client.get("a"))!;
    clock.aheadMs = 600_000;
    await session.register("b", "2");
    const after = (await client.get("a"))!;
    assert.deepEqual([after.createRevision, after.lease], [before.createRevision, session.leaseId]);
    assert.equal(await client.leases.timeToLive(before.lease), undefined);
  });

  for (const isNew of [true, false]) {
    for (const later of ["draining", undefined]) {
      it(`a late ${isNew ? "creation" : "update"} of a session's key does not undo a later ${later ? "value" : "unregistration"}`, async () => {
        const client = server.connect();
        const session = client.session({ ttl: 600 });
        const events = eventsOf(session);
        await session.register("other", "kept");
        if (!isNew) await session.register("a", "starting");
        const sendLate = delayNextTxn();
        await assert.rejects(session.register("a", "ready"), { outcome: "unknown" });
        await (later ? session.register("a", later) : session.unregister("a"));
        await sendLate();
        assert.deepEqual(await contentsOf(client), { other: "kept", ...(later && { a: later }) });
        assert.deepEqual(events, []);
      });
    }
  }

  it("a session repeats a failed unregistration, and its late request does not delete the key once it is registered again", async () => {
    const client = server.connect();
    const session = client.session({ ttl: 600 });
    await session.register("a", "1");
    const sendLate = delayNextTxn();
    await assert.rejects(session.unregister("a"), { outcome: "unknown" });
    await until(async () => (await client.get("a")) === undefined, "the key is deleted");
    await session.register("a", "2");
    assert.equal(((await sendLate()) as { succeeded: boolean }).succeeded, false);
  });

  it("a session reports a key that another client deletes or takes, and writes it again when it has no owner", async () => {
    const client = server.connect();
    const session = client.session({ ttl: 600 });
    const events = eventsOf(session);
    await session.register("a", "mine");
    await Promise.all([once(session, "restored"), client.delete("a")]);
    const [[error]] = await Promise.all([once(session, "lost"), client.put("a", "theirs", { ttl: 600 })]);
    assert.equal(error.key, `${server.namespace}a`);
    await session.register("b", "mine");
    assert.deepEqual(await contentsOf(client), { a: "theirs", b: "mine" });
    await Promise.all([once(session, "restored"), client.delete("a")]);
    assert.deepEqual(await contentsOf(client), { a: "mine", b: "mine" });
    assert.deepEqual(events, ["lost ConflictError", "restored", "lost ConflictError", "restored"]);
  });

  it("a session whose lease has ended neither takes nor deletes the key that its replacement has registered", async () => {
    const [clock, client] = [new HurriedClock(), server.connect()];
    const old = server.connect({ connectTimeoutMs: 30_000 }, clock).session({ ttl: 600 });
    await old.register("a", "old");
    const replacement = client.session({ ttl: 600 });
    const events = [eventsOf(old), eventsOf(replacement)];
    // The old session's attempt to restore the key waits until the replacement has registered it.
    interceptNextTxn((send) => replacement.register("a", "new").then(send));
    await client.leases.revoke(old.leaseId!);
    await until(() => events[0]!.length > 0, "the old session notices its loss");
    skipTakeover(clock);
    await until(() => events[0]!.includes("lost ConflictError"), "the old session finds the key taken");
    await old.unregister("a");
    await old.close();
    assert.deepEqual([await contentsOf(client), events[1]], [{ a: "new" }, []]);
  });

  it("register() waits for the lease of a predecessor to end, and rejects if the key has a live owner or no lease", async () => {
    const clock = new HurriedClock();
    const client = server.connect({}, clock);
    let retryCount = 0;
    const session = client.session({ ttl: 60, onRetry: () => retryCount++ });
    await client.put("permanent", "theirs");
    await assert.rejects(session.register("permanent", "mine"), {
      name: "ConflictError",
      message: /no lease/,
    });
    const { id } = await client.leases.grant(6_000);
    await client.put("a", "theirs", { lease: id });
    const overdue = assert.rejects(session.register("a", "mine"), { message: /still renewing/ });
    await Promise.all([clock.fire(5_000_000, 7_000_000), overdue]);
    const replaced = assert.rejects(session.register("a", "replaced"), { code: "CANCELLED" });
    await Promise.all([session.unregister("a"), replaced]);
    retryCount = 0;
    const registered = session.register("a", "mine");
    await until(() => retryCount > 0);
    await session.register("b", "mine");
    assert.deepEqual(await contentsOf(client), { a: "theirs", b: "mine", permanent: "theirs" });
    await Promise.all([client.leases.revoke(id), registered]);
    assert.equal((await client.get("a"))?.lease, session.leaseId);
  });

  it("closing the client deletes the keys of a session without waiting for the callback of a lock", async () => {
    const [client, other] = [server.connect(), server.connect()];
    await client.session({ ttl: 600 }).register("a", "1");
    await client.withLock("job", async () => {
      await client.close();
      await until(async () => (await other.get("a")) === undefined, "the key is deleted");
    });
  });

  it("closing the client deletes the keys of its leases and sessions, and leaves no timer or handle open", async () => {
    const options = { endpoints: server.process.endpoint, user, namespace: server.namespace };
    const program = `
      const client = require("metastore-kv").connect(${JSON.stringify(options)});
      (async () => {
        const lease = await client.lease({ ttl: 600 });
        await client.put("leased", "1", { lease });
        await client.session({ ttl: 600 }).register("registered", "1");
        const leadership = await client.election("election").campaign("1", { lease });
        await client.lock("lock", { ttl: 600, marginMs: 1 });
        const waiter = client.lock("lock", { ttl: 600, waitMs: 600_000 }).catch(() => undefined);
        while ((await client.kv.range(require("metastore-kv").prefix("lock/"))).count < 2);
        await Promise.all([client.close(), leadership.resign(), waiter]);
      })();`;
    await promisify(execFile)(process.execPath, ["-e", program], { cwd: repositoryRoot, timeout: 60_000 });
    assert.deepEqual(await contentsOf(server.connect()), {});
  });
});
