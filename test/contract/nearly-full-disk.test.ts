import assert from "node:assert/strict";
import { NodeFs } from "../../src/lib/fs/fs.ts";
import { skipIf } from "../support/harness/skip.ts";
import { ServerFixture } from "../unit/server/server-fixture.ts";
import { rocksSkipReason } from "./rocks-module.ts";

describe("A RocksDB member on a nearly full disk", () => {
  it("skips the defragmentation requested for start-up, rejects Defragment, and still accepts writes", async function () {
    skipIf(this, rocksSkipReason);
    this.timeout(60_000);
    const fixture = new ServerFixture();
    const { freeBytes } = NodeFs.prototype;
    try {
      const first = await fixture.start({ storage: "rocksdb", "log-format": "json" });
      // RocksDB stores a small current value twice, so the files are larger than the data by more than the threshold.
      const { kv } = fixture.connect(first);
      await Promise.all(Array.from({ length: 300 }, (_, i) => kv.put(`key/${i}`, "v".repeat(7_000))));
      await first.close();
      NodeFs.prototype.freeBytes = async () => 15_000_000;
      const flags = { storage: "rocksdb", "bootstrap-defrag-threshold-megabytes": 1, "log-format": "json" };
      const client = fixture.connect(await fixture.start(flags));
      assert.match(fixture.logged().join("\n"), /not enough disk space to rewrite/);
      await assert.rejects(client.maintenance.defragment(), /not enough disk space to rewrite/);
      await client.kv.put("c", "1");
    } finally {
      NodeFs.prototype.freeBytes = freeBytes;
      await fixture.end();
    }
  });
});
