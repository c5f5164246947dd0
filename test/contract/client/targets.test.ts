/** Checks that all methods agree on whether an argument selects one key or a range, and on the error for compacted history. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import {
  allKeys,
  type Bytes,
  between,
  CompactedError,
  compare,
  json,
  type KeyTarget,
  type KeyValue,
  type MetaStoreClient,
  op,
  prefix,
  text,
} from "../../../src/client/index.ts";
import { compactAll } from "./follow-fixture.ts";
import { forEachServer } from "./servers.ts";

/** The stored keys, in byte order. The value of each is its key. */
const keys = ["dir", "dir-x", "dir/", "dir/a"];
const slashKey = Buffer.from("dir/");

/** Writes the keys in one transaction, and returns its revision. */
async function fill(client: MetaStoreClient): Promise<number> {
  return (await client.txn({ then: keys.map((key) => op.put(Buffer.from(key), key)) })).header.revision;
}

const valuesOf = (kvs: readonly KeyValue[]) => kvs.map((kv) => kv.string());

async function collect<T>(
  items: AsyncIterable<T>,
  read: (item: T) => KeyValue | undefined,
): Promise<string[]> {
  const kvs: KeyValue[] = [];
  for await (const item of items) {
    const kv = read(item);
    if (kv === undefined) break;
    kvs.push(kv);
  }
  return valuesOf(kvs);
}

type Read = (client: MetaStoreClient, target: KeyTarget, revision: number) => Promise<string[]>;

const reads: Record<string, Read> = {
  "kv.range": async (client, target) => valuesOf((await client.kv.range(target)).kvs),
  "op.get": async (client, target) => {
    const [response] = (await client.txn({ then: [op.get(target)] })).responses;
    return response?.type === "get" ? valuesOf(response.kvs) : [];
  },
  list: async (client, target) => collect(client.list(target as string), (kv) => kv),
  "tx.list": async (client, target) => valuesOf(await client.atomic((tx) => tx.list(target as string))),
  follow: (client, target) => collect(client.follow(target), (each) => ("kv" in each ? each.kv : undefined)),
  diff: (client, target, revision) =>
    collect(client.diff(target, { from: revision - 1 }), ({ after }) => after),
  changes: (client, target, from) => collect(client.changes(target, { from, to: from }), ({ kv }) => kv),
  watch: async (client, target, startRevision) => {
    for await (const events of client.watch(target, { startRevision }).revisions())
      return valuesOf(events.map(({ kv }) => kv));
    return [];
  },
  mirror: async (client, target) => [...(await client.mirror(target)).values()],
};

const deletes: Record<string, (client: MetaStoreClient, key: Bytes) => Promise<unknown>> = {
  delete: (client, key) => client.delete(key),
  "delete with ifRevision": async (client, key) =>
    client.delete(key, { ifRevision: (await client.get(key))!.revision }),
  "kv.delete": (client, key) => client.kv.delete(key),
  "op.delete": async (client, key) => client.txn({ then: [op.delete(key)] }),
  compare: async (client, key) =>
    client.txn({ if: [compare.value(key).equals("dir/")], then: [op.delete(slashKey)] }),
  "lock.delete": (client, key) => client.withLock("lock", (lock) => lock.delete(key)),
  "tx.delete": (client, key) => client.atomic((tx) => tx.delete(key)),
  "view.delete": (client, key) => client.view("", text).delete(key),
  "tx.view().delete": (client, key) => client.atomic((tx) => tx.view(client.view("", text)).delete(key)),
};

forEachServer("Keys and prefixes as arguments", (server) => {
  for (const [name, read] of Object.entries(reads)) {
    it(`${name} takes a string that ends in a slash as a prefix, and other strings and bytes as one key`, async () => {
      const client = server.connect();
      const revision = await fill(client);
      for (const range of ["dir/", prefix("dir/")])
        assert.deepEqual(
          await read(client, range, revision),
          name === "mirror" ? ["dir/a"] : ["dir/", "dir/a"],
        );
      for (const key of ["dir", slashKey]) {
        if (name.endsWith("list"))
          await assert.rejects(read(client, key, revision), /TypeError: .*expected a range/);
        else assert.deepEqual(await read(client, key, revision), [String(key)]);
      }
    });
  }

  for (const [name, remove] of Object.entries(deletes)) {
    it(`${name} rejects a string that ends in a slash, and takes the same bytes as one key`, async () => {
      const client = server.connect();
      await fill(client);
      await assert.rejects(
        remove(client, "dir/"),
        /TypeError: .*"dir\/" is (ambiguous|a prefix).*Buffer\.from/,
      );
      assert.equal((await client.kv.range(prefix("dir"))).count, keys.length);
      await remove(client, slashKey);
      assert.deepEqual(valuesOf((await client.kv.range(prefix("dir"))).kvs), ["dir", "dir-x", "dir/a"]);
    });
  }

  it("permissions reject a string that ends in a slash", async () => {
    const { auth } = server.connectAsRoot();
    await assert.rejects(auth.roleGrantPermission("app", "read", "dir/"), /TypeError: .*is ambiguous/);
    await assert.rejects(auth.roleRevokePermission("app", "dir/"), /TypeError: .*is ambiguous/);
  });

  it("deletes and permissions reject an empty prefix, which reads accept", async () => {
    const client = server.connect();
    const { auth } = server.connectAsRoot();
    await fill(client);
    for (const call of [
      () => client.delete(prefix("")),
      () => client.kv.delete(prefix("")),
      async () => op.delete(prefix("")),
      () => client.withLock("lock", (lock) => lock.delete(prefix(""))),
      () => auth.roleGrantPermission("app", "read", prefix("")),
      () => auth.roleRevokePermission("app", prefix("")),
    ])
      await assert.rejects(call, /TypeError: .*the prefix is empty; use allKeys/);
    assert.equal((await client.kv.range(prefix(""))).count, keys.length);
    assert.equal((await client.delete(allKeys)).deleted, keys.length);
  });

  it("namespace and view reject a string without a separator at its end", async () => {
    const client = server.connect();
    await fill(client);
    assert.throws(() => client.namespace("dir"), /TypeError: .*"dir\/", or prefix\("dir"\)/);
    assert.throws(() => client.view("v1", text), /TypeError: .*"v1\/", or prefix\("v1"\)/);
    assert.equal(`${await client.namespace("dir-").get("x")}`, "dir-x");
    assert.equal(`${await client.namespace(prefix("dir")).get("-x")}`, "dir-x");
  });

  if (server.kind !== "etcd") {
    it("quotas accept prefix()", async () => {
      const { quotas } = server.connectAsRoot();
      await quotas.set(prefix(server.namespace), { maxKeys: 1 });
      assert.equal(String((await quotas.list()).quotas[0]?.prefix), server.namespace);
      await quotas.remove(prefix(server.namespace));
    });
  }

  it("a range prints as text", () => {
    assert.equal(inspect(prefix("é/")), "KeyRange { start: 'é/', end: 'é0' }");
  });

  it("a mirror of a missing key is rejected if the key is a string and has keys below it", async () => {
    const client = server.connect();
    for (const key of ["services/api/1", "svc:a", "config/app-staging"]) await client.put(key, "");
    await assert.rejects(client.mirror("services/api"), /use mirror\(prefix\("services\/api\/"\)\)/);
    await assert.rejects(client.mirror("svc:"), /use mirror\(prefix\("svc:"\)\)/);
    await assert.rejects(client.mirror(""), /TypeError: .*use allKeys/);
    for (const key of ["config/app", Buffer.from("services/api")])
      assert.equal((await client.mirror(key)).size, 0);
  });

  it("a mirror of a prefix skips a folder key, and freezes its values except for bytes", async () => {
    const client = server.connect();
    await client.put(Buffer.from("flags/"), "");
    await client.put("flags/a", "{}");
    const codec = json(() => ({ list: [{ n: 1 }], bytes: Buffer.from("a") }));
    const mirror = await client.mirror("flags/", codec);
    assert.deepEqual([...mirror.keys()], ["a"]);
    const { list, bytes } = mirror.get("a")!;
    assert.throws(() => list.pop(), TypeError);
    assert.throws(() => list[0]!.n++, TypeError);
    assert.equal(Object.isFrozen(bytes), false);
  });

  it("options that are undefined count as absent", async () => {
    const client = server.connect({ timeoutMs: undefined, onEvent: undefined });
    const call = { signal: undefined, timeoutMs: undefined };
    const lease = { ttl: undefined, marginMs: undefined };
    const write = { ...call, ttl: undefined, lease: undefined, note: undefined };
    const wait = { ...lease, lease: undefined, waitMs: undefined, signal: undefined, onRetry: undefined };
    await client.withLock("lock", (lock) => lock.put("a/1", "", write), wait);
    await client.atomic((tx) => tx.put("a/2", "", { lease: undefined }), call);
    await client.view("a/", text).put("3", "", write);
    await client.session(lease).register("a/4", "");
    const mirror = await client.mirror("a/", text, { ...call, onInvalid: undefined, maxBytes: undefined });
    assert.equal(mirror.size, 4);
    const listed = client.list("a/", { ...call, pageSize: undefined });
    assert.equal((await collect(listed, (kv) => (kv.lease === 0n ? kv : undefined))).length, 3);
  });

  it("methods that take only one key reject a string that ends in a slash", async () => {
    const client = server.connect();
    const view = client.view("v/", text);
    for (const call of [
      () => client.get("dir/"),
      () => client.put("dir/", ""),
      () => client.create("dir/", ""),
      () => client.kv.put("dir/", ""),
      async () => op.put("dir/", ""),
      async () => client.history("dir/"),
      () => view.get("dir/"),
      () => view.put("dir/", ""),
      () => view.update("dir/", (old) => old),
      () => client.atomic((tx) => tx.get("dir/")),
      () => client.atomic((tx) => tx.view(view).put("dir/", "")),
      () => client.withLock("lock", (lock) => lock.put("dir/", "")),
      () => client.session().register("dir/", ""),
    ])
      await assert.rejects(call, /TypeError: .*expected one key, but "dir\/" is a prefix/);
    assert.equal((await client.kv.range(allKeys)).count, 0);
  });

  it("follow rejects a string that names a missing key with keys below it, and accepts the same bytes", async () => {
    const client = server.connect();
    await client.put("flags/a", "");
    await assert.rejects(client.follow("flags").next(), {
      code: "FAILED_PRECONDITION",
      message: /use follow\(prefix\("flags\/"\)\)/,
    });
    assert.equal((await client.follow(Buffer.from("flags")).next()).value?.type, "synced");
  });

  it("methods that take only one key accept bytes that end in a slash", async () => {
    const client = server.connect();
    const view = client.view("", text);
    await client.put("dir/a", "below");
    assert.equal(await client.get(slashKey), undefined);
    assert.equal(await view.get(slashKey), undefined);
    assert.equal(await client.atomic((tx) => tx.get(slashKey)), undefined);
    await assert.rejects(
      view.update(slashKey, (old) => old),
      { name: "NotFoundError" },
    );
    await assert.rejects(client.put(slashKey, "", { ifRevision: 1 }), { name: "ConflictError", revision: 0 });
    await assert.rejects(client.put(slashKey, "", { keepLease: true }), { name: "NotFoundError" });
    const { revision } = await client.create(slashKey, "1");
    await client.put(slashKey, "2", { ifRevision: revision });
    await view.update(slashKey, (old) => `${old}3`);
    await client.atomic(async (tx) => tx.put(slashKey, `${(await tx.get(slashKey))?.string()}4`));
    await client.withLock("dir/", (lock) => lock.put(slashKey, "5"));
    const history = await collect(client.history(slashKey), (each) => ("kv" in each ? each.kv : undefined));
    assert.deepEqual(history, ["5", "234", "23", "2", "1"]);
    await client.delete(slashKey);
    const session = client.session({ ttl: 600 });
    await session.register(slashKey, "up");
    assert.deepEqual(valuesOf((await client.kv.range("dir/")).kvs), ["up", "below"]);
    await session.unregister(slashKey);
    assert.deepEqual(valuesOf((await client.kv.range("dir/")).kvs), ["below"]);
  });

  it("namespace, view and mirror accept prefix(), but no other range", async () => {
    const client = server.connect();
    await fill(client);
    assert.equal((await client.namespace(prefix("dir/")).get("a"))?.string(), "dir/a");
    assert.equal((await client.view(prefix("dir/"), text).get("a"))?.value, "dir/a");
    const mirror = await client.mirror(prefix("dir/"));
    assert.deepEqual([...mirror.keys()], ["a"]);
    assert.deepEqual(Object.fromEntries(mirror.entries()), { a: "dir/a" });
    const range = between("a", "z");
    assert.throws(() => client.namespace(range), /must be a prefix/);
    assert.throws(() => client.view(range, text), /must be a prefix/);
    await assert.rejects(client.mirror(range), /must be a prefix/);
  });

  it("a mirror of one key follows that key for a user who may read nothing else", async () => {
    const root = server.connectAsRoot();
    const user = { name: "reader", password: "reader-password" };
    await root.auth.userAdd(user.name, user.password);
    await root.auth.roleAdd(user.name);
    await root.auth.userGrantRole(user.name, user.name);
    await root.auth.roleGrantPermission(user.name, "read", `${server.namespace}config/app`);
    const writer = server.connect();
    await writer.put("config/app/below", "");
    assert.equal((await server.connect({ user }).mirror("config/app")).size, 0);
    await writer.put("config/app", "1");
    const mirror = await server.connect({ user }).mirror("config/app", json(), { probeIntervalMs: 10 });
    const changed: string[] = [];
    mirror.on("change", ({ key }) => changed.push(key));
    await writer.put("config/app", "2");
    await mirror.waitFor((await writer.put("config/app-staging", "3")).revision);
    assert.deepEqual(
      [[...mirror], changed, mirror.get("config/app")],
      [[["config/app", 2]], ["config/app"], 2],
    );
    assert.throws(() => mirror.get("app"), /TypeError: mirror.get: .* only the key "config\/app", not "app"/);
    assert.throws(() => mirror.has(""), TypeError);
    assert.equal(mirror.signal.aborted, false);
  });

  it("every read of a compacted revision fails with a CompactedError", async () => {
    const client = server.connect();
    const revision = await fill(client);
    await fill(client);
    await compactAll(server.connectAsRoot());
    for (const read of [
      () => client.get("dir", { revision }),
      () => collect(client.list("dir/", { revision }), (kv) => kv),
      () => client.kv.range("dir/", { revision }),
      () => client.txn({ then: [op.get("dir/", { revision })] }),
      () => reads.watch!(client, "dir/", revision),
    ])
      await assert.rejects(read, CompactedError);
  });
});
