/** Checks `follow`: current values, changes, and recovery from outages and compactions. */

import assert from "node:assert/strict";
import { z } from "zod";
import {
  allKeys,
  type InvalidValueError,
  json,
  type Namespace,
  op,
  prefix,
} from "../../../src/client/index.ts";
import { compactAll, describeEvent, Follower, Gate } from "./follow-fixture.ts";
import { forEachServer } from "./servers.ts";

/** Returns the next `count` values of an iterator. */
async function take<T>(iterator: AsyncIterator<T, void>, count: number): Promise<T[]> {
  const values: T[] = [];
  while (values.length < count) values.push((await iterator.next()).value as T);
  return values;
}

const putMany = (store: Namespace, keys: readonly string[]) =>
  store.txn({ then: keys.map((key) => op.put(key, "1")) });

forEachServer("Following a key range", (server) => {
  let gate: Gate;
  beforeEach(async () => {
    gate = await Gate.start(server.process.endpoint);
  });
  afterEach(() => gate.stop());

  it("follow() yields the current values of a key range, a 'synced' marker, and then each change with its revision", async () => {
    const store = server.connect();
    const first = await store.put("a/1", "one");
    const listed = await store.put("b", "outside");
    const changes = store.follow(prefix("a/"));
    const events = await take(changes, 2);
    const second = await store.put("a/2", "two");
    await store.delete("a/1");
    events.push(...(await take(changes, 2)));
    assert.deepEqual(events.map(describeEvent), ["put a/1=one", "synced", "put a/2=two", "delete a/1"]);
    assert.deepEqual(
      events.map(({ revision }) => revision),
      [first.revision, listed.revision, second.revision, second.revision + 1],
    );
  });

  it("follow() yields every change that it missed during an outage, without rereading all keys, if nothing was compacted", async () => {
    const store = server.connect();
    await store.put("a", "1");
    const follower = new Follower(server.connect({ endpoints: gate.endpoint }));
    await follower.expect("put a=1", "synced");
    gate.shut();
    await store.put("a", "2");
    await store.put("a", "3");
    gate.open();
    await follower.expect("put a=2", "put a=3");
  });

  it("follow() yields only the net change of each key, and then a 'synced' marker, if the events that it missed were compacted", async () => {
    const store = server.connect();
    await putMany(store, ["changed", "deleted", "kept"]);
    const follower = new Follower(server.connect({ endpoints: gate.endpoint }));
    await follower.expect("put changed=1", "put deleted=1", "put kept=1", "synced");
    gate.shut();
    await store.put("changed", "2");
    await store.put("changed", "3");
    await store.delete("deleted");
    await store.put("new", "1");
    await compactAll(server.connectAsRoot());
    gate.open();
    await follower.expect("put changed=3", "put new=1", "delete deleted", "synced");
  });

  it("follow() yields each existing key only once, even if a compaction interrupts its initial paginated read", async () => {
    const store = server.connect();
    const keys = Array.from({ length: 100 }, (_, index) => `${100 + index}`);
    await putMany(store, keys);
    const changes = store.follow(allKeys);
    const events = await take(changes, 1);
    await store.delete("100");
    await store.delete("199");
    await compactAll(server.connectAsRoot());
    events.push(...(await take(changes, 100)));
    const puts = keys.slice(0, -1).map((key) => `put ${key}=1`);
    assert.deepEqual(events.map(describeEvent), [...puts, "delete 100", "synced"]);
  });

  it("follow() keeps waiting for the server during an outage that is longer than the client's timeout", async () => {
    await server.connect().put("a", "1");
    gate.shut();
    const reader = server.connect({ endpoints: gate.endpoint, timeoutMs: 500 });
    const follower = new Follower(reader);
    await assert.rejects(reader.get("a"));
    await assert.rejects(reader.get("a"));
    gate.open();
    await follower.expect("put a=1", "synced");
  });

  it("follow() does not buffer every change for a slow consumer, but still delivers the latest value", async () => {
    const store = server.connect();
    const changes = store.follow("big");
    await take(changes, 1);
    const count = 24;
    for (let index = 1; index <= count; index++) await store.put("big", Buffer.alloc(1024 * 1024, index));
    // This watch shares the follower's stream, so its event arrives after everything that was sent to the follower.
    const marker = store.watch("marker");
    await marker.created;
    await store.put("marker", "");
    for await (const _ of marker) break;
    await compactAll(server.connectAsRoot());
    const seen: number[] = [];
    for await (const change of changes) {
      if (change.type === "synced") break;
      seen.push(change.kv.value[0]!);
    }
    assert.ok(seen.length < count, `the follower buffered ${seen.length} values`);
    assert.equal(seen.at(-1), count);
  });

  it("following a key range ends without an error when the AbortSignal is aborted or the client is closed", async () => {
    const store = server.connect();
    const controller = new AbortController();
    for (const end of [() => controller.abort(), () => store.close()]) {
      const changes = store.follow(allKeys, controller.signal.aborted ? {} : { signal: controller.signal });
      await take(changes, 1);
      const pending = changes.next();
      await end();
      assert.equal((await pending).done, true);
    }
    await assert.rejects(store.follow(allKeys).next(), /the client is closed/);
  });

  it("following a key range throws an error that names the range if the user may not read it", async () => {
    const changes = server.connect({ namespace: "forbidden/" }).follow(prefix("a/"));
    await assert.rejects(changes.next(), {
      code: "PERMISSION_DENIED",
      operation: "follow",
      key: "forbidden/a/",
    });
  });

  it("follow() throws for invalid arguments when it is called, not when it is iterated", () => {
    const store = server.connect();
    assert.throws(() => store.follow(7 as never), TypeError);
    assert.throws(() => store.follow("a", { onInvalid: () => 0 } as never), /unknown option "onInvalid"/);
  });

  it("following a typed view of keys throws InvalidValueError if a stored value cannot be parsed", async () => {
    const store = server.connect();
    const { revision } = await store.put("n/a", "1");
    const changes = store.view("n/", json(z.number())).follow();
    assert.deepEqual(await take(changes, 2), [
      { type: "put", key: "a", value: 1, revision },
      { type: "synced", revision },
    ]);
    await store.put("n/b", "{");
    await assert.rejects(changes.next(), { name: "InvalidValueError", key: `${server.namespace}n/b` });
  });

  it("following a typed view of keys reports and skips a value that cannot be parsed if an onInvalid callback is set", async () => {
    const store = server.connect();
    await store.put("n/a", "{");
    const { revision } = await store.put("n/b", "2");
    const errors: InvalidValueError[] = [];
    const changes = store.view("n/", json(z.number())).follow({ onInvalid: (error) => errors.push(error) });
    assert.deepEqual(await take(changes, 1), [{ type: "put", key: "b", value: 2, revision }]);
    assert.deepEqual(
      errors.map(({ key }) => key),
      [`${server.namespace}n/a`],
    );
  });
});
