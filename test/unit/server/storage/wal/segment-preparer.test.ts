import assert from "node:assert/strict";
import { type Logger, silentLogger } from "../../../../../src/lib/logger.ts";
import { SegmentPreparer } from "../../../../../src/server/storage/wal/segment-preparer.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";

const SIZE_BYTES = 600_000;

async function setUp(options: { failAtOperation?: number; log?: Logger } = {}) {
  const at = options.failAtOperation;
  const fs = new SimFs(
    at === undefined ? { seed: 1 } : { seed: 1, failAt: { operation: at + 1, code: "ENOSPC" } },
  );
  await fs.createDirectory("/wal");
  return { fs, preparer: new SegmentPreparer(fs, options.log ?? silentLogger, "/wal", SIZE_BYTES) };
}

describe("SegmentPreparer (preallocation of WAL segments)", () => {
  it("preallocates one zero-filled file, however often begin() is called", async () => {
    const { fs, preparer } = await setUp();
    preparer.begin();
    preparer.begin();
    const { file, path } = await preparer.take(SIZE_BYTES);
    assert.deepEqual(await fs.readDirectory("/wal"), [path.slice("/wal/".length)]);
    assert.ok(fs.contentOf(path).equals(Buffer.alloc(SIZE_BYTES)));
    await file.close();
  });

  it("creates a file on demand if none of the requested size is preallocated", async () => {
    const { fs, preparer } = await setUp();
    const first = await preparer.take(SIZE_BYTES);
    preparer.begin();
    const larger = await preparer.take(2 * SIZE_BYTES);
    assert.equal(fs.contentOf(larger.path).length, 2 * SIZE_BYTES);
    const prepared = await preparer.take(SIZE_BYTES);
    assert.equal(new Set([first.path, larger.path, prepared.path]).size, 3);
  });

  it("retries with a new file after a failed preallocation, and removes the failed one", async () => {
    for (const failAtOperation of [1, 2, 3]) {
      const warnings: string[] = [];
      const log = { ...silentLogger, warn: (message: string) => warnings.push(message) };
      const { fs, preparer } = await setUp({ failAtOperation, log });
      preparer.begin();
      const { path } = await preparer.take(SIZE_BYTES);
      assert.equal(warnings.length, 1, `operation ${failAtOperation}`);
      assert.deepEqual(await fs.readDirectory("/wal"), [path.slice("/wal/".length)]);
    }
  });

  it("rejects if a file cannot be created on demand", async () => {
    const { preparer } = await setUp({ failAtOperation: 2 });
    await assert.rejects(preparer.take(SIZE_BYTES), { code: "ENOSPC" });
  });

  it("discard() removes an unused preallocated file", async () => {
    const { fs, preparer } = await setUp();
    await preparer.discard();
    preparer.begin();
    await preparer.discard();
    await preparer.discard();
    assert.deepEqual(await fs.readDirectory("/wal"), []);
  });
});
