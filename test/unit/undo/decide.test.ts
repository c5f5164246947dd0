import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { UNKNOWN_AUTHOR } from "../../../src/history/index.ts";
import { type Choice, ofKind, type PlanOptions } from "../../../src/undo/index.ts";
import { bytes, MemoryStore } from "./fixture.ts";

/** What an undo has done to the key `k`. */
interface Result {
  readonly action: string;
  readonly value: string | undefined;
  /** The other authors that the step names. */
  readonly names?: readonly string[];
  readonly isIncomplete?: true;
  readonly hasOwnerNote?: true;
  readonly isMergeOffered?: true;
}

interface Row {
  /** Writes the history, and returns what the user chooses. */
  readonly arrange: (store: MemoryStore) => Promise<Choice | string | undefined>;
  readonly byDefault: Result;
  readonly withOverwrite: Result;
}

const byJob: Choice = { filter: { authors: ["job"] } };

/** Returns a history in which the user chooses the changes of `job`. */
function history(...revisions: string[]): Row["arrange"] {
  return async (store) => {
    store.write(...revisions);
    return byJob;
  };
}

async function resultOf(
  arrange: Row["arrange"],
  options: Partial<PlanOptions> = {},
  store = new MemoryStore(),
): Promise<Result> {
  const { steps, isComplete, caveats, mergeableKeys } = await store.undo(await arrange(store), options);
  const step = steps.find(({ key }) => key === "k");
  const names = step?.laterAuthors ?? step?.keptAuthors;
  return {
    action: step?.action ?? "unchanged",
    value: store.state().k,
    ...(names && { names }),
    ...(!isComplete && { isIncomplete: true }),
    ...(ofKind(caveats, "rewritten").length > 0 && { hasOwnerNote: true }),
    ...(mergeableKeys.length > 0 && { isMergeOffered: true }),
  };
}

const restored = (...names: string[]): Result => ({ action: "overwrite", value: "good", names });
const conflict = (value: string, ...names: string[]): Result => ({
  action: "conflict",
  value,
  names,
  isIncomplete: true,
});

const registration = history("0 app k=good@a", "1 job k=bad", "2 app k=new@a");
const twoFields = history('0 ann k={"a":1,"b":1}', '1 job k={"a":2,"b":1}', '2 bob k={"a":2,"b":2}');

const rows: Record<string, Row> = {
  Untouched: {
    async arrange(store) {
      await store.write("0 ann k=good", "1 job k=bad", "2 bob k=new").undo("3");
      return byJob;
    },
    byDefault: { action: "overwrite", value: "good" },
    withOverwrite: { action: "overwrite", value: "good" },
  },
  "Repeated on etcd": {
    async arrange(store) {
      store.hasAuthors = false;
      store.write("0 ann k=good", "1 job k=bad", "2 bob k=new", "3 bob k=bad");
      return "2";
    },
    byDefault: restored(UNKNOWN_AUTHOR),
    withOverwrite: restored(UNKNOWN_AUTHOR),
  },
  Repaired: {
    arrange: history("0 ann k=good", "1 job k=bad", "2 bob k=good"),
    byDefault: { action: "unchanged", value: "good" },
    withOverwrite: { action: "unchanged", value: "good" },
  },
  "Cancelled out": {
    arrange: history("0 ann k=good", "1 job k=bad", "2 job k=good", "3 bob k=new"),
    byDefault: { action: "unchanged", value: "new" },
    withOverwrite: { action: "unchanged", value: "new" },
  },
  Changed: {
    arrange: history("0 ann k=good", "1 job k=bad", "2 bob k=new"),
    byDefault: conflict("new", "bob"),
    withOverwrite: restored("bob"),
  },
  "Wanted state undone": {
    async arrange(store) {
      store.write("0 eve k=old", "1 ann k=good", "2 job k=bad", "3 ann k=new");
      await store.undo({ filter: { authors: ["ann"] } });
      return byJob;
    },
    byDefault: conflict("bad", "ann", "operator"),
    withOverwrite: restored("ann", "operator"),
  },
  Interleaved: {
    arrange: history("0 ann k=good", "1 job k=bad", "2 bob k=new", "3 job k=worse"),
    byDefault: { action: "overwrite", value: "new", names: ["bob"], isIncomplete: true },
    withOverwrite: restored("bob"),
  },
  "Reversed by an older set": {
    async arrange(store) {
      const deploy = `deploy#${store.write("0 ann k=good").newOperation()}`;
      store.write(`0 ${deploy} other`, "100 job k=bad", `200 ${deploy} k=good`);
      const { sets } = await store.list();
      return sets.find(({ stamp }) => stamp.author === "job")?.id;
    },
    byDefault: conflict("good", "deploy"),
    withOverwrite: { action: "unchanged", value: "good" },
  },
  "Written by its owner": {
    arrange: registration,
    byDefault: { action: "unchanged", value: "new", hasOwnerNote: true },
    withOverwrite: restored("app"),
  },
  Mergeable: {
    arrange: twoFields,
    byDefault: { ...conflict('{"a":2,"b":2}', "bob"), isMergeOffered: true },
    withOverwrite: { ...restored("bob"), value: '{"a":1,"b":1}' },
  },
};

describe("decide", () => {
  for (const [name, { arrange, byDefault, withOverwrite }] of Object.entries(rows)) {
    it(`follows the row "${name}" of the design note`, async () => {
      assert.deepEqual(await resultOf(arrange), byDefault);
      assert.deepEqual(await resultOf(arrange, { overwrites: true }), withOverwrite);
    });
  }

  it("reports a conflict for a key that its owner has written again, if the user has named it", async () => {
    const named: Row["arrange"] = async (store) => {
      await registration(store);
      return { filter: { authors: ["job"], prefixes: bytes("k") } };
    };
    assert.deepEqual(await resultOf(named), conflict("new", "app"));
  });

  it("merges a mergeable key if the user asks for that, even with overwrites", async () => {
    const merged: Result = { action: "overwrite", value: '{"a":1,"b":2}' };
    for (const overwrites of [false, true])
      assert.deepEqual(await resultOf(twoFields, { merges: true, overwrites }), merged);
  });

  it("has nothing to do for a key that a merge has undone, also after an edit of another field", async () => {
    const store = new MemoryStore();
    await store.undo(await twoFields(store), { merges: true });
    const again: Row["arrange"] = async () => byJob;
    assert.deepEqual(await resultOf(again, {}, store), { action: "unchanged", value: '{"a":1,"b":2}' });
    store.put("eve", "k", '{"a":1,"b":3}');
    assert.deepEqual(await resultOf(again, {}, store), { action: "unchanged", value: '{"a":1,"b":3}' });
  });

  it("offers the merge again if the merged undo has been undone", async () => {
    const store = new MemoryStore();
    const { undoId } = await store.undo(await twoFields(store), { merges: true });
    await store.undo(undoId);
    const { action, isMergeOffered } = await resultOf(async () => byJob, {}, store);
    assert.deepEqual([action, isMergeOffered], ["conflict", true]);
  });

  it("has a marked branch and a case here for each row of the design note", () => {
    const read = (name: string) =>
      readFileSync(new URL(`../../../src/undo/${name}`, import.meta.url), "utf8");
    const table = /^\| Row \|.*\n.*\n((?:\|.*\n)+)/m.exec(read("DESIGN.md"))?.[1] ?? "";
    const names = new Set(Array.from(table.matchAll(/^\| (.+?) \|/gm), ([, name]) => name));
    const marked = new Set(Array.from(read("decide.ts").matchAll(/Row "(.+?)":/g), ([, name]) => name));
    assert.deepEqual(marked, names);
    assert.deepEqual(new Set(Object.keys(rows)), names);
  });
});
