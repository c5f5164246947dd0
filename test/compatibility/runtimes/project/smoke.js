// The checks that every environment must pass. The client may come from another copy of the package than `library`.
import assert from "node:assert/strict";
import { once } from "node:events";

// Given a class, Deno's assert.rejects() does not use the instanceof operator.
const isInstanceOf = (type) => (error) => error instanceof type;

/** Runs the checks in a new namespace, and returns "passed". */
export async function smoke(library, rootClient) {
  const { compare, json, op, prefix } = library;
  assert.ok(rootClient instanceof library.MetaStoreClient);
  const client = rootClient.namespace(`${crypto.randomUUID()}/`);

  const watcher = client.watch(prefix("services/"));
  await watcher.created;
  await client.create("services/a", "1");
  for await (const { kv } of watcher) {
    assert.ok(kv instanceof library.KeyValue);
    break;
  }
  for (const type of [library.ExistsError, library.ConflictError, library.MetaStoreError])
    await assert.rejects(client.create("services/a", "2"), isInstanceOf(type));

  await client.txn({ if: [compare.version("services/a").equals(1)], then: [op.put("services/b", "2")] });
  const keys = [];
  for await (const kv of client.list(prefix("services/"))) keys.push(kv.keyString());
  assert.deepEqual(keys, ["services/a", "services/b"]);

  const mirror = await client.mirror("services/", json());
  const changed = once(mirror, "change");
  await client.atomic(async (tx) => tx.put("services/a", `${(await tx.get("services/a")).string()}0`));
  await changed;
  assert.equal(mirror.get("a"), 10);
  mirror.close();

  await client.withLock("job", async (lock) => {
    await lock.put("report", "done");
    await assert.rejects(client.lock("job", { waitMs: 0 }), isInstanceOf(library.LockTimeoutError));
  });

  const session = client.session();
  await session.register("workers/a", "idle");
  await session.close();
  assert.equal(await client.get("workers/a"), undefined);
  assert.equal((await client.delete(prefix("services/"))).deleted, 2);
  return "passed";
}
