import assert from "node:assert/strict";
import {
  allKeys,
  between,
  ConflictError,
  compare,
  ExistsError,
  fromKey,
  op,
  prefix,
} from "../../../src/client/index.ts";
import { TestClock } from "../../support/harness/test-clock.ts";
import { forEachServer, user } from "./servers.ts";

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

forEachServer("The client's everyday calls", (server) => {
  it("writes, reads and deletes a key", async () => {
    const store = server.connect();
    const { revision } = await store.put("a", "1");
    const kv = await store.get("a");
    assert.deepEqual([kv?.keyString(), kv?.string(), kv?.revision], ["a", "1", revision]);
    assert.deepEqual(await store.delete("a"), { deleted: 1, revision: revision + 1 });
    assert.equal(await store.get("a"), undefined);
    assert.equal((await store.get("a", { revision }))?.string(), "1");
  });

  it("attaches a key that is written with a TTL to a new lease of that TTL", async () => {
    const store = server.connect();
    await store.put("a", "1", { ttl: 300 });
    assert.equal((await store.leases.timeToLive((await store.get("a"))!.lease))?.grantedTtl, 300);
  });

  it("rejects a put or delete with a ConflictError if the key has changed since ifRevision", async () => {
    const store = server.connect();
    const first = await store.put("a", "1");
    const { revision } = await store.put("a", "2", { ifRevision: first.revision });
    const key = `${server.namespace}a`;
    const expected = { name: "ConflictError", key, revision, outcome: "not-applied" };
    await assert.rejects(store.put("a", "3", { ifRevision: first.revision }), {
      ...expected,
      operation: "put",
    });
    await assert.rejects(store.delete("a", { ifRevision: first.revision }), {
      ...expected,
      operation: "delete",
    });
    assert.equal((await store.get("a"))?.string(), "2");
    assert.equal((await store.delete("a", { ifRevision: revision })).deleted, 1);
  });

  it("put() requires the key not to exist if ifRevision is 0", async () => {
    const store = server.connect();
    await store.put("a", "1", { ifRevision: 0 });
    await assert.rejects(store.put("a", "2", { ifRevision: 0 }), ConflictError);
  });

  it("lets exactly one of several concurrent create calls succeed, and revokes the leases of the others", async () => {
    const [store, root] = [server.connect(), server.connectAsRoot()];
    const before = (await root.leases.list()).length;
    const results = await Promise.allSettled(
      ["1", "2", "3"].map((value) => store.create("a", value, { ttl: 300 })),
    );
    const failures = results.filter((result) => result.status === "rejected");
    assert.deepEqual(
      failures.map(({ reason }) => reason instanceof ExistsError),
      [true, true],
    );
    await store.close();
    assert.equal((await root.leases.list()).length, before + 1);
  });

  it("list() reads all pages at the revision of the first page, although keys change meanwhile", async () => {
    const store = server.connect();
    const keys = Array.from({ length: 10 }, (_, index) => `job/${index}`);
    await store.txn({ then: keys.map((key) => op.put(key, "old")) });
    const seen = [];
    for await (const kv of store.list(prefix("job/"), { pageSize: 3 })) {
      seen.push(`${kv.keyString()}=${kv.string()}`);
      await store.txn({ then: [op.delete("job/8"), op.put("job/9", "new"), op.put("job/99", "new")] });
    }
    assert.deepEqual(
      seen,
      keys.map((key) => `${key}=old`),
    );
  });

  it("list() requests smaller pages once it has seen large values", async () => {
    // The clock stands still, because a slow page would also make the next one smaller.
    const store = server.connect({}, new TestClock());
    for (let index = 100; index < 170; index++) await store.put(`${index}`, Buffer.alloc(256 * 1024));
    const pages = await collect(store.list(allKeys).pages());
    assert.deepEqual(
      pages.map(({ kvs }) => kvs.length),
      [32, 16, 16, 6],
    );
    assert.deepEqual(new Set(pages.map(({ count }) => count)), new Set([70]));
  });

  it("list() fails with an error that names the prefix if its revision is compacted between pages", async () => {
    const store = server.connect();
    await store.txn({ then: [op.put("job/1", ""), op.put("job/2", "")] });
    const listing = store.list(prefix("job/"), { pageSize: 1 })[Symbol.asyncIterator]();
    await listing.next();
    await server.connectAsRoot().kv.compact((await store.put("other", "")).revision);
    await assert.rejects(listing.next(), {
      etcdCode: "compacted",
      operation: "list",
      key: `${server.namespace}job/`,
    });
  });

  it("keeps ranges, transactions and watches of a namespace inside its prefix", async () => {
    const store = server.connect();
    const shop = store.namespace("shop/");
    await store.txn({
      then: [op.put("shop", "outside"), op.put("shop0", "outside"), op.put("a", "outside")],
    });
    const watcher = shop.watch(allKeys, { previous: true });
    await watcher.created;
    await store.put("shop0", "still outside");
    await shop.put("a", "1");
    const nested = { if: [compare.value("a").equals("1")], then: [op.put("a", "2", { previous: true })] };
    const [result] = (await shop.txn({ then: [op.txn(nested)] })).responses;
    const put = result?.type === "txn" && result.responses[0];
    assert.equal(put && put.type === "put" && put.previous?.keyString(), "a");
    for (const range of [allKeys, prefix(""), fromKey("a"), between("", "z")])
      assert.deepEqual(
        (await collect(shop.list(range))).map((kv) => kv.keyString()),
        ["a"],
      );
    const events = watcher[Symbol.asyncIterator]();
    assert.equal((await events.next()).value?.kv.keyString(), "a");
    assert.equal((await events.next()).value?.previous?.keyString(), "a");
    const { previous } = await shop.kv.delete(allKeys, { previous: true });
    assert.deepEqual(
      previous.map((kv) => kv.keyString()),
      ["a"],
    );
    assert.equal((await store.kv.range(allKeys)).count, 3);
    await assert.rejects(shop.kv.put("", "1"), { etcdCode: "emptyKey" });
  });

  it("names the operation and the key in the error for a forbidden write", async () => {
    await assert.rejects(server.connect({ namespace: "private/" }).put("a", "1"), {
      message: 'put "private/a": etcdserver: permission denied',
      etcdCode: "permissionDenied",
    });
  });

  it("the client's ready() resolves for a user without permissions, and rejects for a wrong password", async () => {
    await server.connect({ namespace: "private/" }).ready();
    const store = server.connect({ user: { ...user, password: "wrong" } });
    await assert.rejects(store.ready(), { etcdCode: "authFailed", operation: "ready" });
  });

  it("close() lets calls in flight finish, including those that need several requests, and rejects new calls", async () => {
    const store = server.connect();
    const writes = [store.put("a", "1", { ttl: 300 }), store.kv.put("b", "1")];
    const closed = store.close();
    const rejection = { code: "CANCELLED", outcome: "not-applied" };
    await assert.rejects(store.put("c", "1"), rejection);
    await assert.rejects(store.kv.put("c", "1"), rejection);
    await Promise.all([...writes, closed]);
    assert.deepEqual(
      (await collect(server.connect().list(allKeys))).map((kv) => kv.keyString()),
      ["a", "b"],
    );
  });

  it("the client emits connection events when the server is killed and restarted", async () => {
    const types: string[] = [];
    const store = server.connect({ onEvent: ({ type }) => types.push(type) });
    await store.ready();
    await server.process.kill();
    while (!types.includes("unreachable")) await store.ready({ timeoutMs: 50 }).catch(() => undefined);
    server.process.spawn();
    await server.process.ready(60_000);
    await store.ready();
    await store.close();
    assert.deepEqual(types, ["connected", "disconnected", "unreachable", "connected"]);
  });
});
