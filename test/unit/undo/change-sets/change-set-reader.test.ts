import assert from "node:assert/strict";
import {
  type ChangeSet,
  ChangeSetReader,
  effectText,
  parseIds,
  selectAll,
} from "../../../../src/undo/index.ts";
import { bytes, MemoryStore, repeated } from "../fixture.ts";

const storeWith = (...revisions: string[]) => new MemoryStore().write(...revisions);
const lineOf = (set: ChangeSet) =>
  `${set.id.split(".")[0]} ${set.stamp.author} ${effectText(set)} ${set.commonPrefix}`.trim();

describe("ChangeSetReader", () => {
  const rows: [behaviour: string, revisions: string[], sets: string[]][] = [
    [
      "groups changes with short pauses",
      ["0 ann c/a", "10 ann c/b", "20 ann c/d/e"],
      ["1+2 ann created 3 keys c/"],
    ],
    ["splits at a long pause", ["0 ann a", "11 ann b"], ["2 ann created 1 key", "1 ann created 1 key"]],
    ["splits at another note", ["0 ann:x a", "0 ann:y b"], ["2 ann created 1 key", "1 ann created 1 key"]],
    [
      "does not split at another author's write",
      ["0 ann a", "1 bob a", "2 ann b"],
      ["2 bob changed 1 key", "1+2 ann created 2 keys"],
    ],
    [
      "counts each type",
      ["0 bob c/c c/d", "0 ann c/a c/b c/c", "1 ann -c/d"],
      ["2+1 ann created 2 keys, changed 1 and deleted 1 c/", "1 bob created 2 keys c/"],
    ],
    [
      "counts a repeated key once",
      ["0 ann a", "1 ann a", "2 ann b"],
      ["1+2 ann made 3 changes (2 created, 1 changed) to 2 keys"],
    ],
    ["leaves out locks", ["0 ann l@a1", "1 ann c/a", "2 ann -l", "3 app r@a1"], ["2 ann created 1 key c/"]],
    [
      "keeps leased keys that were deleted together with others",
      ["0 app a@a1 b c@a1", "0 ann -a -b -c"],
      ["2 ann deleted 3 keys", "1 app created 3 keys"],
    ],
    [
      "does not let a lock bridge a pause",
      ["0 ann a", "8 ann l@a1", "16 ann b"],
      ["3 ann created 1 key", "1 ann created 1 key"],
    ],
    [
      "makes each change by Kubernetes a set",
      ["0 kube /registry/secrets/a/x=k8s:enc:", "0 kube /registry/secrets/a/y=k8s:enc:"],
      ["2 kube created 1 key /registry/secrets/a/", "1 kube created 1 key /registry/secrets/a/"],
    ],
    [
      "groups the changes to Kubernetes' keys that have a note",
      ["0 ann:undo /registry/secrets/a/x=k8s:enc:", "0 ann:undo /registry/leases/a/y"],
      ["1+1 ann created 2 keys /registry/"],
    ],
    [
      "keeps Kubernetes' changes out of a set with the same author, and lists the sets by their first changes",
      ["0 ann /registry/minions/m=k8s:enc:", "1 ann a", "2 ann /registry/minions/n=k8s:enc:", "3 ann b"],
      [
        "3 ann created 1 key /registry/minions/",
        "2+2 ann created 2 keys",
        "1 ann created 1 key /registry/minions/",
      ],
    ],
    [
      "groups a revision that has other keys besides those of Kubernetes",
      ["0 ann a", "1 ann /registry/minions/n=k8s:enc: b"],
      ["1+1 ann created 3 keys"],
    ],
    [
      "leaves out what Kubernetes writes all the time",
      [
        "/registry/leases/a/x",
        "/registry/events/a/x@a1",
        "/registry/masterleases/10.0.0.1@a1",
        "compact_rev_key",
      ].map((key) => `0 kube ${key}`),
      [],
    ],
    [
      "lists a lease on a permanent key",
      ["0 bob a", "0 ann a@a1"],
      ["2 ann changed 1 key", "1 bob created 1 key"],
    ],
    [
      "does not let a heartbeat bridge a pause",
      ["0 app a", ...repeated(20, 0, 2, "app beat"), "40 app -a"],
      ["22 app deleted 1 key", "1 app created 1 key"],
    ],
    [
      "lists a person's edit of a busy key, and its deletion",
      [...repeated(11, 0, 1, "app s"), "11 ann s", ...repeated(11, 12, 1, "app s"), "30 app -s"],
      ["24 app deleted 1 key", "12 ann changed 1 key"],
    ],
    ["folds a job that runs every quarter of an hour", repeated(11, 0, 901, "cron s"), []],
    [
      "never folds an operation",
      ["0 ann s", ...repeated(20, 0, 60, "ci#1-aaaaaaaaaa s")],
      ["op1-aaaaaaaaaa+20 ci changed 1 key 20 times", "1 ann created 1 key"],
    ],
  ];
  for (const [behaviour, revisions, expected] of rows)
    it(behaviour, async () =>
      assert.deepEqual((await storeWith(...revisions).list()).sets.map(lineOf), expected),
    );

  it("folds a counter on which several addresses keep taking turns, but not a user's write to it", async () => {
    const turns = Array.from({ length: 100 }, (_, index) => `${20 * index} 10.0.0.${index % 3} n`);
    const { sets, runs } = await storeWith(...turns, "2000 ann n").list();
    assert.deepEqual([sets[0]?.stamp.author, sets[1]?.to, runs.map(({ to }) => to)], ["ann", 20, [100]]);
  });

  it("never folds an object of Kubernetes", async () => {
    assert.equal(
      (
        await storeWith(
          ...repeated(15, 0, 1, "kube /registry/configmaps/a/x=k8s:enc:").map((text, index) => text + index),
        ).list()
      ).sets.length,
      15,
    );
  });

  it("lists every version of a busy key that is named, each with an ID that works", async () => {
    const store = storeWith(...repeated(15, 0, 1, "app s other"));
    const { ids } = await store.list({ prefixes: bytes("s") });
    await store.undo(ids[0]);
    assert.deepEqual([ids.length, store.state()], [15, { s: "v14", other: "v15" }]);
  });

  it("does not take a star in such a key for a wildcard", async () => {
    const store = storeWith(...repeated(15, 0, 1, "app s* sa"));
    const { ids } = await store.list({ prefixes: bytes("s*") });
    await store.undo(ids[0]);
    assert.deepEqual(store.state(), { "s*": "v14", sa: "v15" });
  });

  it("marks a set while its undo is in effect, also in a list that lacks the undo", async () => {
    const store = storeWith("0 ann same=1", "0 ci a b same=1", "0 bob c", "0 ci d");
    const [id] = (await store.list({ authors: ["ci"] })).ids;
    const marks = async () => (await store.list({ authors: ["ci", "bob"] })).sets.map(({ undone }) => undone);
    const { undoId } = await store.undo(id);
    assert.deepEqual(await marks(), [undefined, "all"]);
    await store.undo(undoId);
    assert.deepEqual(await marks(), [undefined, undefined]);
    await store.undo({ ids: parseIds(id!), filter: { prefixes: bytes("a") } });
    assert.deepEqual(await marks(), [undefined, "part"]);
  });

  it("marks a set as partly undone until the change before another author's is taken back too", async () => {
    const store = storeWith("0 ci a k", "0 bob k", "0 ci k");
    const listed = async () => (await store.list()).sets.at(-1);
    await store.undo((await listed())?.id);
    assert.equal((await listed())?.undone, "part");
    await store.undo((await listed())?.id, { overwrites: true });
    assert.equal((await listed())?.undone, "all");
  });

  it("returns a set while a writer that never pauses is still open", async () => {
    const store = storeWith("0 app a", "0 app b", "9 app c", "12 ann d", "18 app e");
    const reader = new ChangeSetReader(store, await selectAll(store, {}));
    assert.deepEqual((await reader.search(1)).map(lineOf), ["4 ann created 1 key"]);
    assert.deepEqual(
      reader.pendingSets().map((set) => [set.isPartial, lineOf(set)]),
      [[true, "5 app created 3 keys"]],
    );
  });

  it("gives a partly read operation an ID that selects the listed author, even if another wrote first", async () => {
    const store = storeWith("0 ann z");
    const id = store.newOperation();
    store.write(`0 ann#${id} a`, `0 bob#${id} b`, `0 bob#${id} c`);
    const reader = new ChangeSetReader(store, await selectAll(store, {}));
    await reader.readPage();
    const [set] = reader.pendingSets();
    assert.deepEqual([set?.isPartial, (await store.undo(set?.id)).keys], [true, ["b", "c"]]);
  });

  it("searches all of yesterday after many changes, and no further", async () => {
    const at = (day: number, hour: number) => new Date(2026, 0, day, hour).getTime() / 1_000;
    const store = storeWith(
      `${at(1, 22)} ann a`,
      `${at(1, 23)} bob b`,
      `${at(2, 0)} ci c`,
      `${at(3, 9)} job d`,
    );
    const last = store.changes.at(-1)!;
    for (let i = 0; i < 10_000; i++) store.changes.push({ ...last, key: bytes(`d${i}`)[0]! });
    const reader = new ChangeSetReader(store, await selectAll(store, {}));
    assert.deepEqual(
      (await reader.search(30)).map(({ stamp }) => stamp.author),
      ["job", "ci"],
    );
  });

  it("makes each revision a set if there are no authors", async () => {
    const store = Object.assign(new MemoryStore(), { hasAuthors: false }).write("0 ann a", "0 ann b");
    assert.equal((await store.list()).sets.length, 2);
  });

  it("lists the whole of a transaction without an author, although it begins a run", async () => {
    const store = Object.assign(new MemoryStore(), { hasAuthors: false }).write(
      "0 ann beat config",
      ...repeated(12, 0, 1, "app beat"),
    );
    assert.deepEqual((await store.undo((await store.list()).ids.join())).keys, ["beat", "config"]);
  });

  const patternRows: [pattern: string, revisions: number[]][] = [
    ["/registry/*", []],
    ["/registry/leases/*", [1]],
    ["*/events/*", [2]],
    ["compact_rev_key", [3]],
  ];
  for (const [pattern, revisions] of patternRows)
    it(`lists ${revisions.length} of Kubernetes' routine changes for ${pattern}`, async () => {
      const store = storeWith(
        "0 kube /registry/leases/a/x",
        "0 kube /registry/events/a/x@a1",
        "0 kube compact_rev_key",
      );
      assert.deepEqual(
        (await store.list({ match: bytes(pattern) })).sets.map(({ from }) => from),
        revisions,
      );
    });

  it("separates two unverified names at one address", async () => {
    const store = storeWith("0 ann a", "0 ann b");
    for (const { stamp, key } of store.changes) Object.assign(stamp, { unverifiedName: key });
    assert.equal((await store.list()).sets.length, 2);
  });

  it("says what a set did although its keys exceed its memory", async () => {
    const revisions = Array.from({ length: 50 }, (_, index) => `0 ann ${index}${"k".repeat(100_000)}`);
    assert.deepEqual((await storeWith(...revisions).list()).sets.map(lineOf), ["1+49 ann created 50 keys"]);
  });
});

describe("parseIds", () => {
  it("rejects prefixes and incomplete IDs", () => {
    for (const text of ["", "0", "7+", "+7", "7+2", "7,", "config/", "2026-01-31"])
      assert.equal(parseIds(text), undefined, text);
  });
});
