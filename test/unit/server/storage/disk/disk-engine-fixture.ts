/** Opens disk engines for tests. */

import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import type { DiskDatabase } from "../../../../../src/server/storage/disk/database.ts";
import { DiskEngine } from "../../../../../src/server/storage/disk/engine.ts";
import type { VersionedRecord } from "../../../../../src/server/storage/engine.ts";

export async function open(
  database: DiskDatabase,
  onFailure = (error: Error): void => assert.fail(error),
  cacheSizeBytes = 1_048_576,
) {
  return await DiskEngine.open({ database, cacheSizeBytes, yieldControl: nextIteration, onFailure });
}

/** Opens an engine, appends `record` and syncs it. */
export async function openWith(database: DiskDatabase, record: VersionedRecord): Promise<DiskEngine> {
  const engine = await open(database);
  await engine.loader.load([{ kind: "key", key: record.key, revision: undefined }]);
  engine.append([record]);
  await engine.sync();
  return engine;
}
