/** The tests that every implementation of `ObjectStore` must pass. */

import assert from "node:assert/strict";
import { collect, compareKeys, type ObjectStore } from "../../../src/cli/archive/store/index.ts";

export async function keysIn(store: ObjectStore, prefix = ""): Promise<string[]> {
  const keys = [];
  for await (const { key } of store.list(prefix)) keys.push(key);
  return keys;
}

/** Declares the tests. `open` returns the store with this name, which is empty at first. */
export function describeStoreContract(open: (name: string) => Promise<ObjectStore>): void {
  it("stores, replaces, lists and deletes objects whose keys have unusual characters", async () => {
    const store = await open("odd keys+");
    const keys = [
      "a b",
      "a+b",
      "a%20b",
      "a/b",
      "a-b",
      "ü/😀",
      "ü/\uff5e",
      `&<>'"`,
      "?x=1#y",
      "(*)!~",
      "&amp;",
    ];
    for (const key of keys) for (const text of ["old", key]) await store.put(key, Buffer.from(text));
    const listed = [];
    for await (const object of store.list("")) listed.push(object);
    assert.deepEqual(
      listed,
      keys.toSorted(compareKeys).map((key) => ({ key, sizeBytes: Buffer.byteLength(key) })),
    );
    for (const key of keys) assert.equal(String(await collect(store.get(key))), key);
    assert.deepEqual(await keysIn(store, "a+"), ["a+b"]);
    assert.deepEqual(await keysIn(store, "ü/😀"), ["ü/😀"]);
    for (const key of [...keys, "never-stored"]) await store.delete(key);
    assert.deepEqual(await keysIn(store), []);
  });

  it("neither lists nor deletes the objects of a store whose name starts with its own", async () => {
    const [prod, prod2] = [await open("prod"), await open("prod2")];
    await prod2.put("a", Buffer.alloc(0));
    assert.deepEqual(await keysIn(prod), []);
    await prod.delete("2/a");
    await assert.rejects(prod.delete("../prod2/a"), /not a valid location/);
    assert.equal((await collect(prod2.get("a"))).length, 0);
  });

  it("reports a missing object with its location", async () => {
    const store = await open("missing");
    await assert.rejects(collect(store.get("a/b")), {
      reason: "objectMissing",
      message: /cannot read .*missing\/a\/b/,
    });
  });

  it("keeps the old object if the stream of a new one fails or is cancelled", async () => {
    const store = await open("broken");
    await store.put("a", Buffer.from("old"));
    const controller = new AbortController();
    async function* body(end: () => void): AsyncGenerator<Uint8Array> {
      yield Buffer.from("new");
      end();
    }
    await assert.rejects(
      store.put(
        "a",
        body(() => assert.fail("source failed")),
      ),
      /source failed/,
    );
    await assert.rejects(
      store.put(
        "a",
        body(() => controller.abort(new Error("cancelled"))),
        controller.signal,
      ),
      /cancelled/,
    );
    assert.deepEqual(await keysIn(store), ["a"]);
    assert.equal(String(await collect(store.get("a"))), "old");
  });
}
