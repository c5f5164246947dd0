/** Checks that rollbacks and undos keep other clients' changes, can be resumed, and report exactly. */

import assert from "node:assert/strict";
import { appendFileSync, statSync, truncateSync } from "node:fs";
import { PastStore } from "../../../src/cli/past/past-store.ts";
import { PlanFile, SpillFile } from "../../../src/cli/plans/index.ts";
import { parseChoice, planRollback } from "../../../src/cli/undo/index.ts";
import type { SelectionFlagValues } from "../../../src/cli/undo/selection-arguments.ts";
import { allKeys, type MetaStoreClient, MetaStoreError, op } from "../../../src/client/index.ts";
import { assertSameCluster } from "../../../src/commands/resume.ts";
import { Journal } from "../../../src/plan/journal.ts";
import { Plan } from "../../../src/plan/plan.ts";
import { ambiguousTimeError } from "../../../src/server/state/commit-times.ts";
import { isComplete, ofKind, planUndo } from "../../../src/undo/index.ts";
import { readAll } from "../../contract/client/follow-fixture.ts";
import { forEachServer } from "../../contract/client/servers.ts";
import { loseNextResponse, outcomesOf, write } from "./fixture.ts";

const purpose = { command: "undo", note: "test", operation: undefined, namespace: "" };

forEachServer("The plans of rollback and undo", (server) => {
  let store: MetaStoreClient;
  let spillFile: SpillFile;
  beforeEach(() => {
    store = server.connect();
    spillFile = new SpillFile();
  });
  afterEach(() => spillFile.close());

  async function putAll(keys: Iterable<string>, value: string): Promise<number> {
    const operations = [...keys].map((key) => op.put(key, value));
    const transaction = store.txn({ then: operations });
    return (await transaction).header.revision;
  }
  const contents = async () => Object.fromEntries(await readAll(store));
  const currentRevision = async () => (await store.kv.range("a")).header.revision;
  const rollback = async (rev: number) =>
    (await planRollback(await PastStore.open({ client: store }), allKeys, { rev }, spillFile)).plan;
  const select = async (flags: SelectionFlagValues, ...prefixes: string[]) => {
    const choice = parseChoice(
      prefixes.map((each) => Buffer.from(each)),
      flags,
    );
    return planUndo(await PastStore.open({ client: store }), choice, { lists: spillFile });
  };
  const undo = async (from: number, to = from) => (await select({ rev: `${from}..${to}` })).plan;
  /** Erases the history, as every compaction of etcd does. */
  const compact = async () =>
    server
      .connectAsRoot()
      .kv.compact(
        await currentRevision(),
        server.kind === "metastore" ? { forget: true } : { physical: true },
      );

  /** Returns the journal of a plan that restores the deleted keys. */
  async function restoring(keys: Iterable<string>): Promise<Journal> {
    await putAll(keys, "old");
    return new Journal((await undo((await store.delete(allKeys)).revision))!);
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

  it("restores a lease that is alive, and skips an ended lease and a key to delete that has one", async () => {
    const [{ id: lease }, { id: ended }] = [await store.leases.grant(600), await store.leases.grant(600)];
    await store.put("a", "old", { lease });
    await store.put("ended", "old", { lease: ended });
    const to = await putAll("bc", "old");
    await store.delete("a");
    await store.leases.revoke(ended);
    await store.put("b", "new");
    await store.put("c", "new", { lease });
    await store.put("lock", "held", { lease });
    const plan = await rollback(to);
    await store.put("b", "new", { lease });
    assert.deepEqual(await write(store, plan), [
      "create a",
      "leased ended",
      "leased b",
      "overwrite c",
      "leased lock",
    ]);
    assert.deepEqual(await contents(), { a: "old", b: "new", c: "old", lock: "held" });
    assert.deepEqual([(await store.get("a"))?.lease, (await store.get("c"))?.lease], [lease, 0n]);
  });

  it("gives a lock neither to a holder that has released it nor back to the previous holder", async () => {
    const [{ id: first }, { id: second }] = [await store.leases.grant(600), await store.leases.grant(600)];
    await store.put("leader", "first", { lease: first });
    const { revision } = await store.put(`lock/${first.toString(16)}`, "", { lease: first });
    await store.delete(allKeys);
    await store.put("leader", "second", { lease: second });
    const expected = ["leased leader", `leased lock/${first.toString(16)}`];
    assert.deepEqual(await write(store, await rollback(revision)), expected);
    assert.deepEqual(await write(store, await undo(revision + 1, revision + 2)), expected);
  });

  it("writes the keys in the order in which they were first created", async () => {
    for (const key of ["namespace", "deployment", "config"]) await store.put(key, "");
    await store.put("namespace", "changed");
    const plan = await undo((await store.delete(allKeys)).revision);
    assert.deepEqual(await write(store, plan), ["create namespace", "create deployment", "create config"]);
  });

  it("writes a namespace of Kubernetes last if it is missing, and first if it is terminating", async () => {
    const keys = [
      "/registry/namespaces/gone",
      "/registry/namespaces/terminating",
      "/registry/secrets/gone/a",
    ] as const;
    const object = (metadata: object) => JSON.stringify({ apiVersion: "v1", kind: "Any", metadata });
    for (const key of keys) await store.put(key, object({ uid: key }));
    const marked = object({ uid: keys[1], deletionTimestamp: "2027" });
    const mistake = store.txn({ then: [op.delete(keys[0]), op.put(keys[1], marked), op.delete(keys[2])] });
    const plan = await undo((await mistake).header.revision);
    assert.deepEqual(await write(store, plan, { controllerManager: "confirmed" }), [
      `overwrite ${keys[1]}`,
      `create ${keys[2]}`,
      `create ${keys[0]}`,
    ]);
  });

  it("undoes a change again after its undo was undone", async () => {
    await putAll("ab", "old");
    const mistake = (await store.txn({ then: [op.put("a", "bad"), op.delete("b")] })).header.revision;
    for (const revision of [mistake, mistake + 1]) {
      const { plan, operation } = await select({ rev: String(revision) });
      await write(store, plan, { operation });
    }
    assert.deepEqual(await write(store, await undo(mistake)), ["overwrite a", "create b"]);
  });

  it("selects the keys of several prefixes that pass the patterns", async () => {
    const rev = String(await putAll(["a/db/x", "a/db/secret", "a/web", "b/db/y", "c/db/z"], ""));
    const patterns = { match: [Buffer.from("*/db/*")], exclude: [Buffer.from("*secret")] };
    const planned = await select({ rev, ...patterns }, "a/", "a/db/", "b/");
    assert.deepEqual(await write(store, planned.plan), ["delete a/db/x", "delete b/db/y"]);
  });

  if (server.kind === "metastore") {
    it("undoes only one author's changes, and counts the keys of each author", async () => {
      const other = server.connectAsRoot().namespace(server.namespace);
      const rev = `${(await putAll("abc", "old")) + 1}..`;
      await putAll("abc", "bad");
      for (const key of "bcd") await other.put(key, "theirs");
      await putAll("c", "bad again");
      assert.deepEqual([...(await select({ rev }))!.authors].sort(), [
        ["app", 3],
        ["root", 3],
      ]);
      const { plan, authors } = (await select({ rev, by: ["app"] }))!;
      assert.deepEqual(
        [await write(store, plan), [...authors]],
        [["overwrite a", "conflict b", "overwrite c"], [["app", 2]]],
      );
      assert.deepEqual(await contents(), { a: "old", b: "theirs", c: "theirs", d: "theirs" });
    });

    it("undoes an ID although a correction of the clock has made the times around it ambiguous", async () => {
      await store.put("a", "", { note: "deploy" });
      const { revision } = await store.put("b", "", { note: "deploy" });
      const { grpc, message } = ambiguousTimeError(0, [1, revision]);
      store.revisionAt = () =>
        Promise.reject(new MetaStoreError({ grpc, message, endpoint: "", outcome: "not-applied" }));
      const { plan, caveats } = await select({}, String(revision));
      const neighbours = ofKind(caveats, "neighbours").flatMap(({ sets }) => sets);
      assert.deepEqual([await write(store, plan), neighbours.length], [["delete b"], 1]);
    });

    it("selects a note by whole words", async () => {
      await store.put("a", "", { note: "OPS-11: pool" });
      await store.put("b", "", { note: "OPS-112" });
      assert.deepEqual(await write(store, (await select({ note: "OPS-11" })).plan), ["delete a"]);
    });

    it("restores a key that has expired because the mistake gave it a lease", async () => {
      await store.put("a", "old");
      const { revision } = await store.put("a", "bad", { lease: (await store.leases.grant(1)).id });
      for await (const _ of store.watch("a", { startRevision: revision + 1 })) break;
      assert.deepEqual(await write(store, await undo(revision)), ["create a"]);
    });
  }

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

  it("makes no plan for a prefix without changes, and rejects a revision that does not exist yet", async () => {
    const { revision } = await store.put("app/a", "");
    await assert.rejects(select({ rev: String(revision) }, "other/"), {
      problem: { kind: "nothingSelected" },
    });
    await assert.rejects(rollback(1e9), { name: "UsageError" });
    await assert.rejects(undo(1e9), { problem: { kind: "futureRevision", latest: revision } });
  });

  // On etcd, such a deletion cannot be distinguished from an undo. See "Recorded facts" in src/history/DESIGN.md.
  // The deletions have their own note, because a job that creates a key and deletes it again has taken back its own write.
  const deletedAgain =
    server.kind === "etcd"
      ? { action: "create", author: "another client" }
      : { action: "conflict", author: "app" };
  const laterAuthorsOf = (plan: Plan, key: string) =>
    [...plan].find((step) => step.key === key)?.laterAuthors;

  it("undoes a deletion except for keys that were created again, and reports those that were deleted again", async () => {
    await putAll("abc", "old");
    const { revision } = await store.delete(allKeys);
    await putAll("bcd", "hotfix");
    await store.delete("c", { note: "retired" });
    const plan = await undo(revision);
    const outcomes = ["create a", "conflict b", `${deletedAgain.action} c`];
    assert.deepEqual(await write(store, plan), outcomes);
    assert.deepEqual(laterAuthorsOf(plan, "c"), [deletedAgain.author]);
    assert.deepEqual(await contents(), {
      a: "old",
      b: "hotfix",
      d: "hotfix",
      ...(server.kind === "etcd" && { c: "old" }),
    });
  });

  it("undoes a range to the state before it, and finds nothing to do the second time", async () => {
    await putAll("ab", "old");
    const from = await putAll("abcd", "first");
    await store.delete("d");
    await store.put("b", "old");
    const to = await putAll("a", "second");
    await putAll("bd", "later");
    assert.deepEqual(await write(store, await undo(from, to)), ["overwrite a", "delete c"]);
    assert.deepEqual(await contents(), { a: "old", b: "later", d: "later" });
    assert.deepEqual(await write(store, await undo(from, to)), []);
  });

  it("reports a key whose later value another client deletes while the changes are read", async () => {
    await putAll("ab", "old");
    const { revision } = await store.delete(allKeys);
    await store.put("a", "theirs");
    const pastStore = await PastStore.open({ client: store });
    const changePages = pastStore.changePages.bind(pastStore);
    pastStore.changePages = async function* (query) {
      yield* changePages(query);
      await store.delete("a", { note: "retired" });
    };
    const planned = await planUndo(pastStore, parseChoice([], { rev: `${revision}` }), { lists: spillFile });
    assert.deepEqual(await write(store, planned.plan), [`${deletedAgain.action} a`, "create b"]);
    assert.deepEqual(laterAuthorsOf(planned.plan, "a"), [deletedAgain.author]);
  });

  it("does not create a key that another client created and deleted while the user was asked", async () => {
    const journal = await restoring("ab");
    await store.put("a", "theirs");
    await store.delete("a");
    assert.deepEqual(await write(store, journal, { isStale: true }), ["conflict a", "create b"]);
  });

  it("needs --force for a plan that another run has carried out, if a compaction hides later deletions", async () => {
    const journal = await restoring("ab");
    const { plan } = journal;
    await write(store, plan);
    await store.delete("b");
    await store.put("other", "");
    await compact();
    await assert.rejects(write(store, journal, { isStale: true }), { exitCode: 6, hint: /--force/ });
    assert.equal(await store.get("b"), undefined);
    await write(store, journal, { isStale: true, repeatsUnknown: true });
    assert.notEqual(await store.get("b"), undefined);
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
    const file = PlanFile.create(journal, purpose, spillFile)!;
    const { size, mode } = statSync(file.path);
    try {
      loseNextResponse(store, (commit) => commit());
      await assert.rejects(write(store, journal, { retryMs: 0 }), { outcome: "unknown" });
      assert.deepEqual(outcomesOf(journal), ["unknown a", "unknown b\xc3\xa9"]);
      appendFileSync(file.path, '\n{"outcomes":[[0,');
      await store.put("a", "theirs");
      const { journal: loaded } = await PlanFile.load(file.path, spillFile);
      await assertSameCluster(store, loaded);
      assert.deepEqual(await write(store, loaded, { isStale: true }), ["create a", "create b\xc3\xa9"]);
      assert.deepEqual([(await store.get("a"))?.string(), mode & 0o077], ["theirs", 0]);
      truncateSync(file.path, size - 30);
      await assert.rejects(PlanFile.load(file.path, spillFile), /is incomplete/);
    } finally {
      file.remove();
    }
  });

  it("does not report a resumed undo as complete if its plan left out related changes", async () => {
    const journal = await restoring("a");
    const file = PlanFile.create(
      journal,
      { ...purpose, caveats: [{ effect: "incomplete", lines: [] }] },
      spillFile,
    )!;
    const { journal: loaded, caveats } = await PlanFile.load(file.path, spillFile).finally(() =>
      file.remove(),
    );
    assert.deepEqual(
      [await write(store, loaded, { isStale: true }), isComplete(loaded.results(), caveats)],
      [["create a"], false],
    );
  });

  it("neither writes nor resumes a plan of another cluster, another timeline or a later revision", async () => {
    const { plan } = await restoring("a");
    for (const [base, change] of [
      [{ clusterId: "1" }, "ID changed from 1 to"],
      [{ revision: plan.base.revision + 9 }, "revision decreased"],
      ...(plan.base.timelineId ? [[{ timelineId: "1" }, "timeline changed from 1 to"] as const] : []),
    ] as const) {
      const other = new Plan(spillFile, { ...plan.base, ...base });
      for (const step of plan) other.addStep(step);
      const file = PlanFile.create(new Journal(other), purpose, spillFile)!;
      const { journal } = await PlanFile.load(file.path, spillFile).finally(() => file.remove());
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
    const other = new Plan(spillFile, { ...plan.base, clusterId: "1" });
    for (const step of plan) other.addStep(step);
    await assert.rejects(write(store, other), { exitCode: 6, message: /may lack the keys/ });
  });
});
