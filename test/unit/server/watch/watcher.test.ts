import { strict as assert } from "node:assert";
import { createWatchOptions, watchVariantCount } from "../../../../src/server/watch/watcher.ts";

describe("Grouping of watchers by their options", () => {
  it("puts two watchers in the same group exactly if their prev_kv settings and event filters are equal", () => {
    const seen = new Map<number, string>();
    for (let bits = 0; bits < 16; bits++) {
      const [prevKv, isPutDropped, isDeleteDropped, fragment] = [1, 2, 4, 8].map((bit) => (bits & bit) !== 0);
      const options = createWatchOptions({
        prevKv: prevKv!,
        isPutDropped: isPutDropped!,
        isDeleteDropped: isDeleteDropped!,
        fragment: fragment!,
      });
      const selection = `${prevKv} ${isPutDropped} ${isDeleteDropped}`;
      assert.equal(seen.get(options.variant) ?? selection, selection);
      seen.set(options.variant, selection);
      assert(options.variant < watchVariantCount);
    }
    assert.equal(seen.size, watchVariantCount);
  });
});
