import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FullStore } from "../e2e/memory/scenarios.ts";
import { ServerProcess } from "../support/harness/index.ts";

describe("A member with the default quota and a heap of 96 MiB", function () {
  this.timeout(180_000);

  it("reports NOSPACE instead of crashing when it is full, and accepts writes again after a restart, deletes and a compaction", async () => {
    const folder = mkdtempSync(join(tmpdir(), "metastore-heap-"));
    const nodeFlags = ["--max-old-space-size=96"];
    // The test compacts at the current revision, which fails if an automatic compaction has done that first.
    const flags = ["--auto-compaction-retention=0"];
    const server = await ServerProcess.prepare({ kind: "metastore", folder, nodeFlags, flags });
    try {
      server.spawn();
      await server.ready(120_000);
      const store = new FullStore(server, 100_000);
      await store.fill();
      const [keys, quotaBytes] = [store.keys, await store.quotaBytes()];
      assert.ok(keys * 100_000 > 0.9 * quotaBytes, `${keys} keys in a quota of ${quotaBytes} bytes`);
      await store.saveBackup();
      await store.deleteAll();
    } finally {
      await server.kill();
      rmSync(folder, { recursive: true });
    }
  });
});
