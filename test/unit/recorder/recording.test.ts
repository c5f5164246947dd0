import assert from "node:assert/strict";
import type { Header } from "../../../src/client/index.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { Recording } from "../../../src/recorder/recording.ts";
import { SimClock } from "../../simulation/environment/clock.ts";
import { SimFs } from "../../simulation/environment/disk.ts";
import { addChangeFile } from "../history/change-files/change-files.ts";

const MIB = 1024 ** 2;

describe("A recorder on a disk that something else fills", () => {
  let recording: Recording;
  let freeBytes: number;

  /** Adds files that count as the given sizes, starting at revision 2. */
  async function record(...sizesMib: number[]): Promise<void> {
    const { id, directory } = await recording.begin({ clusterId: 1n, revision: 1 } as Header);
    for (const [index, sizeMib] of sizesMib.entries()) {
      const file = await addChangeFile(directory, { from: index + 2, to: index + 2 }, []);
      Object.assign(file, { timelineId: id, sizeBytes: sizeMib * MIB });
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
    await record(20, 20);
    for (const freeMib of [120, 15, 0]) {
      assert.deepEqual(await revisionsAt(freeMib), [2, 3]);
      await assert.rejects(recording.assertFreeSpace(), /too little free space/);
    }
    assert.deepEqual(await revisionsAt(130), [2, 3]);
    await recording.assertFreeSpace();
  });

  it("deletes the oldest files of a large history, but not its last 64 MiB", async () => {
    await record(20, 20, 20, 20, 20, 20);
    assert.deepEqual(await revisionsAt(0), [4, 5, 6, 7]);
  });

  it("keeps a large deletion among its last 64 MiB, and records while etcd has 128 MiB", async () => {
    await record(20, 75, 1);
    assert.deepEqual(await revisionsAt(100), [3, 4]);
    await assert.rejects(recording.assertFreeSpace(), /too little free space/);
    assert.deepEqual(await revisionsAt(130), [3, 4]);
    await recording.assertFreeSpace();
  });

  it("goes on recording in place of its oldest files while etcd has 128 MiB", async () => {
    await record(20, 20, 20, 20, 20);
    assert.deepEqual(await revisionsAt(200), [3, 4, 5, 6]);
    await recording.assertFreeSpace();
  });
});
