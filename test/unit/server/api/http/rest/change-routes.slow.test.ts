import assert from "node:assert/strict";
import type { ChangeList, Problem, RevisionChanges } from "../../../../../../src/lib/api/rest-types.ts";
import { EMPTY, fromUtf8, prefixEnd } from "../../../../../../src/lib/bytes.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { Operations } from "../../../../../../src/server/api/index.ts";
import { MemoryEngine } from "../../../../../../src/server/storage/index.ts";
import { SimFs } from "../../../../../simulation/environment/disk.ts";
import { LoadingEngine } from "../../../mvcc/loading-engine.ts";
import { FakeContext, tableOptions } from "../../fake-call.ts";
import { putRequest } from "../../requests.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("The routes under /v1/changes", () => {
  let fixture: HttpFixture;
  let operations: Operations;
  afterEach(() => fixture.stop());

  async function start(engine: MemoryEngine | LoadingEngine, changeLogFs?: SimFs): Promise<void> {
    fixture = await HttpFixture.start({ engine, changeLogFs });
    // A search ends after a second, which a busy machine must not be able to cause.
    fixture.clock.nowMs = () => 0;
    operations = new Operations(fixture.node, tableOptions);
    await fixture.node.leases.grant(1n, 60);
  }
  const put = (key: string, value = "", lease = 0n) =>
    operations.put({ ...putRequest(key, value), lease }, new FakeContext());
  const remove = (text: string) => {
    const key = fromUtf8(text);
    const rangeEnd = text.endsWith("/") ? prefixEnd(key) : EMPTY;
    return operations.deleteRange({ key, rangeEnd, prevKv: false }, new FakeContext());
  };
  const get = async <T>(target: string): Promise<T> =>
    JSON.parse((await fixture.call("GET", `/v1/changes${target}`)).text);
  const list = (query: string) => get<ChangeList>(`?${query}`);
  const numbers = async (query: string) => (await list(query)).revisions.map(({ revision }) => revision);

  /** Calls `action` at the end of each time slice of a request, and once before the first. */
  function onSlice(action: (count: number) => void): void {
    const { responseTurns } = fixture.memory;
    const next = responseTurns.next.bind(responseTurns);
    let count = 0;
    responseTurns.next = (call) => next(call).then(() => action(count++));
  }

  it("take no memory from the lists of other clients, which would wait for them", async () => {
    await start(new LoadingEngine());
    await put("a");
    const { lists, scans } = fixture.memory.diskReads;
    let reserved: number[] = [];
    onSlice(() => {
      reserved = [lists.acquiredBytes, Math.sign(scans.acquiredBytes)];
    });
    await list("prefix=a");
    assert.deepEqual(reserved, [0, 1]);
  });

  for (const [where, Engine] of [
    ["in memory", MemoryEngine],
    ["on disk", LoadingEngine],
  ] as const) {
    describe(`with the data ${where}`, () => {
      let engine: MemoryEngine | LoadingEngine;
      beforeEach(() => {
        engine = new Engine();
        return start(engine);
      });

      it("count and name only the keys under the prefix, newest first", async () => {
        for (const key of ["s/a/1", "s/a/1", "s/b/secret"]) await put(key);
        await remove("s/");
        const { revisions, ...page } = await list("prefix=s/a/");
        assert.deepEqual(page, { revision: 5 });
        assert.deepEqual(
          revisions.map(({ revision, created, updated, deleted, keys }) => [
            revision,
            created,
            updated,
            deleted,
            keys,
          ]),
          [
            [5, 0, 0, 1, [{ key: "s/a/1", kind: "deleted" }]],
            [3, 0, 1, 0, [{ key: "s/a/1", kind: "updated" }]],
            [2, 1, 0, 0, [{ key: "s/a/1", kind: "created" }]],
          ],
        );
        assert.deepEqual(await get("/4?prefix=s/a/"), { changes: [] });
      });

      it("list the changes to keys with a lease, with and without the filter for deletions", async () => {
        await put("config");
        await put("beat", "", 1n);
        await put("beat", "", 1n);
        await remove("beat");
        await remove("config");
        await put("config");
        await put("config", "", 1n);
        assert.deepEqual(await numbers(""), [8, 7, 6, 5, 4, 3, 2]);
        assert.deepEqual(await numbers("filter=deletions"), [6, 5]);
      });

      it("return each revision once with any page size, and report the compaction on the last page", async () => {
        for (let i = 2; i <= 30; i++) await put(i % 3 === 0 ? `a/${i}` : "other");
        fixture.node.kv.compact(9);
        for (const limit of [1, 3, 100]) {
          const pages = [await list(`prefix=a/&limit=${limit}`)];
          for (let next = pages[0]!.next; next !== undefined; next = pages.at(-1)!.next)
            pages.push(await list(`prefix=a/&limit=${limit}&before=${next}`));
          const listed = pages.flatMap(({ revisions }) => revisions.map(({ revision }) => revision));
          assert.deepEqual(listed, [30, 27, 24, 21, 18, 15, 12], `limit ${limit}`);
          assert.deepEqual(
            pages.flatMap(({ compactRevision }) => compactRevision ?? []),
            [10],
          );
        }
        if (engine instanceof LoadingEngine) assert.equal(engine.openCursors, 0);
      });

      it("omit a deletion at the compact revision without a change log, and reject a request for its values", async () => {
        await put("a");
        await remove("a");
        fixture.node.kv.compact(3);
        await fixture.node.kv.compactionFinished();
        assert.deepEqual(await list("filter=deletions"), { revision: 3, revisions: [], compactRevision: 4 });
        assert.equal((await get<Problem>("/3")).code, "revision-compacted");
        assert.equal((await get<Problem>("/4")).code, "future-revision");
      });

      it("list a compacted deletion with its values from the change log", async () => {
        await fixture.stop();
        await start(new Engine(), new SimFs({ seed: 1 }));
        await put("a", "old");
        await remove("a");
        fixture.node.kv.compact(3);
        await fixture.node.kv.compactionFinished();
        assert.deepEqual(await numbers("filter=deletions"), [3]);
        assert.equal((await get<RevisionChanges>("/3")).changes[0]!.previous?.value, "old");
      });

      it("return the replaced value, and the newest change even if the key was created and deleted again", async () => {
        for (const key of ["k/again", "k/fixed", "k/gone"]) await put(key, "old");
        await remove("k/");
        await put("k/fixed", "new");
        await put("k/again");
        await remove("k/again");
        const first = await get<RevisionChanges>("/5?limit=2");
        const last = await get<RevisionChanges>(`/5?offset=${first.next}`);
        assert.deepEqual(
          [...first.changes, ...last.changes].map(({ key, change, previous, latest }) => [
            key,
            change.type,
            previous?.value,
            latest && [latest.revision, latest.value],
          ]),
          [
            ["k/again", "delete", "old", [8, undefined]],
            ["k/fixed", "delete", "old", [6, "new"]],
            ["k/gone", "delete", "old", undefined],
          ],
        );
        assert.equal(last.next, undefined);
        assert.equal((await get<RevisionChanges>("/6")).changes[0]!.previous, undefined);
      });
    });
  }

  describe("with a long or large history", () => {
    beforeEach(() => start(new MemoryEngine()));
    const putMany = (count: number, keyOf: (i: number) => string) => {
      for (let i = 0; i < count; i++) fixture.node.kv.put(putRequest(keyOf(i), ""));
    };

    it("summarize a large revision in several time slices, with a few of its keys", async () => {
      putMany(5_000, (i) => `big/${i}`);
      await remove("big/");
      let slices = 0;
      onSlice((count) => {
        slices = count;
      });
      const [summary] = (await list("limit=1")).revisions;
      // Five slices read the revision, and six more read the page that shows whether older revisions exist.
      assert.deepEqual(
        [summary!.deleted, summary!.keys.length, slices],
        [5_000, limits.httpSampleKeysMax, 11],
      );
    });

    it("leave out long keys from a summary, and end a page of changes early if its values are large", async () => {
      const long = "k".repeat(limits.httpSampleBytesMax);
      for (const key of ["a", "b", "c"])
        await put(`v/${key}${long}`, "v".repeat(limits.httpPageBytesMax / 2));
      await remove("v/");
      assert.deepEqual((await list("limit=1")).revisions[0]!.keys, []);
      assert.equal((await get<RevisionChanges>("/5")).next, 2);
    });

    it("complete one revision and then stop if the time is up", async () => {
      putMany(10, () => "a");
      let nowMs = 0;
      fixture.clock.nowMs = () => nowMs;
      fixture.node.clock.nowMs = () => nowMs;
      onSlice(() => {
        nowMs += limits.changeSearchMsMax;
      });
      const { revisions, next } = await list("");
      assert.deepEqual([revisions.length, next], [1, 11]);
      assert.deepEqual(await numbers(`before=${next}`), [10]);
    });

    it("report a compaction during the search if there is no change log, and then let the compaction run", async () => {
      putMany(10, () => "a");
      onSlice((count) => count === 1 && fixture.node.kv.compact(11));
      const { revisions, compactRevision } = await list("");
      assert.deepEqual([revisions.length, compactRevision], [1, 12]);
      await fixture.node.kv.compactionFinished();
    });

    it("return the whole page if the store is compacted during the search, and then let the compaction run", async () => {
      await fixture.stop();
      await start(new MemoryEngine(), new SimFs({ seed: 1 }));
      putMany(10, () => "a");
      onSlice((count) => count === 1 && fixture.node.kv.compact(11));
      assert.equal((await numbers("")).length, 10);
      await fixture.node.kv.compactionFinished();
    });

    it("fail instead of returning a page with gaps if a snapshot replaces the store", async () => {
      putMany(10, () => "a");
      const state = { currentRevision: 11, compactRevision: -1, finishedCompactRevision: -1 };
      const restore = fixture.node.kv.restore(state);
      await restore.prepare();
      onSlice((count) => count === 1 && restore.finish());
      assert.equal((await get<Problem>("")).code, "leader-changed");
    });

    it("reject invalid options", async () => {
      for (const target of [
        "?limit=0",
        `?limit=${limits.httpChangesPageMax + 1}`,
        "?filter=x",
        "/0",
        "/x",
        "/1?offset=-1",
      ])
        assert.equal((await get<Problem>(target)).code, "invalid-request", target);
    });
  });
});
