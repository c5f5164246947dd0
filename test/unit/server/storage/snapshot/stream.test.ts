import assert from "node:assert/strict";
import * as fc from "fast-check";
import { StorageFailure } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { peerLimits } from "../../../../../src/server/peer/limits.ts";
import { encodeSnapshot, readSnapshot } from "../../../../../src/server/storage/index.ts";
import { snapshotChunkBytesMax } from "../../../../../src/server/storage/snapshot/stream.ts";
import { createDigest } from "../../../../../src/server/util/sha256.ts";
import { applyTo, createState } from "../../../../simulation/members/state-member.ts";
import { missing } from "../../../../support/harness/facilities.ts";
import { skipIf } from "../../../../support/harness/skip.ts";
import { putRequest } from "../../node/node-fixture.ts";
import { identity, metadata } from "../wal/wal-fixture.ts";

const header = { ...identity, metadata: metadata(9) };

async function encoded(chunks: readonly Uint8Array[]): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  for await (const piece of encodeSnapshot(header, chunks)) pieces.push(piece);
  return Buffer.concat(pieces);
}

async function* blocksOf(bytes: Uint8Array, sizes: readonly number[]): AsyncGenerator<Uint8Array> {
  for (let at = 0, i = 0; at < bytes.length; i++) {
    const size = sizes[i % sizes.length]!;
    yield bytes.subarray(at, at + size);
    at += size;
  }
}

async function decoded(bytes: Uint8Array, sizes: readonly number[]): Promise<Buffer[]> {
  const content = await readSnapshot(blocksOf(bytes, sizes), "stream");
  const chunks: Buffer[] = [];
  for await (const chunk of content.chunks) chunks.push(Buffer.from(chunk));
  return chunks;
}

describe("encodeSnapshot and readSnapshot", () => {
  it("round-trip the chunks for any block sizes, including empty blocks", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.uint8Array({ minLength: 1, maxLength: 500 }), { maxLength: 10 }),
        fc.array(fc.nat({ max: 70 }), { minLength: 1, maxLength: 5 }),
        async (chunks, sizes) => {
          const bytes = await encoded(chunks);
          assert.deepEqual(
            await decoded(bytes, [...sizes, 1]),
            chunks.map((chunk) => Buffer.from(chunk)),
          );
        },
      ),
      { numRuns: 50 },
    );
  });

  it("use a trailing SHA-256 checksum that covers the snapshot's framing but not the payload of its chunks", async () => {
    const [one, other] = [Buffer.from("one chunk"), Buffer.from("another")];
    const sha256 = (...parts: Uint8Array[]): Buffer => {
      const digest = createDigest();
      for (const part of parts) digest.update(part);
      return Buffer.from(digest.finish());
    };
    const frames = await encoded([one, other]);
    const [at, next] = [frames.indexOf(one), frames.indexOf(other)];
    assert.deepEqual(
      frames.subarray(-32),
      sha256(
        frames.subarray(0, at),
        frames.subarray(at + one.length, next),
        frames.subarray(next + other.length, -32),
      ),
    );
  });

  it("reject a snapshot with any single bit flipped", async () => {
    const bytes = await encoded([Buffer.from("some"), Buffer.from("chunks")]);
    for (let bit = 0; bit < 8 * bytes.length; bit++) {
      bytes[bit >> 3]! ^= 1 << (bit & 7);
      await assert.rejects(decoded(bytes, [64]), StorageFailure, `bit ${bit}`);
      bytes[bit >> 3]! ^= 1 << (bit & 7);
    }
  });

  it("do not allocate the declared size of a chunk whose data does not arrive", async function () {
    skipIf(this, missing.memoryUsage);
    const bytes = await encoded([Buffer.from("data")]);
    const at = bytes.indexOf("data") - 8;
    bytes.writeUInt32LE(snapshotChunkBytesMax, at);
    const before = process.memoryUsage().arrayBuffers;
    await assert.rejects(
      decoded(bytes, [64]),
      (error) =>
        error instanceof StorageFailure &&
        new RegExp(`truncated in its chunk 0 at byte ${bytes.length}`).test(error.message),
    );
    assert.ok(process.memoryUsage().arrayBuffers - before < snapshotChunkBytesMax / 2);
    bytes.writeUInt32LE(snapshotChunkBytesMax + 1, at);
    await assert.rejects(decoded(bytes, [64]), new RegExp(`chunk 0 at byte ${at} declares an invalid size`));
  });

  it("handle the largest value that --max-request-bytes allows, added to a nearly full chunk", async function () {
    this.timeout(60_000);
    const state = createState();
    const value = "x".repeat(limits.proposalBytesInFlightMax / 2);
    applyTo(state, { kind: "put", request: putRequest("a", "y".repeat(260_000)) });
    applyTo(state, { kind: "put", request: putRequest("b", value) });
    const restore = createState().beginRestore();
    const { chunks, close } = state.openSnapshot();
    const pieces = encodeSnapshot(header, chunks);
    const content = await readSnapshot(pieces, "stream");
    let largestBytes = 0;
    for await (const chunk of content.chunks) {
      largestBytes = Math.max(largestBytes, chunk.length);
      await restore.load(chunk);
    }
    close();
    assert.ok(largestBytes > value.length + 260_000);
    // A chunk must also fit in one frame when it is sent to another member.
    assert.ok(snapshotChunkBytesMax + 1_024 < peerLimits.frameBytesMax);
  });
});
