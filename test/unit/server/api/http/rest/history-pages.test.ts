import assert from "node:assert/strict";
import type { History } from "../../../../../../src/lib/api/rest-types.ts";
import { EMPTY, fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { Operations } from "../../../../../../src/server/api/index.ts";
import { MemoryEngine } from "../../../../../../src/server/storage/index.ts";
import { SimFs } from "../../../../../simulation/environment/disk.ts";
import { LoadingEngine } from "../../../mvcc/loading-engine.ts";
import { FakeContext, tableOptions } from "../../fake-call.ts";
import { putRequest } from "../../requests.ts";
import { HttpFixture } from "../http-fixture.ts";

for (const [where, Engine] of [
  ["in memory", MemoryEngine],
  ["on disk", LoadingEngine],
] as const) {
  describe(`The pages of GET /v1/history/KEY, with the data ${where}`, () => {
    const key = fromUtf8("k");
    const twoLives = ["7 deleted", "6=c", "4 deleted", "3=b", "2=a"];
    let fixture: HttpFixture;
    let operations: Operations;
    afterEach(() => fixture.stop());

    async function start(changeLogFs?: SimFs): Promise<void> {
      fixture = await HttpFixture.start({ engine: new Engine(), changeLogFs });
      // A search ends after a second, which a busy machine must not be able to cause.
      fixture.clock.nowMs = () => 0;
      operations = new Operations(fixture.node, tableOptions);
    }

    const put = (value: string, name = "k") => operations.put(putRequest(name, value), new FakeContext());
    const remove = () => operations.deleteRange({ key, rangeEnd: EMPTY, prevKv: false }, new FakeContext());

    async function read(query = "") {
      const page: History = JSON.parse((await fixture.call("GET", `/v1/history/k?${query}`)).text);
      const changes = page.changes.map(({ revision, type, value = "" }) =>
        type === "delete" ? `${revision} deleted` : `${revision}=${value.slice(0, 1)}`,
      );
      return { changes, more: page.next !== undefined, compactRevision: page.compactRevision };
    }

    async function writeTwoLives(): Promise<void> {
      await put("a");
      await put("b");
      await remove();
      await put("x", "other");
      await put("c");
      await remove();
    }

    /** Calls `action` whenever a request has looked up a change of the key in the store. */
    function onLookup(action: () => void): void {
      const { kv } = fixture.node;
      const openChanges = kv.openChanges.bind(kv);
      kv.openChanges = (revision) => {
        const reader = openChanges(revision);
        const lastRecord = reader.lastRecord.bind(reader);
        reader.lastRecord = async (...args) => {
          const record = await lastRecord(...args);
          action();
          return record;
        };
        return reader;
      };
    }

    function compactAfterFirstLookup(): void {
      const { kv } = fixture.node;
      onLookup(() => kv.compactRevision < 7 && kv.compact(7));
    }

    describe("without a change log", () => {
      beforeEach(() => start());

      it("list deletions and the values from before them, newest first, after a read barrier", async () => {
        await writeTwoLives();
        assert.deepEqual(await read(), { changes: twoLives, more: false, compactRevision: undefined });
        assert.equal(fixture.node.barriers, 1);
      });

      it("report more changes only if an older change exists", async () => {
        await writeTwoLives();
        const page = async (before: number) =>
          Object.values(await read(`before=${before}&limit=2`)).slice(0, 2);
        assert.deepEqual(await page(99), [["7 deleted", "6=c"], true]);
        assert.deepEqual(await page(4), [["3=b", "2=a"], false]);
        assert.deepEqual(await page(1), [[], false]);
      });

      it("end with the version that the key had at the compact revision, and name the first revision that is kept", async () => {
        await writeTwoLives();
        fixture.node.kv.compact(3);
        assert.deepEqual(await read(), { changes: twoLives.slice(0, 4), more: false, compactRevision: 4 });
        fixture.node.kv.compact(4);
        assert.deepEqual(await read(), { changes: ["7 deleted", "6=c"], more: false, compactRevision: 5 });
        assert.deepEqual(await read("before=3"), { changes: [], more: false, compactRevision: 5 });
      });

      it("end without an error if a compaction happens between two lookups", async () => {
        await writeTwoLives();
        compactAfterFirstLookup();
        assert.deepEqual(await read(), { changes: ["7 deleted"], more: false, compactRevision: 8 });
      });

      it("need one lookup per change and one for the next page, however long the history is", async () => {
        for (let i = 0; i < 200; i++) await (i % 3 === 2 ? remove() : put("v"));
        let lookups = 0;
        onLookup(() => lookups++);
        await read("before=100&limit=5");
        assert.equal(lookups, 6);
      });

      it("end when their values reach limits.httpPageBytesMax, and not if they omit the values", async () => {
        for (let i = 0; i < 34; i++) await put("v".repeat(limits.httpPageBytesMax / 2));
        assert.deepEqual(await read(), { changes: ["35=v", "34=v"], more: true, compactRevision: undefined });
        const { changes, more } = await read("keysOnly");
        assert.deepEqual([changes.length, changes[0], more], [34, "35=", false]);
      });
    });

    describe("with a change log", () => {
      beforeEach(() => start(new SimFs({ seed: 1 })));
      const whole = { changes: twoLives, more: false, compactRevision: undefined };

      it("list the compacted changes", async () => {
        await writeTwoLives();
        for (const revision of [4, 5, 7]) {
          fixture.node.kv.compact(revision);
          await fixture.node.kv.compactionFinished();
          assert.deepEqual(await read(), whole);
        }
      });

      it("list every change if a compaction happens between two lookups", async () => {
        await writeTwoLives();
        compactAfterFirstLookup();
        assert.deepEqual(await read(), whole);
      });
    });
  });
}
