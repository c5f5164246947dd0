import assert from "node:assert/strict";
import type { Header } from "../../../../src/client/index.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { Recording } from "../../../../src/tools/record/recording.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { addChangeFile } from "../../change-log/change-files.ts";

const MIB = 1024 ** 2;

describe("A recorder on a disk that something else fills", () => {
  let recording: Recording;
  let freeBytes: number;

  /** Adds files that count as 20 MiB each. */
  async function record(fileCount: number): Promise<void> {
    const { id, directory } = await recording.begin({ clusterId: 1n, revision: 1 } as Header);
    for (let revision = 2; revision < 2 + fileCount; revision++) {
      const file = await addChangeFile(directory, { from: revision, to: revision }, []);
      Object.assign(file, { timelineId: id, sizeBytes: 20 * MIB });
    }
  }

  /** Returns the revisions that are still recorded after the free space has fallen to `freeMib`. */
  async function revisionsAt(freeMib: number): Promise<number[]> {
    freeBytes = freeMib * MIB;
    await recording.removeUnwanted(async () => undefined);
    return recording.timelines.flatMap(({ directory }) => directory.files.map(({ to }) => to));
  }

  beforeEach(async () => {
    const fs = new SimFs({ seed: 1 });
    fs.totalBytes = async () => 100_000 * MIB;
    fs.freeBytes = async () => freeBytes;
    const settings = { retentionMs: 86_400_000, sizeBytesMax: undefined, excluded: [] };
    recording = new Recording({ path: "/changes", settings, fs, clock: new SimClock(), log: silentLogger });
    await recording.open();
  });
  afterEach(() => recording.close());

  it("keeps a small history, and waits until there is space again", async () => {
    await record(2);
    for (const freeMib of [120, 15, 0]) {
      assert.deepEqual(await revisionsAt(freeMib), [2, 3]);
      await assert.rejects(recording.assertFreeSpace(), /too little free space/);
    }
    assert.deepEqual(await revisionsAt(130), [2, 3]);
    await recording.assertFreeSpace();
  });

  it("deletes the oldest files of a large history, but not its last 64 MiB", async () => {
    await record(6);
    assert.deepEqual(await revisionsAt(0), [5, 6, 7]);
  });

  it("goes on recording in place of its oldest files while etcd has 128 MiB", async () => {
    await record(4);
    assert.deepEqual(await revisionsAt(200), [3, 4, 5]);
    await recording.assertFreeSpace();
  });
});
