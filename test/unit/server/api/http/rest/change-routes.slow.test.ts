import assert from "node:assert/strict";
import type { KeyChangeList, Problem } from "../../../../../../src/lib/api/rest-types.ts";
import { EMPTY, fromUtf8, prefixEnd } from "../../../../../../src/lib/bytes.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import type { ChangeList } from "../../../../../../src/server/api/http/rest/changes/change-routes.ts";
import { Operations } from "../../../../../../src/server/api/index.ts";
import { MemoryEngine } from "../../../../../../src/server/storage/index.ts";
import { type Filter, selectAll } from "../../../../../../src/undo/change-sets/selection.ts";
import { SAMPLE_KEYS_MAX } from "../../../../../../src/undo/index.ts";
import { ApiError } from "../../../../../../src/web-console/api-errors.ts";
import { RestStore } from "../../../../../../src/web-console/changes/rest-store.ts";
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
    fixture.node.commitTimes.restore(Buffer.alloc(0));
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
  const read = (query: string) => get<KeyChangeList>(`/keys?${query}`);
  /** Unless a test records commit times, each revision is a set of its own. */
  const numbers = async (query: string) => (await list(query)).sets.map(({ from }) => from);

  /** Calls `action` at the end of each step of a request, and once before the first. */
  function onSlice(action: (count: number) => void): void {
    const { responseTurns, clock } = fixture.memory;
    const nextInTurn = clock.timeSlices.nextInTurn.bind(clock.timeSlices);
    const next = responseTurns.next.bind(responseTurns);
    let count = 0;
    responseTurns.next = (call) => next(call).then(() => action(count++));
    clock.timeSlices.nextInTurn = () => nextInTurn().then(() => action(count++));
  }

  it("select the changes of several ranges and of an operation, in either order", async () => {
    await start(new MemoryEngine());
    const metadata = new Map([["metastore-operation", "1-k3j9x2ab7q"]]);
    for (const key of ["a", "b"])
      await operations.put(putRequest(key, ""), Object.assign(new FakeContext(), { metadata }));
    for (const key of ["a2", "c", "d"]) await put(key);
    const keys = async (query: string) => (await read(`from=1&${query}`)).changes.map(({ key }) => key);
    assert.deepEqual(await keys("ranges=YQ,Yw.AA&newestFirst"), ["d", "c", "a"]);
    assert.deepEqual(await keys("operation=none&limit=2"), ["a2", "c"]);
    for (const guess of ["", "&note=guess", "&author=guess"])
      assert.equal((await read(`from=1&prefix=a&operation=1-k3j9x2ab7q${guess}`)).hasOtherKeys, true);
    for (const invalid of ["operation=x", "ranges=a/b", "ranges=YQ&prefix=a"])
      assert.equal((await get<Problem>(`/keys?from=1&${invalid}`)).status, 400);
  });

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
        const { sets, ...page } = await list("prefix=s/a/");
        assert.deepEqual(page, { revision: 5, busy: [], leasedCount: 0 });
        assert.deepEqual(
          sets.map(({ id, counts, sample }) => [id.replace(/\.\w+/, ""), counts, sample]),
          [
            ["5@s/a/", { created: 0, changed: 0, deleted: 1 }, [{ key: "s/a/1", type: "deleted" }]],
            ["3@s/a/", { created: 0, changed: 1, deleted: 0 }, [{ key: "s/a/1", type: "changed" }]],
            ["2@s/a/", { created: 1, changed: 0, deleted: 0 }, [{ key: "s/a/1", type: "created" }]],
          ],
        );
        assert.deepEqual(await read("from=4&to=4&prefix=s/a/"), { revision: 5, changes: [] });
      });

      it("count the changes to keys with a lease instead of listing them", async () => {
        await put("config");
        await put("beat", "", 1n);
        await put("beat", "", 1n);
        await remove("beat");
        await remove("config");
        await put("config");
        assert.deepEqual(await numbers(""), [7, 6, 2]);
        assert.deepEqual(await numbers("filter=deletions"), [6]);
        assert.equal((await list("")).leasedCount, 3);
      });

      it("return each revision once with any page size, and report the compaction on the last page", async () => {
        for (let i = 2; i <= 30; i++) await put(i % 3 === 0 ? `a/${i}` : "other");
        fixture.node.kv.compact(9);
        for (const limit of [1, 3, 100]) {
          const pages = [await list(`prefix=a/&limit=${limit}`)];
          for (let next = pages[0]!.next; next !== undefined; next = pages.at(-1)!.next)
            pages.push(await list(`prefix=a/&limit=${limit}&before=${next}`));
          const listed = pages.flatMap(({ sets }) => sets.map(({ from }) => from));
          assert.deepEqual(listed, [30, 27, 24, 21, 18, 15, 12], `limit ${limit}`);
          assert.deepEqual(
            pages.flatMap(({ compactRevision }) => compactRevision ?? []),
            [10],
          );
        }
        if (engine instanceof LoadingEngine) assert.equal(engine.openCursors, 0);
      });

      it("omit a deletion at the compact revision without a change log, and say so in a request for its values", async () => {
        await put("a");
        await remove("a");
        fixture.node.kv.compact(3);
        await fixture.node.kv.compactionFinished();
        const omitted = { revision: 3, compactRevision: 4 };
        assert.deepEqual(await list("filter=deletions"), { ...omitted, sets: [], busy: [], leasedCount: 0 });
        assert.deepEqual(await read("from=3"), {
          ...omitted,
          changes: [],
          gap: { from: 2, to: 3, fromTimeMs: 0, toTimeMs: 0, isStart: true },
        });
        assert.equal((await get<Problem>("/keys?from=3&to=4")).code, "future-revision");
      });

      it("list a compacted deletion with its values from the change log", async () => {
        await fixture.stop();
        await start(new Engine(), new SimFs({ seed: 1 }));
        await put("a", "old");
        await remove("a");
        fixture.node.kv.compact(3);
        await fixture.node.kv.compactionFinished();
        assert.deepEqual(await numbers("filter=deletions"), [3]);
        assert.equal((await read("from=3")).changes[0]!.before?.value, "old");
      });

      it("return the changes of a span oldest first, with the versions that they replaced", async () => {
        await put("k", "old");
        await put("k", "new", 1n);
        await remove("k");
        const rows = async (query: string) =>
          (await read(query)).changes.map(({ revision, before, after }) => [
            revision,
            before?.value,
            after?.value,
            after?.lease,
          ]);
        assert.deepEqual(await rows("from=1"), [
          [2, undefined, "old", undefined],
          [3, "old", "new", "1"],
          [4, "new", undefined, undefined],
        ]);
        assert.deepEqual(await rows("from=3&to=3&keysOnly"), [[3, undefined, undefined, "1"]]);
        assert.deepEqual(await rows("from=1&filter=deletions"), [[4, "new", undefined, undefined]]);
      });
    });
  }

  describe("with commit times and notes", () => {
    const timeAt = (seconds: number) => new Date(Date.UTC(2030, 0, 1, 0, 0, seconds)).toISOString();
    const ids = async (query: string) =>
      (await list(query)).sets.map(
        ({ id, isPartial }) => `${id.split(".")[0]}${isPartial ? " partial" : ""}`,
      );

    /** Writes the sets 2+3 and 3 at first, and the sets 6+1 and 8 an hour and two hours later. */
    beforeEach(async () => {
      await start(new MemoryEngine());
      for (const [seconds, note] of [
        [0, "v1"],
        [2, "é"],
        [8, "v1"],
        [16, "v1"],
        [3_600, "v1"],
        [3_605, "v1"],
        [7_200, "v2"],
      ] as const) {
        fixture.node.commitTimes.record(Date.parse(timeAt(seconds)));
        await operations.put(
          putRequest(`config/${seconds}`, ""),
          new FakeContext({ "metastore-note": encodeURIComponent(note) }),
        );
      }
    });

    it("group the changes of one author and note, and say when the history starts", async () => {
      assert.deepEqual(await ids(""), ["8", "6+1", "3", "2+3"]);
      const { sets, startTime } = await list("");
      const { stamp, endTime, keyCount, commonPrefix } = sets.at(-1)!;
      assert.deepEqual(
        [stamp.time, endTime, keyCount, commonPrefix],
        [timeAt(0), timeAt(16), 3, { key: "config/" }],
      );
      assert.equal(startTime, timeAt(0));
    });

    it("select sets by author and note", async () => {
      assert.deepEqual(await ids("note=v1&author=127.0.0.1"), ["6+1", "2+3"]);
      assert.deepEqual(await ids("note=%C3%A9"), ["3"]);
      assert.deepEqual(await ids("author=other"), []);
    });

    it("list only the changes within the period", async () => {
      assert.deepEqual(await ids(`since=${timeAt(7)}&until=${timeAt(9)}`), ["4 partial"]);
      assert.deepEqual(await ids(`since=${timeAt(3_603)}`), ["8", "7 partial"]);
      assert.deepEqual(await ids(`until=${timeAt(3_601)}`), ["6", "3", "2+3"]);
    });

    it("return an open set as partial, and its older part on the next page", async () => {
      assert.deepEqual(await ids("limit=1&before=8"), ["6+1", "5 partial"]);
      const { next, searchedTime, startTime } = await list("limit=1&before=8");
      assert.deepEqual([next, searchedTime, startTime], [5, timeAt(8), undefined]);
      assert.deepEqual(await ids("before=5"), ["3", "2+2"]);
    });

    it("fold the writes of a busy key into a run", async () => {
      for (let count = 0; count < 30; count++) await put("beat");
      assert.deepEqual(await ids(""), ["8", "6+1", "3", "2+3"]);
      const runs = (await list("")).busy.map(({ key, from, to, count }) => [key, from, to, count]);
      assert.deepEqual(runs, [["beat", 9, 38, 30]]);
    });

    it("find the revision of the present and of a time", async () => {
      assert.deepEqual(await get("/revision"), { revision: 8 });
      assert.deepEqual(await get(`/revision?at=${timeAt(100)}`), { revision: 5 });
      assert.deepEqual(await get(`/revision?at=${timeAt(-100)}`), {});
    });

    const future = "2999-01-01T00:00:00Z";

    it("reject a time in the future, unless it ends a period", async () => {
      for (const target of ["?since", "/keys?from=1&since", "/revision?at"]) {
        const { status, code } = await get<Problem>(`${target}=${future}`);
        assert.deepEqual([status, code], [400, "future-time"], target);
      }
      assert.deepEqual(await ids(`until=${future}`), await ids(""));
      assert.deepEqual(await read(`from=1&until=${future}`), await read("from=1"));
    });

    it("let the console end a period in the future, but not start one then", async () => {
      const store = new RestStore(async (path) => {
        const { status, text } = await fixture.call("GET", path);
        if (status !== 200) throw new ApiError(JSON.parse(text));
        return new Response(text);
      });
      const search = async (filter: Filter) => {
        const selection = await selectAll(store, filter);
        const pages = await Array.fromAsync(
          store.changePages({ ...selection.query, ranges: selection.query.keys.ranges }),
        );
        return pages.flatMap(({ changes }) => changes.map(({ revision }) => revision));
      };
      assert.deepEqual(await search({ until: new Date(future) }), await search({}));
      await assert.rejects(search({ since: new Date(future) }), /later than now/);
    });
  });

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
      const [set] = (await list("limit=1")).sets;
      assert.deepEqual([set!.counts.deleted, set!.sample.length], [5_000, SAMPLE_KEYS_MAX]);
      assert.ok(slices >= 5, `${slices} slices`);
    });

    it("leave out long keys from a set, and divide a revision with large values between pages", async () => {
      const long = "k".repeat(limits.httpSampleBytesMax);
      for (const key of ["a", "b", "c"])
        await put(`v/${key}${long}`, "v".repeat(limits.httpPageBytesMax / 2.5));
      await remove("v/");
      assert.deepEqual((await list("limit=1")).sets[0]!.sample, []);
      const first = await read("from=5");
      const last = await read(`from=5&cursor=${first.next}`);
      assert.deepEqual(
        [first, last].map(({ changes }) => changes.map(({ key }) => key?.slice(0, 3))),
        [["v/a", "v/b"], ["v/c"]],
      );
      assert.equal(last.next, undefined);
    });

    it("complete one revision and then stop if the time is up", async () => {
      putMany(10, () => "a");
      let nowMs = 0;
      fixture.clock.nowMs = () => nowMs;
      fixture.node.clock.nowMs = () => nowMs;
      onSlice(() => {
        nowMs += limits.changeSearchMsMax;
      });
      const { sets, next } = await list("");
      assert.deepEqual([sets.length, next], [1, 11]);
      assert.deepEqual(await numbers(`before=${next}`), [10]);
    });

    it("report a compaction during the search if there is no change log, and then let the compaction run", async () => {
      putMany(10, () => "a");
      onSlice((count) => count === 1 && fixture.node.kv.compact(11));
      const { sets, compactRevision } = await list("");
      assert.deepEqual([sets.length, compactRevision], [1, 12]);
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
        "?since=yesterday",
        "/keys",
        "/keys?from=0",
        "/keys?from=1&cursor=x",
      ])
        assert.equal((await get<Problem>(target)).code, "invalid-request", target);
    });
  });
});
