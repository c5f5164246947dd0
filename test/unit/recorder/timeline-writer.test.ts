import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { join } from "node:path";
import type { Header } from "../../../src/client/index.ts";
import { eventType } from "../../../src/codec/index.ts";
import { type ChangeLogSettings, fileNameOf } from "../../../src/history/change-files/index.ts";
import { fromBytes, fromUtf8 } from "../../../src/lib/bytes.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { Recording } from "../../../src/recorder/recording.ts";
import type { Run } from "../../../src/recorder/runs.ts";
import { TimelineWriter } from "../../../src/recorder/timeline-writer.ts";
import { SimClock } from "../../simulation/environment/clock.ts";
import { SimFs } from "../../simulation/environment/disk.ts";
import { readChangeFile } from "../history/change-files/change-files.ts";

const KIB = 1024;

/** Returns a run that creates one key with a value that does not compress. */
function runOf(revision: number, key: string, valueBytes = 10, firstSub = 0, endsRevision = true): Run {
  const value = fromBytes(createHash("shake256", { outputLength: valueBytes }).update(key).digest());
  const kv = {
    key: fromUtf8(key),
    value,
    modRevision: revision,
    createRevision: revision,
    version: 1,
    lease: 0n,
  };
  const events = [{ type: eventType.put, kv, prevKv: undefined }];
  return { revision, events, firstSub, sizeBytes: valueBytes, endsRevision };
}

describe("TimelineWriter", () => {
  let fs: SimFs;
  let recording: Recording | undefined;
  let writer: TimelineWriter;

  async function start(given: Partial<ChangeLogSettings> = {}): Promise<void> {
    await recording?.close();
    const settings = { retentionMs: 86_400_000, sizeBytesMax: undefined, excluded: [], ...given };
    const options = { path: "/changes", settings, fs, clock: new SimClock(), log: silentLogger };
    recording = new Recording(options);
    await recording.open();
    const timeline = await recording.begin({ clusterId: 1n, revision: 1 } as Header);
    writer = new TimelineWriter(timeline, recording, options);
  }

  /** Adds the runs as the recorder does, and returns the keys that are then in the files. */
  async function record(...runs: Run[]): Promise<string[]> {
    const rest = (async function* () {
      yield* runs;
    })();
    for await (const run of rest) await writer.add(run, rest);
    await writer.flush();
    const { files, path } = writer.timeline.directory;
    const changes = await Promise.all(files.map((file) => readChangeFile(fs, join(path, fileNameOf(file)))));
    return changes.flat().map(({ record }) => record.key);
  }

  beforeEach(() => {
    fs = new SimFs({ seed: 1 });
    recording = undefined;
  });
  afterEach(() => recording?.close());

  describe("on a disk of 10,000 KiB with 1,600 KiB free", () => {
    let leastFreeBytes: number;

    beforeEach(async () => {
      await start();
      const freeBytes = () => 1_600 * KIB - fs.bytesIn(writer.timeline.directory.path);
      Object.assign(fs, { totalBytes: async () => 10_000 * KIB, freeBytes: async () => freeBytes() });
      leastFreeBytes = freeBytes();
      const { directory } = writer.timeline;
      const add = directory.add.bind(directory);
      directory.add = (write) =>
        add((target) =>
          write(target).finally(() => (leastFreeBytes = Math.min(leastFreeBytes, freeBytes()))),
        );
    });

    it("leaves a gap for a revision that would fill the disk, and records the next one", async () => {
      const large = Array.from({ length: 12 }, (_, sub) =>
        runOf(3, `large/${sub}`, 200 * KIB, sub, sub === 11),
      );
      assert.deepEqual(await record(runOf(2, "before"), ...large, runOf(4, "after")), ["before", "after"]);
      assert.deepEqual(
        writer.timeline.directory.files.map(({ from, to }) => [from, to]),
        [
          [2, 2],
          [4, 4],
        ],
      );
      assert.ok(leastFreeBytes > 790 * KIB, `${leastFreeBytes} bytes were free`);
    });

    it("keeps collected revisions that do not fit in memory, and saves them once there is space", async () => {
      await assert.rejects(record(runOf(2, "a", 1_500 * KIB)), /too little free space/);
      assert.ok(leastFreeBytes > 790 * KIB, `${leastFreeBytes} bytes were free`);
      fs.freeBytes = async () => 8_000 * KIB;
      assert.deepEqual(await record(), ["a"]);
    });
  });

  it("leaves out the prefixes of an earlier start until an empty list is given", async () => {
    const runs = [runOf(2, "secret/a"), runOf(3, "other")];
    await start({ excluded: [fromUtf8("secret/")] });
    await start({ isExcludedDefault: true });
    assert.deepEqual(await record(...runs), ["other"]);
    assert.deepEqual(await record(runOf(4, "secret/b")), ["other"]);
    await start({ excluded: [] });
    assert.deepEqual(await record(...runs), ["other", "secret/a"]);
  });
});
