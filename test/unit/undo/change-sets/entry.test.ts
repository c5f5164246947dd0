import assert from "node:assert/strict";
import { deletionCauses } from "../../../../src/history/index.ts";
import { undoIdOf } from "../../../../src/plan/index.ts";
import {
  type ChangeSet,
  ChangeSetReader,
  caveatText,
  effectText,
  type Filter,
  ofKind,
  selectAll,
} from "../../../../src/undo/index.ts";
import { bytes, MemoryStore, repeated, timeAt } from "../fixture.ts";

const storeWith = (...revisions: string[]) => new MemoryStore().write(...revisions);
const etcdWith = (...revisions: string[]) =>
  Object.assign(new MemoryStore(), { hasAuthors: false }).write(...revisions);
const lineOf = (set: ChangeSet) => `${set.stamp.author} ${effectText(set)}`;
const linesOf = async (store: MemoryStore, filter = {}) => (await store.list(filter)).sets.map(lineOf);
const undoNewest = async (store: MemoryStore, filter = {}) => store.undo((await store.list(filter)).ids[0]);

/** Marks the deletions of the last revision as a member does. */
function causedBy(cause: keyof typeof deletionCauses, store: MemoryStore): MemoryStore {
  for (const change of store.changes)
    if (change.revision === store.revision) Object.assign(change, { streak: deletionCauses[cause] });
  return store;
}

describe("an entry of the list", () => {
  describe("of a job that rewrites its keys", () => {
    function jobStore(): MemoryStore {
      const store = new MemoryStore();
      const round = (second: number, value: string) =>
        store.write(...["a", "b", "c"].map((key) => `${second} job ${key}=${value}`), `${second} job time`);
      for (let index = 0; index < 12; index++) round(20 * index, "good");
      store.write("230 ann a=hotfix");
      round(240, "good");
      round(260, "BAD");
      return round(280, "BAD");
    }

    it("has the whole bad round, and no repetition of it", async () => {
      const store = jobStore();
      assert.deepEqual((await linesOf(store)).slice(0, 2), ["job changed 3 keys", "job changed 1 key"]);
      const { isComplete, nearbyBusyKeys } = await undoNewest(store);
      const { a, b, c } = store.state();
      assert.deepEqual([isComplete, nearbyBusyKeys, a, b, c], [true, ["time"], "good", "good", "good"]);
    });

    it("is incomplete if a loop within the set has made a key busy, unless that loop has continued", async () => {
      const store = storeWith("0 ann a b n", "60 job a", ...repeated(12, 60, 0, "job n"), "61 job b");
      const [id] = (await store.list()).ids;
      const { isComplete, nearbyBusyKeys } = await store.undo(id);
      assert.deepEqual([isComplete, nearbyBusyKeys], [false, ["n"]]);
      assert.equal((await store.write("62 job n").undo(id)).isComplete, true);
    });

    it("finds no conflict in repetitions that an earlier release has stored", async () => {
      const store = storeWith("0 ann k=good", "60 job k=BAD", "120 job k=BAD");
      for (const change of store.changes) Object.assign(change, { streak: 0 });
      assert.deepEqual([(await store.undo("2")).isComplete, store.state()], [true, { k: "good" }]);
    });

    it("succeeds for an operation that has only repeated values", async () => {
      const store = storeWith("0 ann k=1");
      const operation = store.newOperation();
      const { isComplete, steps } = await store.write(`1 job#${operation} k=1`).undo(`${operation}+1`);
      assert.deepEqual([isComplete, steps, await linesOf(store)], [true, [], ["ann created 1 key"]]);
    });
  });

  describe("with deletions of leased keys", () => {
    it("has those of another author, also at its ends", async () => {
      const store = storeWith("0 app a@a1 b c@a1", "60 ann -a", "60 ann -b", "61 ann -c");
      await undoNewest(store);
      assert.deepEqual(Object.keys(store.state()), ["a", "b", "c"]);
    });

    it("names those of their own author at its ends, apart from a lock", async () => {
      const store = storeWith(
        "0 app a@a1 b c@a1 d@a1 l/a1@a1",
        "60 app -a",
        "60 app -b",
        "61 app -c",
        "61 app -l/a1",
      );
      const { keys, caveats } = await undoNewest(store.write("90 app -d"));
      const [released] = ofKind(caveats, "releasedKeys");
      assert.deepEqual([keys, [...released!.revisions.keys()].sort()], [["b"], ["a", "c"]]);
      const [, ids] = caveatText(released!).advice![0]!.command!;
      await store.undo(ids as string);
      assert.deepEqual(Object.keys(store.state()), ["a", "b", "c"]);
    });

    it("has a range that their own author has deleted", async () => {
      const store = causedBy("range", storeWith("0 app a@a1", "60 app -a"));
      await undoNewest(store);
      assert.deepEqual(Object.keys(store.state()), ["a"]);
    });

    it("does not exist for a release, an expiry or a revocation", async () => {
      const store = storeWith("0 app a@a1 b@a2 c@a3", "1 app -a", "2 server -b", "3 ann -c");
      assert.deepEqual(await linesOf(causedBy("leaseEnd", store)), []);
    });

    it("exists on etcd while the lease is alive, unless the key is a lock", async () => {
      const store = etcdWith("0 app a@a1 b@dead l/a1@a1", "1 ann -a", "2 ann -b", "3 ann -l/a1");
      const { ids } = await store.list();
      store.isAlive = async () => false;
      assert.deepEqual([ids.length, (await store.undo(ids[0])).keys], [1, ["a"]]);
    });
  });

  describe("with deletions that follow edits", () => {
    it("ends before the whole run of deletions", async () => {
      const store = storeWith("0 bob a b=old c", "60 ann b=new", "61 ann d=1");
      const wanted = store.state();
      store.write("62 ann -a", "62 ann -b", "63 ann -c -d");
      assert.deepEqual((await linesOf(store)).slice(0, 2), [
        "ann deleted 4 keys",
        "ann created 1 key and changed 1",
      ]);
      await undoNewest(store);
      assert.deepEqual(store.state(), wanted);
    });

    it("keeps an earlier run of deletions, and later puts with the last run", async () => {
      const store = storeWith(
        "0 bob x y",
        "60 ann a",
        "60 ann -x",
        "60 ann b",
        "60 ann -y",
        "60 ann -a",
        "60 ann c",
      );
      const { sets } = await store.list({ authors: ["ann"] });
      assert.deepEqual(
        sets.map(({ from, to }) => `${from}..${to}`),
        ["5..7", "2..4"],
      );
      for (const { id } of sets) assert.ok((await store.undo(id)).isComplete);
      assert.deepEqual(Object.keys(store.state()), ["x", "y"]);
    });

    it("ends before a deletion of more keys than it remembers", async () => {
      const store = storeWith("0 ann k9", "1 ann -k9");
      const deletion = store.changes.pop()!;
      for (let i = 0; i < 100_000; i++) store.changes.push({ ...deletion, key: bytes(`k${i}x`)[0]! });
      store.changes.push(deletion);
      assert.deepEqual(await linesOf(store), ["ann deleted 100001 keys", "ann created 1 key"]);
    });

    it("stays whole in an operation, and says what it did", async () => {
      const store = storeWith("0 bob z", "0 ann#1-aaaaaaaaaa a", "0 ann#1-aaaaaaaaaa -a");
      assert.equal((await linesOf(store))[0], "ann made 2 changes (1 created, 1 deleted) to 1 key");
    });
  });

  describe("that the search has not read to its start", () => {
    async function partialId(store: MemoryStore, filter: Filter = {}): Promise<string> {
      const reader = new ChangeSetReader(store, await selectAll(store, filter));
      await reader.readPage();
      const [set] = reader.pendingSets();
      assert.ok(set?.isPartial);
      return set.id;
    }
    const history = ["0 ci old", "20 ci a", "25 bob x", "28 ci b", "36 ci c"];

    it("is undone from its start, and not beyond its end", async () => {
      const store = storeWith(...history);
      const id = await partialId(store);
      assert.deepEqual((await store.write("37 ci later").undo(id)).keys, ["a", "b", "c"]);
    });

    it("keeps to the list's period", async () => {
      const store = storeWith(...history);
      assert.deepEqual((await store.undo(await partialId(store, { since: timeAt(26) }))).keys, ["b", "c"]);
    });

    it("is refused by a cluster where the same script has run at another time", async () => {
      const id = await partialId(storeWith("0 ci a", "0 ci b"));
      await assert.rejects(storeWith("60 ci a", "60 ci b").undo(id), { problem: { kind: "wrongId" } });
    });
  });

  describe("of an operation", () => {
    function imported() {
      const store = storeWith("0 ann z");
      const operation = store.newOperation();
      store.write("0 bob y", `1 ci:v2#${operation} c/a`, `2 ci:v2#${operation} c/b`);
      return {
        store,
        operation,
        printed: undoIdOf({ operation, revisions: [{ from: 3, to: 4 }], keyCount: 2 }),
      };
    }

    const rows: [filter: Filter, scope: string][] = [
      [{}, ""],
      [{ authors: ["ci"], since: timeAt(1) }, ""],
      [{ prefixes: bytes("c/") }, "@c/"],
      [{ note: "v2" }, "@only=note"],
    ];
    for (const [filter, scope] of rows)
      it(`has the printed ID in a list with ${JSON.stringify(filter)}`, async () => {
        const { store, printed } = imported();
        const [id] = (await store.list(filter)).ids;
        assert.deepEqual([id, (await store.undo(id)).keys], [printed + scope, ["c/a", "c/b"]]);
      });

    it("selects only the listed part if a period cuts it", async () => {
      assert.deepEqual((await undoNewest(imported().store, { since: timeAt(2) })).keys, ["c/b"]);
    });

    it("selects a second author's writes if the list hides the first author", async () => {
      const { store, operation } = imported();
      store.write(`3 eve#${operation} d/e`);
      assert.deepEqual((await undoNewest(store, { authors: ["eve"] })).keys, ["d/e"]);
    });

    it("counts what the script has written since the list was made", async () => {
      const { store, operation, printed } = imported();
      const { keys, neighbours } = await store.write(`3 ci#${operation} c/c`).undo(printed);
      assert.deepEqual([keys, neighbours.length], [["c/a", "c/b"], 1]);
    });
  });

  it("accounts for everything that its author changed in its span", async () => {
    const store = storeWith("0 ann reg@a1", ...repeated(12, 0, 1, "ann beat"));
    store.write("20 ann first", "20 ann beat", "21 ann -reg", "21 ann lock@a1", "22 ann -lock");
    store.write("22 ann:other noted", "22 ann /registry/minions/n=k8s:enc:", "22 bob foreign", "23 ann last");
    const { keys, caveats, isComplete } = await store.undo((await store.list()).sets.at(-1)?.id);
    const named = caveats.map((caveat) => {
      const { keys, sets } = caveatText(caveat);
      return `${caveat.kind} ${keys ?? sets?.map(({ sample }) => sample[0]?.key)}`;
    });
    assert.deepEqual([keys, isComplete], [["first", "last"], true]);
    assert.deepEqual(named.sort(), [
      "kubernetesKeys /registry/minions/n",
      "leasedKeys lock",
      "nearbyBusyKeys beat",
      "neighbours noted",
      "releasedKeys reg",
    ]);
  });
});

describe("the undo of a busy run", () => {
  it("keeps a key that the run has created, and names the command that deletes it", async () => {
    const store = storeWith(...repeated(15, 0, 1, "job k"));
    const { caveats } = await store.undo({ filter: {}, runs: (await store.list()).runs });
    assert.deepEqual(store.state(), { k: "v1" });
    const [, id] = caveatText(ofKind(caveats, "runCreations")[0]!).advice![0]!.command!;
    assert.deepEqual([(await store.undo(id as string)).isComplete, store.state()], [true, {}]);
  });
});

describe("the undo of a wipe", () => {
  const before = ["0 app config=good reg=one@a1 leader=x@dead", ...repeated(12, 0, 1, "app beat")];
  const wipe = "20 ann -beat -config -leader -reg";

  it("is complete if heartbeats and registrations have been written again", async () => {
    const store = storeWith(...before, wipe, "21 app beat=new", "21 app reg=two@b2", "22 eve leader=y@c3");
    const { isComplete, caveats } = await store.undo("14");
    assert.deepEqual(
      [isComplete, ofKind(caveats, "rewritten")[0]?.keys, store.state()],
      [true, ["beat", "leader", "reg"], { config: "good", reg: "two", leader: "y", beat: "new" }],
    );
  });

  it("is complete if it takes back the undo of an edit of a heartbeat", async () => {
    const store = storeWith(...repeated(12, 0, 1, "app beat"), "20 ann beat=bad");
    const { undoId } = await store.undo("13");
    store.write(...repeated(12, 30, 1, "app beat"));
    assert.equal((await store.undo(undoId)).isComplete, true);
  });

  it("is complete on etcd too, where a deletion lacks the streak of what it has deleted", async () => {
    const store = etcdWith(...repeated(12, 0, 1, "app beat"), "20 ann -beat", "21 app beat");
    for (const change of store.changes)
      Object.assign(change, { beforeStamp: undefined, beforeStreak: undefined });
    assert.equal((await store.undo("13")).isComplete, true);
  });

  for (const write of ["app config=default", "bob beat=repaired"])
    it(`is incomplete after ${write}`, async () => {
      const { steps } = await storeWith(...before, wipe, `21 ${write}`).undo("14");
      assert.equal(steps.filter(({ action }) => action === "conflict").length, 1);
    });

  it("is incomplete if a job keeps overwriting a value that it has taken from a person", async () => {
    const store = storeWith("0 ann k=good", "20 job k", "40 bob k=good", ...repeated(12, 60, 1, "job k"));
    assert.deepEqual((await store.undo("2")).outcomes, ["conflict"]);
  });

  it("reports a conflict if the user has named the busy key", async () => {
    const store = storeWith(...before, wipe, "21 app beat=new");
    const choice = { filter: { revisions: { from: 14, to: 14 }, prefixes: bytes("beat") } };
    assert.deepEqual((await store.undo(choice)).outcomes, ["conflict"]);
  });
});

describe("a later change that ends at the mistake's value", () => {
  const history = ["0 ann k=on", "60 job k=off", "120 bob k=on", "180 eve k=off"];

  it("is no conflict once it has been undone", async () => {
    const store = storeWith(...history);
    for (const id of ["4", "3"]) await store.undo(id);
    assert.deepEqual([(await store.undo("2")).isComplete, store.state()], [true, { k: "on" }]);
  });

  it("is no conflict on etcd, where it may be an undo", async () => {
    const store = etcdWith(...history);
    assert.deepEqual([(await store.undo("2")).isComplete, store.state()], [true, { k: "on" }]);
  });
});
