import assert from "node:assert/strict";
import { type FailureKind, keySetOf, type UndoError } from "../../../src/history/index.ts";
import { listsInMemory } from "../../../src/plan/index.ts";
import { groupRuns, parseIds, planUndo } from "../../../src/undo/index.ts";
import { bytes, MemoryStore, repeated, timeAt } from "./fixture.ts";

const storeWith = (...revisions: string[]) => new MemoryStore().write(...revisions);
const failsWith = (kind: string, undo: Promise<unknown>) =>
  assert.rejects(undo, (error: UndoError) => error.problem.kind === kind);

describe("planUndo", () => {
  describe("with an operation whose changes to users and roles cannot be read", () => {
    function undoIf(kind: FailureKind) {
      const store = storeWith("0 ci a=good");
      const id = store.newOperation();
      store.write(`1 ci#${id} a=bad`);
      const authChanges = () => Promise.reject(new Error(kind));
      return Object.assign(store, { authChanges, failureOf: () => ({ kind, isUnknown: false }) }).undo(id);
    }

    it("has no caveat if the user may not read them", async () => {
      assert.deepEqual((await undoIf("forbidden")).caveats, []);
    });

    it("fails for any other reason, instead of reporting a complete undo", async () => {
      await assert.rejects(undoIf("temporary"), /temporary/);
    });
  });

  describe("with the ID of a list", () => {
    const filters = {
      prefix: { prefixes: bytes("a/") },
      pattern: { match: bytes("*a/*") },
      exclusion: { exclude: bytes("b,@%*") },
    };
    for (const [name, filter] of Object.entries(filters)) {
      it(`keeps to the list's ${name}, and to the writes that it showed`, async () => {
        const store = storeWith("0 ci a/1", "0 ci b,", "1 ci a/2");
        Object.assign(store.changes[1]!, { key: "b,@%1" });
        const [id] = (await store.list(filter)).ids;
        assert.match(id!, /^[\w@%+=:./-]+$/);
        assert.deepEqual((await store.write("2 ci a/3").undo(id)).keys, ["a/1", "a/2"]);
      });
    }

    it("keeps to the list's period, and names the rest", async () => {
      const store = storeWith("0 ci a", "5 ci b", "9 ci c");
      const { keys, neighbours } = await store.undo(
        (await store.list({ since: timeAt(3), until: timeAt(7) })).ids[0],
      );
      assert.deepEqual(keys, ["b"]);
      assert.deepEqual((await store.undo(neighbours.map(({ id }) => id).join())).keys, ["a", "c"]);
    });

    it("leaves out the author's locks, other notes and the writes of kube-apiserver", async () => {
      const store = storeWith(
        "0 ann a",
        "0 ann:x b",
        "0 ann l@a1",
        "0 ann /registry/minions/n=k8s:enc:",
        "0 ann c",
      );
      assert.deepEqual((await store.undo((await store.list()).ids.at(-1))).keys, ["a", "c"]);
    });

    it("narrows the set by a further prefix", async () => {
      const store = storeWith("0 ci a/1", "1 ci b/1");
      const ids = parseIds((await store.list()).ids[0]!);
      assert.deepEqual((await store.undo({ ids, filter: { prefixes: bytes("b/") } })).keys, ["b/1"]);
    });

    it("fails on a cluster where the same script has run at another time", async () => {
      const [id] = (await storeWith("0 ci a", "0 ci b").list()).ids;
      await failsWith("wrongId", storeWith("60 ci a", "60 ci b").undo(id));
    });

    it("selects what was shown, whenever the list was made while two keys became busy", async () => {
      const history = [
        "0 app a",
        ...repeated(5, 0, 0, "app x"),
        "0 app y",
        "0 app b",
        ...repeated(12, 0, 0, "app x y"),
      ];
      for (let count = 1; count <= history.length; count++) {
        const store = storeWith(...history.slice(0, count));
        const [set] = (await store.list()).sets;
        const { keys } = await store.write(...history.slice(count)).undo(set?.id);
        assert.deepEqual(
          keys,
          set?.sample.map(({ key }) => key),
          `after ${count} revisions`,
        );
      }
    });
  });

  describe("with an operation", () => {
    it("takes its writes across pauses and notes, and none of a parallel job or of another author with its ID", async () => {
      const store = storeWith("0 ann z");
      const [own, other] = [store.newOperation(), store.newOperation()];
      store.write(`0 ci#${own} a`, `0 ci#${other} b`, `1 eve#${own} c`, "2 ci d", `9999 ci:late#${own} e`);
      const { keys, neighbours, isComplete } = await store.undo(own);
      assert.equal(isComplete, false);
      assert.deepEqual(
        [keys, neighbours.map(({ stamp }) => stamp.author)],
        [
          ["a", "e"],
          ["eve", "ci", "ci"],
        ],
      );
    });

    it("succeeds if it wrote nothing, unless that is not known", async () => {
      const store = storeWith("0 ann a");
      const id = store.newOperation();
      assert.equal((await store.write("1 ann b").undo(id)).isComplete, true);
      await failsWith("wrongId", store.undo(id.replace("1-", "2-")));
      await failsWith("wrongId", Object.assign(store, { timelineId: "t2" }).undo(id));
      await failsWith("gap", Object.assign(store, { timelineId: "t1", gap: { from: 2, to: 2 } }).undo(id));
    });
  });

  describe("with a note", () => {
    const history = [
      "0 ci:v2.4-rc1 a",
      "0 ci:v2.4.1 b",
      "0 ci:fix_for_v2.4 c",
      "0 ci:v2.4:_docs d",
      "0 ci:v2.4 e",
    ];
    const undo = (count: number) => storeWith(...history.slice(0, count)).undo({ filter: { note: "v2.4" } });
    it("selects no other version", () => failsWith("nothingSelected", undo(2)));
    it("selects the only note with those words", async () => assert.deepEqual((await undo(3)).keys, ["c"]));
    it("requires a choice among several", () => failsWith("severalNotes", undo(4)));
    it("prefers the equal note", async () => assert.deepEqual((await undo(5)).keys, ["e"]));

    describe("that an earlier undo has too", () => {
      const filter = { note: "OPS-1" };
      async function storeWithUndo(note: string): Promise<MemoryStore> {
        const store = storeWith("0 ann a=good b=good", `60 ci:${note} a=bad`, `61 ci:${note} b=bad`);
        const planned = await planUndo(
          store,
          { filter: { revisions: { from: 2, to: 2 } } },
          { lists: listsInMemory(2 ** 24) },
        );
        return store.write(`62 ann:OPS-1#${planned.operation} a=good`);
      }

      it("offers the mistake's longer note instead of selecting the undo", async () => {
        const store = await storeWithUndo("OPS-1_pool");
        const problem = { kind: "severalNotes", notes: ["OPS-1 pool"] };
        await assert.rejects(store.undo({ filter }), { problem });
        await store.undo({ filter: { note: "OPS-1 pool" } });
        assert.deepEqual(store.state(), { a: "good", b: "good" });
      });

      it("undoes the rest of a mistake with the same note", async () => {
        const store = await storeWithUndo("OPS-1");
        await store.undo({ filter });
        assert.deepEqual(store.state(), { a: "good", b: "good" });
      });

      it("selects the undo if no other change has those words", async () => {
        const store = await storeWithUndo("pool");
        await store.undo({ filter });
        assert.deepEqual(store.state(), { a: "bad", b: "bad" });
      });
    });
  });

  it("takes back a loop from its line, and not the heartbeat of the same author", async () => {
    const store = storeWith("0 ann a=good", ...repeated(30, 0, 1, "job beat a"));
    const runs = groupRuns((await store.list()).runs).find(([run]) => run?.key === "a");
    await store.undo({ filter: {}, runs });
    assert.deepEqual(store.state(), { a: "good", beat: "v31" });
  });

  for (const hasAuthors of [true, false]) {
    it(`returns through every earlier state, and then forwards again, ${hasAuthors ? "with" : "without"} authors`, async () => {
      const store = Object.assign(new MemoryStore(), { hasAuthors });
      const states = ["0 a k", "0 b -k", "0 c k", "0 d -k", "0 e k", "0 f k"].map((text) =>
        store.write(text).state(),
      );
      const undoIds: (string | undefined)[] = [];
      for (const id of (await store.list()).ids) {
        const { isComplete, undoId, steps } = await store.undo(id);
        undoIds.unshift(undoId);
        assert.deepEqual([isComplete, store.state()], [true, states.at(-1 - undoIds.length) ?? {}]);
        if (hasAuthors) assert.equal(steps[0]?.laterAuthors, undefined);
      }
      for (const [index, id] of undoIds.entries())
        assert.deepEqual([(await store.undo(id)).isComplete, store.state()], [true, states[index]]);
    });
  }

  describe("with a listed set whose change another set has reversed", () => {
    const undoInstaller = async (store: MemoryStore, overwrites = false) => {
      const set = (await store.list()).sets.find(({ stamp }) => stamp.author === "installer");
      const { isComplete, steps } = await store.undo(set?.id, { overwrites });
      return [isComplete, steps.map(({ action, laterAuthors }) => `${action} ${laterAuthors}`)];
    };

    it("reports a conflict if that set is listed as older, because its undo would bring the change back", async () => {
      const store = storeWith("0 deploy a", "5 installer k", "9 deploy b", "18 deploy -k");
      assert.deepEqual(await undoInstaller(store), [false, ["conflict deploy"]]);
      assert.deepEqual(await undoInstaller(store, true), [true, []]);
    });

    it("reports a conflict if that set is an older operation", async () => {
      const store = storeWith("0 ann k=good");
      const job = `job#${store.newOperation()}`;
      store.write(`0 ${job} a`, "100 installer k=bad", `200 ${job} k=good`);
      assert.deepEqual(await undoInstaller(store), [false, ["conflict job"]]);
    });

    it("succeeds if that set began later", async () => {
      const store = storeWith("0 deploy a", "5 installer k", "18 deploy -k");
      assert.deepEqual(await undoInstaller(store), [true, []]);
    });
  });

  it("keeps a deliberate deletion that a later undo has only restored", async () => {
    const store = storeWith("0 ann k", "0 job -k", "0 bob k", "0 bob:cleanup -k", "0 eve k");
    await store.undo("5");
    assert.deepEqual(
      (await store.undo("2")).steps.map(({ action, laterAuthors }) => [action, laterAuthors]),
      [["conflict", ["bob"]]],
    );
  });

  it("keeps a key missing that its author created again and deleted much later", async () => {
    const store = storeWith("0 ann k", "0 job -k", "0 bob k", "3600 bob -k");
    assert.deepEqual([(await store.undo("2")).isComplete, store.state()], [false, {}]);
  });

  it("restores a key that one transaction has deleted and written", async () => {
    const store = storeWith("0 ann k=good", "0 job -k k=bad");
    assert.deepEqual([(await store.undo("2")).isComplete, store.state()], [true, { k: "good" }]);
  });

  it("fails at a gap in the chosen revisions, and reports a later one", async () => {
    const store = Object.assign(storeWith("0 ann k", "0 job -k", "0 bob k", "0 bob -k"), {
      gap: { from: 3, to: 4 },
    });
    await failsWith("gap", store.undo("2..4"));
    assert.equal((await store.undo("2")).laterGaps.length, 1);
  });

  describe("with a thinned run", () => {
    function thinnedStore() {
      const store = storeWith("0 ann k=good", ...repeated(20, 100, 1, "job k"), "200 bob other");
      for (const { after } of store.changes.slice(2, 20))
        Object.assign(after!, { value: "", isThinned: true });
      return store;
    }

    it("takes back the whole run", async () => {
      const store = thinnedStore();
      assert.deepEqual([(await store.undo("2..22")).isComplete, store.state()], [true, { k: "good" }]);
    });

    it("names the key whose wanted value is gone, and restores the others if the user accepts that", async () => {
      const store = thinnedStore();
      await assert.rejects(store.undo("15..22"), /"k" from revision 15 on .* thinned/);
      await store.undo("15..22", { acceptsGaps: true });
      assert.deepEqual(store.state(), { k: "v21" });
    });

    it("does not take a later empty value for the thinned one that the chosen changes left", async () => {
      const store = thinnedStore();
      Object.assign(store.changes[20]!.after!, { value: "" });
      assert.deepEqual(
        (await store.undo("2..15")).steps.map(({ action }) => action),
        ["conflict"],
      );
    });
  });

  it("reads no later change of the keys between its own", async () => {
    const store = storeWith("0 ann a z", "0 job -a -z", ...repeated(50, 0, 1, "bob m -m"));
    await store.undo("2");
    assert.equal(store.readCount, 2);
  });

  it("fails if one of several IDs selects nothing that the user may read", async () => {
    const store = storeWith("0 ann a", "0 ann b");
    store.readableRanges = async () => keySetOf({ prefixes: bytes("a") }).ranges;
    await failsWith("nothingSelected", store.undo("1,2"));
  });

  it("is incomplete if it leaves a busy key that the chosen transactions wrote, but not for a separate heartbeat", async () => {
    const store = storeWith(
      ...Array.from({ length: 12 }, (_, index) => [`0 job count item${index}`, "0 job beat"]).flat(),
    );
    store.write("0 bob count", ...Array.from({ length: 12 }, (_, index) => `0 job count more${index}`));
    const { busyKeys, isComplete } = await store.undo((await store.list()).ids.at(-1));
    assert.deepEqual(
      [busyKeys.map(({ key, spans }) => [key, ...spans.map(({ from, to }) => `${from}..${to}`)]), isComplete],
      [[["count", "1..23", "26..37"]], false],
    );
  });

  it("lists a correction first if it follows its author's undone mistake without a pause", async () => {
    const store = storeWith("0 bob a=good", "60 ann a=BAD");
    await store.undo("2");
    const { sets, ids } = await store.write("62 ann a=better").list();
    assert.deepEqual(
      sets.map(({ from, undone }) => undone ?? from),
      [4, 3, "all", 1],
    );
    assert.ok((await store.undo(ids[0])).isComplete);
    assert.deepEqual(store.state(), { a: "good" });
  });

  it("names the keys that a regular job overwrote in the round whose deletion is chosen", async () => {
    const round = (second: number, value: string) => [..."ab"].map((key) => `${second} job ${key}=${value}`);
    const store = storeWith("0 ann old", ...repeated(12, 0, 1, "job earlier"));
    for (let index = 1; index <= 12; index++) store.write(...round(300 * index, `good${index}`));
    store.write(...repeated(12, 3_900, 0, "bob beat"), ...round(3_900, "BAD"), "3930 job -old");
    const { keys, nearbyBusyKeys } = await store.undo((await store.list()).ids[0]);
    assert.deepEqual([keys, nearbyBusyKeys], [["old"], ["a", "b"]]);
  });

  it("names an undo in the period only if the period lacks a change that it took back", async () => {
    const undoSince = async (second: number) => {
      const store = storeWith("0 ann a b", "100 job -a", "105 job -b");
      store.second = 200;
      await store.undo("2..3");
      return (await store.undo({ filter: { since: timeAt(second) } })).redoneSpan;
    };
    const mistake = { from: 2, to: 3 };
    assert.deepEqual(await Promise.all([50, 103, 150].map(undoSince)), [undefined, mistake, mistake]);
  });

  it("names an undo in the period for one key, whatever else the period contains", async () => {
    const store = storeWith("0 ann a b", "100 job a", "101 job b", "105 job a");
    store.second = 200;
    await store.undo("2..4");
    const redoneIn = async (prefix: string) =>
      (await store.undo({ filter: { since: timeAt(101), prefixes: bytes(prefix) } })).redoneSpan;
    assert.deepEqual([await redoneIn("b"), await redoneIn("a")], [undefined, { from: 2, to: 4 }]);
  });

  it("names an earlier undo if the period begins after a deletion, or if the filter leaves that undo out", async () => {
    for (const filter of [{}, { authors: ["job"] }]) {
      const store = storeWith("0 ann a", "100 job -a", "200 job a");
      await store.undo("2..3");
      const { redoneSpan } = await store.undo({ filter: { ...filter, since: timeAt(150) } });
      assert.deepEqual(redoneSpan, { from: 2, to: 3 });
    }
  });

  it("reports a conflict if another client writes the value of a partial undo first", async () => {
    const store = storeWith("0 ann k=good", "0 job k=BAD", "0 bob k=between", "0 job -k");
    const commit = store.commit.bind(store);
    store.commit = (...args) => {
      store.write("0 bob k=between");
      return commit(...args);
    };
    assert.deepEqual((await store.undo({ filter: { authors: ["job"] } })).outcomes, ["conflict"]);
  });

  it("does not bring back a change that has been undone together with a later one", async () => {
    const store = storeWith("0 ann k=good", "0 job k=BAD", "0 bob k=good", "0 job k=BAD");
    assert.equal((await store.undo({ filter: { authors: ["job"] } })).isComplete, true);
    assert.deepEqual((await store.undo("3")).outcomes, ["conflict"]);
    assert.deepEqual(store.state(), { k: "good" });
  });

  it("restores the value of a third client after a set that surrounds it in time has been undone", async () => {
    const store = storeWith("0 job other", "0 ann k=good", "0 bob k=BAD", "0 job k=WORSE");
    await store.undo({ filter: { authors: ["job"] } });
    assert.equal((await store.undo("3")).isComplete, true);
    assert.deepEqual(store.state(), { k: "good" });
  });

  it("fails if an author's operation began before the history", async () => {
    const store = storeWith("0 ann z", "0 ci#1-aaaaaaaaaa a", "0 ci#1-aaaaaaaaaa b");
    store.gap = { from: 1, to: 2 };
    await failsWith("gap", store.undo({ filter: { authors: ["ci"] } }));
  });

  it("names the author of a change before a kept write only if it overwrites that write", async () => {
    const authorsWith = async (overwrites: boolean) => {
      const store = storeWith("0 ann k=1", "0 bob k=2", "0 ci k=3");
      const { authors } = await store.undo({ filter: { authors: ["ann", "ci"] } }, { overwrites });
      return [...authors.keys()];
    };
    assert.deepEqual([await authorsWith(false), await authorsWith(true)], [["ci"], ["ann", "ci"]]);
  });

  it("writes nothing if its lists are full", async () => {
    const store = storeWith("0 ann a b c");
    await failsWith("tooLarge", store.undo("1", { lists: listsInMemory(500) }));
    assert.equal(store.revision, 1);
  });
});
