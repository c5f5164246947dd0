import assert from "node:assert/strict";
import { EMPTY, fromUtf8 } from "../../../../../src/lib/bytes.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { type HistoryRequest, readHistory } from "../../../../../src/server/api/http/rest/history-routes.ts";
import { Operations } from "../../../../../src/server/api/index.ts";
import { startTestNode, type TestNode } from "../../../../support/test-node.ts";
import { createLoadingEngine } from "../../mvcc/loading-engine.ts";
import { FakeContext, tableOptions } from "../fake-call.ts";
import { putRequest } from "../requests.ts";

for (const engine of ["in memory", "on disk"]) {
  describe(`readHistory, with the data ${engine}`, () => {
    const key = fromUtf8("k");
    let node: TestNode;
    let operations: Operations;

    beforeEach(async () => {
      node =
        engine === "in memory"
          ? await startTestNode()
          : await startTestNode({ engine: createLoadingEngine().engine });
      operations = new Operations(node, tableOptions);
    });

    const put = (value: string, name = "k") => operations.put(putRequest(name, value), new FakeContext());
    const remove = () => operations.deleteRange({ key, rangeEnd: EMPTY, prevKv: false }, new FakeContext());

    async function read(fields: Partial<HistoryRequest> = {}) {
      const request = { key, before: undefined, limit: 100, keysOnly: false, ...fields };
      const options = { memory: tableOptions.memory, valueBytesMax: 1_000 };
      const { records, more, compactRevision } = await readHistory(
        operations,
        request,
        new FakeContext(),
        options,
      );
      const changes = records.map(({ modRevision, tombstone, value }) =>
        tombstone ? `${modRevision} deleted` : `${modRevision}=${value.slice(0, 1)}`,
      );
      return { changes, more, compactRevision };
    }

    async function writeTwoLives(): Promise<void> {
      await put("a");
      await put("b");
      await remove();
      await put("x", "other");
      await put("c");
      await remove();
    }

    it("lists deletions and the values from before them, newest first, after a read barrier", async () => {
      await writeTwoLives();
      const changes = ["7 deleted", "6=c", "4 deleted", "3=b", "2=a"];
      assert.deepEqual(await read(), { changes, more: false, compactRevision: undefined });
      assert.equal(node.barriers, 1);
    });

    it("reports more changes only if an older change exists", async () => {
      await writeTwoLives();
      const page = async (before: number) => Object.values(await read({ before, limit: 2 })).slice(0, 2);
      assert.deepEqual(await page(99), [["7 deleted", "6=c"], true]);
      assert.deepEqual(await page(4), [["3=b", "2=a"], false]);
      assert.deepEqual(await page(1), [[], false]);
    });

    it("includes a deletion at the compact revision, but not after a later revision is compacted", async () => {
      await writeTwoLives();
      node.kv.compact(4);
      assert.deepEqual((await read()).changes, ["7 deleted", "6=c", "4 deleted"]);
      node.kv.compact(5);
      assert.deepEqual(await read(), { changes: ["7 deleted", "6=c"], more: false, compactRevision: 5 });
      assert.deepEqual(await read({ before: 3 }), { changes: [], more: false, compactRevision: 5 });
    });

    it("ends the history without an error if a compaction happens between two lookups", async () => {
      await writeTwoLives();
      const changeAt = node.kv.changeAt.bind(node.kv);
      node.kv.changeAt = async (...args) => {
        const record = await changeAt(...args);
        node.kv.compact(7);
        return record;
      };
      assert.deepEqual(await read(), { changes: ["7 deleted"], more: false, compactRevision: 7 });
    });

    it("makes one lookup per change and one for the next page, however long the history is", async () => {
      for (let i = 0; i < 200; i++) await (i % 3 === 2 ? remove() : put("v"));
      const changeAt = node.kv.changeAt.bind(node.kv);
      let lookups = 0;
      node.kv.changeAt = (...args) => {
        lookups++;
        return changeAt(...args);
      };
      await read({ before: 100, limit: 5 });
      assert.equal(lookups, 6);
    });

    it("ends a page when its values reach limits.httpPageBytesMax, and later if it omits the values", async () => {
      for (let i = 0; i < 34; i++) await put("v".repeat(limits.httpPageBytesMax / 2));
      assert.deepEqual(await read(), { changes: ["35=v", "34=v"], more: true, compactRevision: undefined });
      const { changes, more } = await read({ keysOnly: true });
      assert.deepEqual([changes.length, changes[0], more], [32, "35=", true]);
    });
  });
}
