import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RawClient, repositoryRoot, ServerProcess } from "../../support/harness/index.ts";

const KEYS = 14_000;
const KEYS_PER_BATCH = 100;
const value = "x".repeat(10_000);

describe("RocksDB engine with a 100 MB heap", () => {
  it("deletes more data than fits in the heap in one request, and restarts afterwards", async function () {
    this.timeout(180_000);
    const folder = mkdtempSync(join(tmpdir(), "metastore-heap-"));
    const server = await ServerProcess.prepare({ kind: "bare", folder, bareCommand: () => [] });
    const url = `http://${server.endpoint}`;
    server.setCommand([
      process.execPath,
      "--max-old-space-size=100",
      join(repositoryRoot, "bin", "run.js"),
      "serve",
      "--storage=rocksdb",
      "--storage-cache-bytes=8388608",
      `--data-dir=${join(folder, "data")}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
    ]);
    try {
      server.spawn();
      await server.ready(60_000);
      const client = new RawClient(server.endpoint);
      for (let from = 0; from < KEYS; from += KEYS_PER_BATCH) {
        const keys = Array.from({ length: KEYS_PER_BATCH }, (_, i) => `k${from + i}`);
        await client.putAll(keys.map((key) => [key, value]));
      }
      assert.equal(await client.count("k", "l"), KEYS);
      await client.delete("k", "l");
      assert.equal(await client.count("k", "l"), 0);
      client.close();
      await server.kill();
      server.spawn();
      await server.ready(60_000);
      const afterRestart = new RawClient(server.endpoint);
      assert.equal(await afterRestart.count("k", "l"), 0);
      afterRestart.close();
    } finally {
      await server.kill();
      rmSync(folder, { recursive: true, force: true });
    }
  });
});
