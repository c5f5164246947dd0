import assert from "node:assert/strict";
import { StorageFailure } from "../../../../../src/lib/errors.ts";
import { crc32 } from "../../../../../src/lib/hash/crc32.ts";
import { openSnapshotFile } from "../../../../../src/server/storage/snapshot/file.ts";
import {
  chunkHeaderBytes,
  decodeSnapshotHeader,
  encodeChunkHeader,
  encodeFooter,
  encodeSnapshotHeader,
  headerChecksum,
  snapshotHeaderBytes,
} from "../../../../../src/server/storage/snapshot/layout.ts";
import { createDigest } from "../../../../../src/server/util/sha256.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";
import { identity, metadata } from "../wal/wal-fixture.ts";

const header = encodeSnapshotHeader({ ...identity, metadata: metadata(3) });

/** Returns a header with the given records and a valid checksum. */
function headerWith(records: Buffer): Buffer {
  const bytes = Buffer.concat([header.subarray(0, 32), records, Buffer.alloc(4)]);
  bytes.writeUInt32LE(bytes.length, 12);
  bytes.writeUInt32LE(headerChecksum(bytes), bytes.length - 4);
  return bytes;
}

/** Reads a one-chunk snapshot whose footer is modified before the digest is computed. */
async function readWithFooter(change: (footer: Buffer) => void): Promise<void> {
  const data = Buffer.from("chunk");
  const chunk = encodeChunkHeader(data, headerChecksum(header));
  const footer = encodeFooter(chunk.readUInt32LE(4), 1, data.length);
  change(footer);
  const digest = createDigest();
  const content = Buffer.concat([header, chunk, data, footer]);
  digest.update(Buffer.concat([header, chunk, footer]));
  const fs = new SimFs({ seed: 1 });
  fs.place("/snapshot", Buffer.concat([content, digest.finish()]));
  for await (const _ of (await openSnapshotFile(fs, "/snapshot", (error) => error)).chunks);
}

describe("The file format of Raft snapshots", () => {
  it("decodes a file header to the same values that were encoded", () => {
    assert.equal(snapshotHeaderBytes(header, "file"), header.length);
    assert.deepEqual(decodeSnapshotHeader(header, "file"), { ...identity, metadata: metadata(3) });
  });

  it("rejects a file header that does not contain the snapshot's metadata, even if its checksum is valid", () => {
    const hardState = Buffer.alloc(28);
    hardState.writeUInt32LE(1, 0);
    assert.throws(
      () => decodeSnapshotHeader(headerWith(hardState), "file"),
      /a record other than the snapshot's Raft metadata/,
    );
    assert.throws(
      () => decodeSnapshotHeader(headerWith(Buffer.alloc(0)), "file"),
      /the file header lacks the snapshot's Raft metadata/,
    );
    assert.throws(() => decodeSnapshotHeader(headerWith(Buffer.alloc(4, 9)), "file"), StorageFailure);
  });

  it("rejects a header that declares an impossible size", () => {
    for (const bytes of [0, 35, 0xffff_ffff]) {
      const copy = Buffer.from(header);
      copy.writeUInt32LE(bytes, 12);
      assert.throws(() => snapshotHeaderBytes(copy, "file"), /the snapshot header declares an invalid size/);
    }
  });

  it("rejects a file whose footer gives the wrong number of chunks or bytes, even if the file's hash is valid", async () => {
    await readWithFooter(() => undefined);
    await assert.rejects(
      readWithFooter((footer) => footer.writeUInt32LE(2, chunkHeaderBytes)),
      /found 1 chunks .* declares 2 chunks/,
    );
    await assert.rejects(
      readWithFooter((footer) => footer.writeUInt32LE(9, chunkHeaderBytes + 8)),
      /with 5 bytes, but .* with 9 bytes/,
    );
    await assert.rejects(
      readWithFooter((footer) => footer.fill(0xff, chunkHeaderBytes)),
      /footer: the 64-bit number at byte \d+ is too large: it must be below 2\^53/,
    );
  });

  it("makes the checksum of each data chunk depend on the checksum of the previous chunk", () => {
    const data = Buffer.from("abc");
    const one = encodeChunkHeader(data, 1);
    const two = encodeChunkHeader(data, 2);
    assert.notEqual(one.readUInt32LE(4), two.readUInt32LE(4));
    assert.equal(one.readUInt32LE(4), crc32(data, crc32(Buffer.from([3, 0, 0, 0]), 1)));
  });
});
