import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { ChangeFileReader } from "../../../../src/history/change-files/file-reader.ts";
import { ChangeDisk, ChangeFileWriter } from "../../../../src/history/change-files/index.ts";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import type { Fs } from "../../../../src/lib/fs/fs.ts";
import { earlierReaderOf } from "../../../../src/migrations/change-log/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";

/** Writes each value as a block of its own, and returns a reader of the file. */
async function fileOf(values: readonly string[]): Promise<ChangeFileReader> {
  let bytes = Buffer.alloc(0);
  const target = {
    sizeBytes: 0,
    async append(buffers: readonly Uint8Array[]): Promise<void> {
      bytes = Buffer.concat([bytes, ...buffers]);
      target.sizeBytes = bytes.length;
    },
  };
  const writer = new ChangeFileWriter(target);
  for (const [sub, value] of values.entries()) {
    const fields = { modRevision: 2, createRevision: 2, version: 1, lease: 0n, tombstone: false };
    const record = {
      ...fields,
      sub,
      key: `k${sub}` as ByteString,
      value: value as ByteString,
      stamp: undefined,
    };
    writer.add({ record, previous: undefined });
    await writer.endSequence();
  }
  await writer.finish({ from: 2, to: 2 }, { timelineId: "t", writtenAtMs: 1 }, []);
  const handle = {
    size: async () => bytes.length,
    read: async (into: Buffer, offset: number) => bytes.copy(into, 0, offset),
  };
  const fs = { open: async () => handle } as unknown as Fs;
  return ChangeFileReader.open(new ChangeDisk(fs, new SimClock()), "file", earlierReaderOf);
}

describe("ChangeFileWriter", () => {
  it("stores the 15 blocks after an incompressible one as they are, and then compresses again", async () => {
    const texts = [..."abcdefghijklmnopq"].map((letter) => letter.repeat(4_000));
    const values = [randomBytes(4_000).toString("latin1"), ...texts];
    const reader = await fileOf(values);
    const index = await reader.index();
    assert.deepEqual(
      index.flatMap(({ isRaw }, block) => (isRaw ? [block] : [])),
      Array.from({ length: 15 }, (_, block) => block + 1),
    );
    for (const [block, entry] of index.entries()) {
      const [change] = await reader.block(entry, { hasKey: () => true, keysOnly: false });
      assert.equal(change?.record.value, values[block]);
    }
  });

  it("compresses exactly the large values that gain from it, and returns each of them", async () => {
    const random = () => randomBytes(140_000).toString("latin1");
    const values = [random(), random(), "a".repeat(200_000), random(), "b".repeat(140_000)];
    const reader = await fileOf(values);
    const index = await reader.index();
    assert.deepEqual(
      index.map((entry) => entry.values?.[0]?.isRaw === true),
      [true, true, false, true, false],
    );
    for (const [block, entry] of index.entries()) {
      const [change] = await reader.block(entry, { hasKey: () => true, keysOnly: false });
      assert.ok(change?.record.value === values[block], `value ${block} differs`);
    }
  });
});
