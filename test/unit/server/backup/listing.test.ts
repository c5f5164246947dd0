import assert from "node:assert/strict";
import { EMPTY } from "../../../../src/lib/bytes.ts";
import { listBackup } from "../../../../src/server/backup/listing.ts";
import { backupOf, busyState, fileOf, liveKeys } from "./backup-fixture.ts";

describe("listBackup", () => {
  it("returns the live keys in order, both during and after a compaction", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const state = busyState(seed, 40 * seed);
      const { store } = state;
      store.compact(Math.max(store.compactRevision + 1, store.currentRevision - (seed % 7)));
      const early = await listBackup(fileOf(await backupOf(state)), EMPTY);
      const names = early.keys.map(({ key }) => key);
      assert.deepEqual([early.revision, names.length], [store.currentRevision, liveKeys(state)]);
      assert.deepEqual(names, names.toSorted());
      await store.compactionFinished();
      assert.deepEqual(await listBackup(fileOf(await backupOf(state)), EMPTY), early);
    }
  });
});
