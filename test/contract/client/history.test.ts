/** Checks `history` and `diff` in chosen cases. test/integration/history/model.test.ts checks random histories. */

import assert from "node:assert/strict";
import { allKeys, type HistoryOptions, type Namespace, op } from "../../../src/client/index.ts";
import { compactAll } from "./follow-fixture.ts";
import { forEachServer } from "./servers.ts";

async function historyOf(store: Namespace, key: string, options?: HistoryOptions): Promise<string[]> {
  const lines: string[] = [];
  for await (const item of store.history(key, options))
    lines.push(item.type === "put" ? `put ${item.kv.string()}` : item.type);
  return lines;
}

forEachServer("history and diff", (server) => {
  it("history() lists the changes of a key that was deleted and recreated, newest first, and nothing for a key that never existed", async () => {
    const store = server.connect();
    await store.put("k", "1");
    await store.delete("k");
    const { revision } = await store.put("k", "2");
    await store.put("k", "3");
    await store.delete("k");
    await store.put("other", "x");
    assert.deepEqual(await historyOf(store, "k"), ["delete", "put 3", "put 2", "delete", "put 1"]);
    assert.deepEqual(await historyOf(store, "k", { revision }), ["put 2", "delete", "put 1"]);
    assert.deepEqual(await historyOf(store, "never"), []);
  });

  it("history() reports a compaction that happens while it is reading a key's past versions", async () => {
    const store = server.connect();
    await store.put("k", "1");
    await store.put("k", "2");
    const types: string[] = [];
    for await (const item of store.history("k")) {
      types.push(item.type);
      await compactAll(server.connectAsRoot());
    }
    assert.deepEqual(types, ["put", "compacted"]);
    await assert.rejects(historyOf(store, "k", { revision: 2 }), { etcdCode: "compacted" });
  });

  it("history() throws instead of returning only some of a key's versions when it is aborted or its client is closed", async () => {
    const store = server.connect();
    await store.put("k", "1");
    const controller = new AbortController();
    for (const stop of [() => controller.abort(), () => store.destroy()]) {
      const options = controller.signal.aborted ? {} : { signal: controller.signal };
      const items = store.history("k", options)[Symbol.asyncIterator]();
      await items.next();
      stop();
      await assert.rejects(items.next(), { code: "CANCELLED" });
    }
  });

  it("diff() keeps comparing the same two revisions across several pages, even while the keys are being deleted", async () => {
    const store = server.connect();
    const keys = Array.from({ length: 100 }, (_, index) => `k${100 + index}`);
    const writeAll = (value: string) =>
      store
        .txn()
        .do(...keys.map((key) => op.put(key, value)))
        .commit();
    const from = (await writeAll("old")).header.revision;
    await writeAll("new");
    const seen: string[] = [];
    for await (const { type, key } of store.diff(allKeys, { from })) {
      if (seen.push(`${type} ${key}`) === 1) await store.delete(allKeys);
    }
    assert.deepEqual(
      seen,
      keys.map((key) => `changed ${key}`),
    );
  });

  it("diff() rejects a missing or zero 'from' revision, because etcd treats revision 0 as the current revision", () => {
    const store = server.connect();
    assert.throws(() => store.diff(allKeys, { from: 0 }), TypeError);
    assert.throws(() => store.diff(allKeys, {} as never), TypeError);
  });
});
