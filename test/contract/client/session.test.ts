/** Tests of `client.lease()` and `client.session()`. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { allKeys, LeaseLostError, type MetaStoreClient } from "../../../src/client/index.ts";
import { repositoryRoot } from "../../support/harness/index.ts";
import { blockUntil, interceptNextTxn, unknownOutcome, untilAborted } from "./faults.ts";
import { forEachServer, user } from "./servers.ts";

async function contentsOf(client: MetaStoreClient): Promise<Record<string, string>> {
  return Object.fromEntries((await client.kv.range(allKeys)).kvs.map((kv) => [kv.keyString(), kv.string()]));
}

forEachServer("The client's lease objects and sessions", (server) => {
  it("revoking a lease aborts its AbortSignal and deletes its keys", async () => {
    const client = server.connect();
    const lease = await client.lease({ ttl: 600 });
    const { revision } = await lease.put("a", "1");
    const kv = await client.get("a");
    assert.deepEqual([kv?.lease, kv?.modRevision, lease.ttl], [lease.id, revision, 600]);
    assert.ok(lease.remainingMs > 400_000 && lease.remainingMs <= 600_000);
    const revocation = lease.revoke();
    assert.ok(lease.signal.reason instanceof LeaseLostError);
    await Promise.all([revocation, lease[Symbol.asyncDispose]()]);
    assert.deepEqual([await client.get("a"), lease.remainingMs], [undefined, 0]);
    await assert.rejects(lease.put("a", "2"), { name: "LeaseLostError", key: `${server.namespace}a` });
  });

  it("a lease object notices at its next write or renewal that another client revoked the lease, and can still be disposed", async () => {
    const [client, other] = [server.connect(), server.connect()];
    const [written, renewed] = [await client.lease({ ttl: 600 }), await client.lease({ ttl: 2 })];
    for (const { id } of [renewed, written]) await other.leases.revoke(id);
    await assert.rejects(written.put("a", "1"), LeaseLostError);
    assert.ok(written.signal.aborted);
    await untilAborted(renewed.signal);
    for (const lease of [written, renewed]) await lease[Symbol.asyncDispose]();
  });

  it("a session stores strings and bytes unchanged and other values as JSON, and keeps its keys until it is closed", async () => {
    const client = server.connect();
    const session = client.session({ ttl: 600 });
    const values = { text: "a", bytes: Buffer.from("b"), object: { url: "c" }, gone: 1, taken: 2 };
    await Promise.all(Object.entries(values).map(([key, value]) => session.register(key, value)));
    await client.put("taken", "by another client");
    for (const key of ["gone", "taken", "unknown"]) await session.unregister(key);
    await assert.rejects(session.register("bad", undefined), /TypeError: session.register: the value/);
    const others = { taken: "by another client" };
    assert.deepEqual(await contentsOf(client), { text: "a", bytes: "b", object: '{"url":"c"}', ...others });
    session.on("lost", () => assert.fail("closing is not a loss"));
    await Promise.all([session.close(), session[Symbol.asyncDispose]()]);
    assert.deepEqual(await contentsOf(client), others);
    await assert.rejects(session.register("late", "1"), { code: "CANCELLED" });
  });

  it("a session writes its keys again with their latest values after its lease is revoked, even if the first attempt fails", async () => {
    const client = server.connect();
    const session = client.session({ ttl: 3 });
    const events: string[] = [];
    for (const name of ["lost", "restoreFailed", "restored"] as const)
      session.on(name, () => events.push(name));
    for (const [key, value] of ["a1", "a2", "b1"]) await session.register(key!, value);
    await session.unregister("b");
    const restored = once(session, "restored");
    interceptNextTxn(() => Promise.reject(unknownOutcome()));
    await server.connect().leases.revoke((await client.get("a"))!.lease);
    await restored;
    assert.deepEqual([events, await contentsOf(client)], [["lost", "restoreFailed", "restored"], { a: "2" }]);
  });

  it("a key that a session rewrote under a new lease survives, even if a delayed write attaches it to the old, expiring lease", async () => {
    const client = server.connect();
    const session = client.session({ ttl: 2, marginMs: 1_000 });
    await session.register("a", "1");
    const former = (await client.get("a"))!.lease;
    interceptNextTxn(async (send) => {
      const response = await send();
      // On a slow machine the former lease has already expired, and the delayed write is rejected.
      await client.kv.put("a", "1", { lease: former }).catch(() => undefined);
      return response;
    });
    const restored = once(session, "restored");
    const lostMs = performance.now() + 1_000;
    blockUntil(() => performance.now() > lostMs);
    await restored;
    assert.equal(await client.leases.timeToLive(former), undefined);
    assert.deepEqual(await contentsOf(client), { a: "1" });
  });

  it("closing the client deletes the keys of its leases and sessions, and leaves no timer or handle open", async () => {
    const options = { endpoints: server.process.endpoint, user, namespace: server.namespace };
    const program = `
      const client = require("metastore-kv").connect(${JSON.stringify(options)});
      (async () => {
        const lease = await client.lease({ ttl: 600 });
        await lease.put("leased", "1");
        await client.session({ ttl: 600 }).register("registered", "1");
        await client.election("election").campaign("1", { lease });
        await client.lock("lock", { ttl: 600 });
        const waiter = client.lock("lock", { ttl: 600, waitMs: 600_000 }).catch(() => undefined);
        while ((await client.kv.range(require("metastore-kv").prefix("lock/"))).count < 2);
        await Promise.all([client.close(), waiter]);
      })();`;
    await promisify(execFile)(process.execPath, ["-e", program], { cwd: repositoryRoot, timeout: 60_000 });
    assert.deepEqual(await contentsOf(server.connect()), {});
  });
});
