import assert from "node:assert/strict";
import type { KeyAction } from "../../../../src/plan/index.ts";
import { MemoryStore } from "../fixture.ts";

/**
 * Undoes the changes by `job` in the history of one key. Each change is `AUTHOR=VALUE`, `AUTHOR=VALUE@LEASE` or
 * `AUTHOR-` for a deletion. The author `server` deletes a key when its lease expires.
 */
async function planOf(history: string, { key = "k", overwrites = false, readableFrom = 0 } = {}) {
  const revisions = history
    .split(" ")
    .map((text) => `0 ${text.replace("-", ` -${key}`).replace("=", ` ${key}=`)}`);
  const store = Object.assign(new MemoryStore().write(...revisions), { gap: { from: 1, to: readableFrom } });
  const { steps, authors, isComplete } = await store.undo({ filter: { authors: ["job"] } }, { overwrites });
  return { action: "unchanged", ...steps[0], authors: [...authors.keys()], isComplete };
}

type Row = readonly [behaviour: string, history: string, action: KeyAction, detail?: string];

/** The detail of a row is the restored value of a put, or the later author of a conflict. */
function table(rows: readonly Row[], options: Parameters<typeof planOf>[1] = {}): void {
  for (const [behaviour, history, action, detail] of rows) {
    it(`${behaviour} (${history})`, async () => {
      const step = await planOf(history, options);
      const written = step.action === "leased" ? undefined : step.after;
      assert.deepEqual(
        [step.action, step.action === "conflict" ? step.laterAuthors?.join() : written],
        [action, detail],
      );
    });
  }
}

describe("undoStepFor", () => {
  describe("without later changes", () => {
    table([
      ["restores an overwritten value", "ann=good job=bad", "overwrite", "good"],
      ["creates a deleted key again", "ann=good job-", "create", "good"],
      ["deletes a created key", "job=bad", "delete"],
      ["goes back to before several changes", "ann=good job=bad job- job=worse", "overwrite", "good"],
      [
        "keeps another author's write between two changes",
        "ann=old job=bad bob=new job=bad",
        "overwrite",
        "new",
      ],
      ["keeps another author's deletion between two changes", "ann=old job=bad bob- job=bad", "delete"],
      ["leaves a key whose changes cancel out", "ann=good job=bad job=good", "unchanged"],
    ]);
  });

  describe("with later changes", () => {
    table([
      ["keeps a later value", "ann=good job=bad bob=new", "conflict", "bob"],
      ["keeps a later deletion", "ann=good job=bad bob-", "conflict", "bob"],
      ["keeps a key that was created again", "ann=good job- app=default", "conflict", "app"],
      [
        "keeps a key missing that was created and deleted again",
        "ann=good job- bob=new eve-",
        "conflict",
        "bob,eve",
      ],
      ["keeps a later decision for the same value", "ann=on job=off bob=on eve=off", "conflict", "bob,eve"],
      [
        "keeps a key missing that one author has created and deleted",
        "ann=good job- bob=new bob-",
        "conflict",
        "bob",
      ],
      ["ignores a later put of the same value", "ann=good job=bad bob=bad", "overwrite", "good"],
      ["ignores such a put between two changes", "ann=good job=bad bob=bad job=worse", "overwrite", "good"],
      [
        "keeps a key missing that was repaired and then deleted",
        "ann=good job- bob=good eve-",
        "conflict",
        "bob,eve",
      ],
      ["has nothing to do for a repaired key", "ann=good job=bad bob=good", "unchanged"],
      ["has nothing to do for a created key that is gone", "job=bad bob-", "unchanged"],
      ["reports no conflict if the changes cancel out", "job=bad job- bob=new", "unchanged"],
    ]);
  });

  describe("with leases", () => {
    table([
      ["never deletes a key with a lease", "job=bad@a1", "leased"],
      ["removes a lease that the mistake attached", "ann=good job=good@a1", "overwrite", "good"],
      [
        "restores a key that expired with the mistake's lease",
        "ann=good job=bad@dead server-",
        "create",
        "good",
      ],
      ["restores a registration whose lease is alive", "app=addr@a1 job-", "create", "addr"],
      ["gives a key its lease back", "app=addr@a1 job=addr", "overwrite", "addr"],
      ["replaces the mistake's lease by the earlier one", "app=addr@a1 job=bad@b2", "overwrite", "addr"],
      ["skips a registration whose lease has ended", "app=addr@dead job-", "leased"],
      ["accepts a registration under a new lease", "app=addr@dead job- app=addr@a1", "unchanged"],
      ["does not take a lock from its new holder", "app=one@a1 job- job=two@b2", "leased"],
      [
        "keeps a key whose later lease has expired",
        "ann=good job=bad bob=new@dead server-",
        "conflict",
        "bob,(server)",
      ],
    ]);
    for (const key of ["locks/a1", "locks/a1-7"])
      table([[`never writes the lock ${key}`, "app=x@a1 job-", "leased"]], { key });
  });

  describe("that overwrites conflicts", () => {
    table(
      [
        ["replaces a default that was created again", "ann=good job- app=default", "overwrite", "good"],
        ["creates a key that was deleted later", "ann=good job=bad bob-", "create", "good"],
        ["deletes a created key that was changed later", "job=bad bob=new", "delete"],
        ["leaves a key that a process has claimed with a lease", "ann=good job- app=mine@a1", "leased"],
      ],
      { overwrites: true },
    );
  });

  const discards: [history: string, overwrites: boolean, authors: string[]][] = [
    ["ann=good job=bad bob=new eve=newer", true, ["bob", "eve"]],
    ["ann=good job=bad bob=new job=bad", true, ["bob"]],
    ["ann=good job- bob=new bob-", true, ["bob"]],
  ];
  for (const [history, overwrites, authors] of discards) {
    it(`names the authors of the changes that it discards (${history})`, async () => {
      const { after, laterAuthors, isComplete } = await planOf(history, { overwrites });
      assert.deepEqual([after, laterAuthors, isComplete], ["good", authors, true]);
    });
  }

  it("overwrites what an undo has kept, although the chosen changes end as they began", async () => {
    const { action } = await planOf("job=bad bob=new job=worse job- root=new", { overwrites: true });
    assert.equal(action, "delete");
  });

  it("is incomplete if it keeps a write that has built on a chosen change", async () => {
    const { keptAuthors, isComplete } = await planOf("ann=good job=bad bob=new job=worse");
    assert.deepEqual([keptAuthors, isComplete], [["bob"], false]);
  });

  it("marks a restored value that the selected author wrote before the readable history", async () => {
    const history = "ann=good job=bad job=worse";
    const partial = await planOf(history, { readableFrom: 2 });
    assert.deepEqual([partial.after, partial.isWantedSelected], ["bad", true]);
    assert.equal((await planOf(history)).isWantedSelected, undefined);
  });

  for (const history of ["ann=good job=good job=bad", "ann=old job=bad bob=good job=good job=bad"]) {
    it(`does not doubt a value that the selected author has only written again (${history})`, async () => {
      const { after, isWantedSelected } = await planOf(history);
      assert.deepEqual([after, isWantedSelected], ["good", undefined]);
    });
  }

  it("reports a conflict if a missing key is created while the plan is made", async () => {
    const store = new MemoryStore().write("0 job k=bad", "0 ann k=good", "0 job -k");
    const get = store.get.bind(store);
    store.get = (keys) => get(keys).finally(() => store.state().k ?? store.write("0 bob k=new"));
    const { steps, isComplete } = await store.undo({ filter: { authors: ["job"] } });
    assert.deepEqual([steps[0]?.action, isComplete, store.state()], ["conflict", false, { k: "new" }]);
  });

  it("does not count an expiry among the authors", async () => {
    assert.deepEqual((await planOf("ann=good job=bad@dead server-")).authors, ["job"]);
  });
});

describe("the order of a plan", () => {
  it("is that in which the keys were created", async () => {
    const { steps } = await new MemoryStore().write("0 ann b", "0 ann a", "0 ann -a -b").undo("3");
    assert.deepEqual(
      steps.map(({ key }) => key),
      ["b", "a"],
    );
  });
});
