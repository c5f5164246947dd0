/** Checks `history`, `changes` and `diff` in chosen cases. test/integration/history/model.test.ts checks random histories. */

import assert from "node:assert/strict";
import {
  allKeys,
  type ChangesOptions,
  type HistoryOptions,
  type Namespace,
  op,
  prefix,
} from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { compactAll } from "./follow-fixture.ts";
import { forEachServer } from "./servers.ts";

async function historyOf(store: Namespace, key: string, options?: HistoryOptions): Promise<string[]> {
  const lines: string[] = [];
  for await (const item of store.history(key, options))
    lines.push(item.type === "put" ? `put ${item.kv.string()}` : item.type);
  return lines;
}

async function changesOf(store: Namespace, options: ChangesOptions): Promise<string[]> {
  const lines: string[] = [];
  for await (const { type, kv, previous } of store.changes(allKeys, options))
    lines.push(`${type} ${kv.keyString()} ${previous?.string() ?? "-"}`);
  return lines;
}

forEachServer("history, changes and diff", (server) => {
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

  const hasChangeLog = server.kind === "metastore";

  it(`history() ${hasChangeLog ? "continues after" : "reports"} a compaction that happens while it is reading`, async () => {
    const store = server.connect();
    const { revision } = await store.put("k", "1");
    for (const value of ["2", "3"]) await store.put("k", value);
    const types: string[] = [];
    for await (const item of store.history("k")) {
      types.push(item.type);
      await compactAll(server.connectAsRoot());
    }
    assert.deepEqual(types, hasChangeLog ? ["put", "put", "put"] : ["put", "compacted"]);
    await assert.rejects(store.kv.compact(revision, { forget: true, physical: true }), TypeError);
    if (hasChangeLog) await server.connectAsRoot().kv.compact(revision + 2, { forget: true });
    await assert.rejects(historyOf(store, "k", { revision }), { etcdCode: "compacted" });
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

  it("changes() yields the events of exactly the given revisions and ends, whether or not later events exist", async () => {
    const store = server.connect();
    const { revision: from } = await store.put("a", "1");
    await store.txn({ then: [op.put("a", "2"), op.put("b", "1")] });
    await store.delete(allKeys);
    const to = (await server.connectAsRoot().put("unrelated", "")).revision;
    assert.deepEqual(await changesOf(store, { from: from + 1, to: from + 1 }), ["put a -", "put b -"]);
    const all = ["put a -", "put a 1", "put b -", "delete a 2", "delete b 1"];
    assert.deepEqual(await changesOf(store, { from, to, previous: true }), all);
    await store.put("a", "later");
    assert.deepEqual(await changesOf(store, { from, to, previous: true }), all);
    assert.deepEqual(await changesOf(store, { from: to, to: from }), []);
    await assert.rejects(changesOf(store, { from, to: to + 10 }), { etcdCode: "futureRevision" });
  });

  it("changes() reads what a compaction has left, and throws instead of leaving out a previous value", async () => {
    const store = server.connect();
    await store.put("k", "1");
    const { revision: from } = await store.put("k", "2");
    const { revision: to } = await store.put("k", "3");
    await server.connectAsRoot().kv.compact(from, { physical: true });
    assert.deepEqual(await changesOf(store, { from, to }), ["put k -", "put k -"]);
    assert.deepEqual(await changesOf(store, { from: to, to, previous: true }), ["put k 2"]);
    const name = "CompactedError";
    if (hasChangeLog) {
      assert.deepEqual(await changesOf(store, { from: from - 1, to, previous: true }), [
        "put k -",
        "put k 1",
        "put k 2",
      ]);
      await server.connectAsRoot().kv.compact(from, { forget: true });
    }
    await assert.rejects(changesOf(store, { from: from - 1, to }), {
      name,
      compactRevision: hasChangeLog ? to : from,
    });
    await assert.rejects(changesOf(store, { from, to, previous: true }), { name, compactRevision: to });
  });

  it("changes() yields all events of a revision that arrives in fragments", async () => {
    const store = server.connect();
    for (let index = 0; index < 8; index++) await store.put(`k${index}`, "v".repeat(500_000));
    const { revision } = await store.delete(allKeys);
    assert.equal((await changesOf(store, { from: revision, to: revision, previous: true })).length, 8);
  });

  it("changes() throws instead of ending early when it is aborted", async () => {
    const store = server.connect();
    const { revision: from } = await store.put("k", "1");
    const { revision: to } = await store.put("k", "2");
    const controller = new AbortController();
    const events = store.changes("k", { from, to, signal: controller.signal })[Symbol.asyncIterator]();
    await events.next();
    controller.abort();
    await assert.rejects(events.next(), { code: "CANCELLED" });
  });

  it("diff() keeps comparing the same two revisions across several pages, even while the keys are being deleted", async () => {
    const store = server.connect();
    const keys = Array.from({ length: 100 }, (_, index) => `k${100 + index}`);
    const writeAll = (value: string) => store.txn({ then: keys.map((key) => op.put(key, value)) });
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

  if (hasChangeLog) {
    it("diff() and reads at a time reach a compacted state, but a read at its revision fails as in etcd", async () => {
      const store = server.connect();
      const keys = Array.from({ length: 100 }, (_, index) => `k${100 + index}`);
      const { revision } = (await store.txn({ then: keys.map((key) => op.put(key, "old")) })).header;
      const at = (await store.commitTimes([revision]))[0]!;
      // Writes that closely follow each other share their commit time.
      await until(async () => (await store.commitTimes([(await store.put("z", "")).revision]))[0]! > at);
      await store.delete(allKeys);
      await compactAll(server.connectAsRoot());
      const removed: string[] = [];
      for await (const { key } of store.diff(prefix("k"), { from: revision })) removed.push(key);
      assert.deepEqual(removed, keys);
      const counts: number[] = [];
      for await (const { count } of store.list(prefix("k"), { at }).pages()) counts.push(count);
      assert.deepEqual(counts, [100, 100]);
      assert.equal((await store.get("k100", { at }))?.string(), "old");
      await assert.rejects(store.get("k100", { revision }), { etcdCode: "compacted" });
    });
  }

  it("diff() rejects a missing or zero 'from' revision, because etcd treats revision 0 as the current revision", () => {
    const store = server.connect();
    assert.throws(() => store.diff(allKeys, { from: 0 }), TypeError);
    assert.throws(() => store.diff(allKeys, {} as never), TypeError);
  });
});
