import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RawClient, repositoryRoot, ServerProcess } from "../../support/harness/index.ts";

const KEYS = 14_000;
const KEYS_AT_ONCE = 100;
const value = "x".repeat(10_000);

describe("A member with records on disk and a heap of 100 MB", () => {
  it("deletes more than the heap holds, in one request, and starts again", async function () {
    this.timeout(180_000);
    const folder = mkdtempSync(join(tmpdir(), "metastore-heap-"));
    const server = await ServerProcess.prepare({ kind: "bare", folder, bareCommand: () => [] });
    const url = `http://${server.endpoint}`;
    server.setCommand([
      ...[process.execPath, "--max-old-space-size=100", join(repositoryRoot, "bin", "run.js"), "serve"],
      ...["--storage=rocksdb", "--storage-cache-bytes=8388608", `--data-dir=${join(folder, "data")}`],
      ...[`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`],
    ]);
    try {
      server.spawn();
      await server.ready(60_000);
      const client = new RawClient(server.endpoint);
      for (let from = 0; from < KEYS; from += KEYS_AT_ONCE) {
        const keys = Array.from({ length: KEYS_AT_ONCE }, (_, i) => `k${from + i}`);
        await client.putAll(keys.map((key) => [key, value]));
      }
      assert.equal(await client.count("k", "l"), KEYS);
      await client.delete("k", "l");
      assert.equal(await client.count("k", "l"), 0);
      client.close();
      await server.kill();
      server.spawn();
      await server.ready(60_000);
      const again = new RawClient(server.endpoint);
      assert.equal(await again.count("k", "l"), 0);
      again.close();
    } finally {
      await server.kill();
      rmSync(folder, { recursive: true, force: true });
    }
  });
});
