import assert from "node:assert/strict";
import { DiskEngine, MemoryEngine } from "../../../../src/server/storage/index.ts";
import type { EngineUnderTest } from "../../../contract/engine-fixture.ts";
import { storeSuite } from "../../../contract/store-suite.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { createLoadingEngine } from "./loading-engine.ts";
import { yieldControl } from "./store-fixture.ts";

/**
 * Number of runs. For a longer test, use `STORE_PROPERTY_RUNS=20000 npx mocha
 * test/unit/server/mvcc/store.property.slow.test.ts`.
 */
const numRuns = Number(process.env["STORE_PROPERTY_RUNS"] ?? 1_000);

storeSuite("MemoryEngine", () => ({ engine: new MemoryEngine() }), numRuns);
storeSuite("LoadingEngine", createLoadingEngine, Math.ceil(numRuns / 4));
storeSuite("DiskEngine", () => openDiskEngine(1_000), Math.ceil(numRuns / 10));
const outOfMemory = { isTxnLoaded: false };
storeSuite(
  "LoadingEngine, with transactions read page by page",
  createLoadingEngine,
  Math.ceil(numRuns / 4),
  outOfMemory,
);
storeSuite(
  "DiskEngine, with transactions read page by page",
  () => openDiskEngine(1),
  Math.ceil(numRuns / 10),
  outOfMemory,
);

/** Opens a disk engine that starts a flush after every append. */
async function openDiskEngine(partBytesMax: number): Promise<EngineUnderTest> {
  const engine = await DiskEngine.open({
    database: new SimDiskDatabase({ seed: 1 }),
    cacheSizeBytes: 1_000,
    partBytesMax,
    yieldControl,
    onFailure: (error) => assert.fail(error),
  });
  const { append } = engine;
  engine.append = (records) => {
    append.call(engine, records);
    engine.flushSoon();
  };
  return { engine, close: () => engine.close() };
}
