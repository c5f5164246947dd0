/** Checks that rollbacks and reverts keep other clients' changes, can be resumed, and report exactly. */

import assert from "node:assert/strict";
import { appendFileSync, statSync, truncateSync } from "node:fs";
import { assertSameCluster, PlanFile, planRevert, planRollback } from "../../../src/cli/plan/index.ts";
import { Journal } from "../../../src/cli/plan/journal.ts";
import { Plan } from "../../../src/cli/plan/plan.ts";
import { Spool } from "../../../src/cli/transfer/index.ts";
import { allKeys, type MetaStoreClient, op } from "../../../src/client/index.ts";
import { readAll } from "../../contract/client/follow-fixture.ts";
import { forEachServer } from "../../contract/client/servers.ts";
import { loseNextResponse, outcomesOf, write } from "./fixture.ts";

forEachServer("The plans of rollback and revert", (server) => {
  let store: MetaStoreClient;
  let spool: Spool;
  beforeEach(() => {
    store = server.connect();
    spool = new Spool();
  });
  afterEach(() => spool.close());

  async function putAll(keys: Iterable<string>, value: string): Promise<number> {
    const operations = [...keys].map((key) => op.put(key, value));
    const transaction = store.txn().do(...operations);
    return (await transaction.commit()).header.revision;
  }
  const contents = async () => Object.fromEntries(await readAll(store));
  const currentRevision = async () => (await store.kv.range("a")).header.revision;
  const rollback = (to: number) => planRollback(store, { target: allKeys, spool, to });
  const revert = (from: number, to = from) => planRevert(store, { target: allKeys, spool, from, to });
  const compact = async () => server.connectAsRoot().kv.compact(await currentRevision(), { physical: true });

  /** Returns the journal of a plan that restores the deleted keys. */
  async function restoring(keys: Iterable<string>): Promise<Journal> {
    await putAll(keys, "old");
    return new Journal((await revert((await store.delete(allKeys)).revision))!);
  }

  it("skips the keys that another client changes after the planning, and writes the others", async () => {
    const to = await putAll("abcde", "old");
    await putAll("abcdef", "new");
    const plan = await rollback(to);
    await putAll("bfg", "theirs");
    await store.delete("c");
    await store.put("d", "old");
    const expected = ["overwrite a", "conflict b", "conflict c", "unchanged d", "overwrite e", "conflict f"];
    assert.deepEqual(await write(store, plan), expected);
    assert.deepEqual(await contents(), {
      a: "old",
      b: "theirs",
      d: "old",
      e: "old",
      f: "theirs",
      g: "theirs",
    });
  });

  it("skips a key that had a lease, has one, or gets one after the planning", async () => {
    const { id: lease } = await store.leases.grant(600);
    await store.put("a", "old", { lease });
    const to = await putAll("bc", "old");
    await store.delete("a");
    await putAll("bc", "new");
    await store.put("lock", "held", { lease });
    const plan = await rollback(to);
    await store.put("b", "new", { lease });
    assert.deepEqual(await write(store, plan), ["leased a", "leased b", "overwrite c", "leased lock"]);
    assert.deepEqual(await contents(), { b: "new", c: "old", lock: "held" });
  });

  it("writes 128 keys in one revision, and knows that 129 keys need two", async () => {
    const keys = Array.from({ length: 128 }, (_, index) => `k${index}`);
    const to = await putAll(keys, "old");
    for (const transactions of [1, 2]) {
      if (transactions === 2) await store.put("extra", "");
      const base = await putAll(keys, "new");
      const plan = await rollback(to);
      assert.equal(plan!.fitsOneTransaction, transactions === 1);
      await write(store, plan);
      assert.equal(await currentRevision(), base + transactions);
    }
  });

  it("restores values that exceed one request, although the history is compacted after the planning", async () => {
    await store.put("a", "a".repeat(900_000));
    const { revision } = await store.put("b", "b".repeat(900_000));
    await store.delete(allKeys);
    const plan = await rollback(revision);
    await compact();
    assert.deepEqual(await write(store, plan, { isStale: true }), ["create a", "create b"]);
    assert.equal((await store.get("b"))?.string(), "b".repeat(900_000));
  });

  it("makes no plan for a target without keys, and rejects a revision that does not exist yet", async () => {
    const { revision } = await store.put("app/a", "");
    const options = { target: "app/", spool, from: revision, to: revision };
    assert.deepEqual(
      [await planRollback(store, options), await planRevert(store, options)],
      [undefined, undefined],
    );
    await assert.rejects(rollback(1e9), { name: "UsageError" });
    await assert.rejects(revert(1e9), { name: "UsageError" });
  });

  it("reverts a deletion except for keys that were created again, even if they are deleted again", async () => {
    await putAll("abc", "old");
    const { revision } = await store.delete(allKeys);
    await putAll("bcd", "hotfix");
    await store.delete("c");
    assert.deepEqual(await write(store, await revert(revision)), ["create a", "conflict b", "conflict c"]);
    assert.deepEqual(await contents(), { a: "old", b: "hotfix", d: "hotfix" });
  });

  it("reverts a range to the state before it, and finds nothing to do the second time", async () => {
    await putAll("ab", "old");
    const from = await putAll("abcd", "first");
    await store.delete("d");
    await store.put("b", "old");
    const to = await putAll("a", "second");
    await putAll("bd", "later");
    assert.deepEqual(await write(store, await revert(from, to)), ["overwrite a", "delete c"]);
    assert.deepEqual(await contents(), { a: "old", b: "later", d: "later" });
    assert.deepEqual(await write(store, await revert(from, to)), []);
  });

  it("does not create a key that another client created and deleted while the user was asked", async () => {
    const journal = await restoring("ab");
    await store.put("a", "theirs");
    await store.delete("a");
    assert.deepEqual(await write(store, journal, { isStale: true }), ["conflict a", "create b"]);
  });

  it("counts a write whose response was lost as its own, and keeps the changes made after it", async () => {
    const journal = await restoring("ab");
    loseNextResponse(store, async (commit) => {
      await commit();
      await store.delete(allKeys);
    });
    assert.deepEqual(await write(store, journal), ["create a", "create b"]);
    assert.deepEqual(await contents(), {});
  });

  it("repeats a write that was lost, and does not count another client's equal write as its own", async () => {
    const journal = await restoring("ab");
    loseNextResponse(store, () => store.put("a", "old"));
    assert.deepEqual(await write(store, journal), ["unchanged a", "create b"]);
  });

  it("recognizes a write whose response was lost by its values, if the history is compacted", async () => {
    const journal = await restoring("ab");
    loseNextResponse(store, async (commit) => {
      await commit();
      await store.put("c", "");
      await compact();
    });
    assert.deepEqual(await write(store, journal), ["create a", "create b"]);
  });

  it("reports an unknown outcome if a compaction has removed the evidence, and repeats it on request", async () => {
    const journal = await restoring("a");
    loseNextResponse(store, async (commit) => {
      await commit();
      await store.delete("a");
      await compact();
    });
    assert.deepEqual([await write(store, journal), await contents()], [["unknown a"], {}]);
    assert.deepEqual(await write(store, journal, { repeatsUnknown: true }), ["create a"]);
  });

  it("resumes from a private file whose last line was cut off, and rejects a file without all steps", async () => {
    const journal = await restoring(["a", "b\u00e9"]);
    const file = PlanFile.create(journal, { command: "revert", note: "test", namespace: "" });
    const { size, mode } = statSync(file.path);
    try {
      loseNextResponse(store, (commit) => commit());
      await assert.rejects(write(store, journal, { retryMs: 0 }), { outcome: "unknown" });
      assert.deepEqual(outcomesOf(journal), ["unknown a", "unknown b\xc3\xa9"]);
      appendFileSync(file.path, '\n{"outcomes":[[0,');
      await store.put("a", "theirs");
      const { journal: loaded } = await PlanFile.load(file.path, spool);
      await assertSameCluster(store, loaded);
      assert.deepEqual(await write(store, loaded, { isStale: true }), ["create a", "create b\xc3\xa9"]);
      assert.deepEqual([(await store.get("a"))?.string(), mode & 0o077], ["theirs", 0]);
      truncateSync(file.path, size - 30);
      await assert.rejects(PlanFile.load(file.path, spool), /is incomplete/);
    } finally {
      file.remove();
    }
  });

  it("neither writes nor resumes a plan of another cluster, another history or a later revision", async () => {
    const { plan } = await restoring("a");
    for (const [base, change] of [
      [{ clusterId: "1" }, "ID changed from 1 to"],
      [{ revision: plan.base.revision + 9 }, "revision decreased"],
      ...(plan.base.historyId ? [[{ historyId: "1" }, "history changed from 1 to"] as const] : []),
    ] as const) {
      const other = new Plan(spool, { ...plan.base, ...base });
      for (const step of plan) other.addStep(step);
      const file = PlanFile.create(new Journal(other), { command: "revert", note: "test", namespace: "" });
      const { journal } = await PlanFile.load(file.path, spool).finally(() => file.remove());
      const expected = {
        exitCode: 6,
        message: new RegExp(`restored, recovered or created again.*${change}`),
      };
      await assert.rejects(assertSameCluster(store, journal), expected);
      await assert.rejects(write(store, journal, { isStale: true }), expected);
      assert.deepEqual(await contents(), {});
    }
  });

  it("stops if the response to a write is from another cluster than the plan", async () => {
    const { plan } = await restoring("a");
    const other = new Plan(spool, { ...plan.base, clusterId: "1" });
    for (const step of plan) other.addStep(step);
    await assert.rejects(write(store, other), { exitCode: 6, message: /may lack the keys/ });
  });
});
