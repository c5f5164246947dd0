import assert from "node:assert/strict";
import * as fc from "fast-check";
import { DecodeError, StorageFailure } from "../../../../../../src/lib/errors.ts";
import { isZero } from "../../../../../../src/lib/fs/file-operations.ts";
import type { Entry, HardState, SnapshotMetadata } from "../../../../../../src/server/raft/index.ts";
import {
  dataFrameBytes,
  decodeFrameHeader,
  encodeFrameHeader,
  encodeMarker,
  frameHeaderBytes,
  frameTrailerBytes,
  frameType,
  sealFrame,
} from "../../../../../../src/server/storage/wal/format/frame.ts";
import { FrameBuilder } from "../../../../../../src/server/storage/wal/format/frame-builder.ts";
import { readUint64, writeUint64 } from "../../../../../../src/server/storage/wal/format/layout.ts";
import { decodeRecords } from "../../../../../../src/server/storage/wal/format/record.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  parseSegmentName,
  type SegmentHeader,
  segmentHeaderBytes,
  segmentName,
  segmentSeed,
} from "../../../../../../src/server/storage/wal/format/segment.ts";
import { scanSegment } from "../../../../../../src/server/storage/wal/scan.ts";
import { metadata, plain } from "../wal-fixture.ts";

const header: SegmentHeader = {
  clusterId: 1n,
  memberId: 2n,
  sequence: 3,
  firstIndex: 4,
  sizeBytes: 65_536,
  salt: 5,
  frameSequence: 6,
  chain: 7,
  hardState: { term: 8, vote: 9n, commit: 3 },
};

class Collected {
  readonly states: HardState[] = [];
  readonly entries: Entry[] = [];
  readonly snapshots: SnapshotMetadata[] = [];
  hardState(state: HardState): void {
    this.states.push(state);
  }
  entry(found: Entry): void {
    this.entries.push(found);
  }
  snapshotRecord(snapshot: SnapshotMetadata): void {
    this.snapshots.push(snapshot);
  }
}

const safe = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
const term = fc.oneof(fc.integer({ min: 1, max: 3 }), safe);
/** Entry data that could be mistaken for a torn write. */
const data = fc.oneof(
  fc.uint8Array({ maxLength: 700 }),
  fc
    .tuple(fc.nat(4000), fc.constantFrom(0, 0x9e, 0xff))
    .map(([size, byte]) => new Uint8Array(size).fill(byte)),
  fc.tuple(fc.nat(3000), fc.nat(2999), fc.nat(7)).map(([size, at, bit]) => {
    const bytes = new Uint8Array(size);
    if (at < size) bytes[at] = 1 << bit;
    return bytes;
  }),
  // Data that consists of the candidate mask words.
  fc.nat(8).map((count) => {
    const bytes = Buffer.alloc(count * 1024);
    for (let i = 0; i < bytes.length; i += 4) {
      bytes.writeUInt32LE(Math.imul(0x9e37_79b9, 1 + Math.floor(i / 1024)) >>> 0, i);
    }
    return bytes;
  }),
);

const run = fc.record({
  index: safe,
  list: fc.array(fc.tuple(term, fc.constantFrom(0, 1, 2), data), { maxLength: 4 }),
});

function entriesOf({
  index,
  list,
}: {
  index: number;
  list: readonly (readonly [number, number, Uint8Array])[];
}): Entry[] {
  const from = Math.min(index, Number.MAX_SAFE_INTEGER - 10);
  return list.map(([at, type, bytes], i) => ({
    index: from + i,
    term: at,
    type: type as 0 | 1 | 2,
    data: bytes,
  }));
}

/**
 * Returns a segment that contains `markers` sync markers followed by the sealed frame, and the frame's
 * offsets.
 */
function segmentWith(
  builder: FrameBuilder,
  markers: number,
): { bytes: Buffer; position: number; end: number } {
  const bytes = Buffer.alloc(header.sizeBytes);
  encodeSegmentHeader(header).copy(bytes);
  const seed = segmentSeed(bytes);
  let position = segmentHeaderBytes;
  for (let i = 0; i < markers; i++) {
    encodeMarker(frameType.marker, header.frameSequence - 1, seed).copy(bytes, position);
    position += frameHeaderBytes;
  }
  const sealed = builder.seal(header.frameSequence, position, header.chain, seed);
  sealed.bytes.copy(bytes, position);
  return { bytes, position, end: position + sealed.bytes.length };
}

describe("WAL frame", () => {
  it("round-trips records with arbitrary data", async () => {
    await fc.assert(
      fc.property(
        run,
        fc.tuple(safe, fc.bigInt(0n, 2n ** 64n - 1n), safe),
        fc.nat(20),
        (from, state, markers) => {
          const written = entriesOf(from);
          const builder = new FrameBuilder(Buffer.alloc(64, 0xee));
          const hardState = { term: state[0], vote: state[1], commit: state[2] };
          builder.hardState(hardState);
          builder.entries(written);
          builder.snapshotRecord(metadata(state[0], state[2]));
          const { bytes, end } = segmentWith(builder, markers);
          const found = new Collected();
          const scan = scanSegment(bytes, header, "segment", true, found);
          assert.deepEqual(plain(found.entries), plain(written));
          assert.deepEqual(found.states, [hardState]);
          assert.deepEqual(found.snapshots, [metadata(state[0], state[2])]);
          assert.equal(scan.endOffset, end);
          assert.equal(scan.torn, undefined);
          assert.equal(scan.frameSequence, header.frameSequence + 1);
        },
      ),
    );
  });

  it("sets at least two bits in every disk sector that it fills, so that a single bit flip cannot make the sector all zeros", async () => {
    await fc.assert(
      fc.property(run, fc.nat(20), (from, markers) => {
        const builder = new FrameBuilder(undefined);
        builder.entries(entriesOf(from));
        const { bytes, position, end } = segmentWith(builder, markers);
        for (let at = Math.ceil((position + 1) / 512) * 512; at + 512 <= end - frameTrailerBytes; at += 512) {
          let bits = 0;
          for (let i = at; i < at + 512; i++) for (let b = bytes[i]!; b !== 0; b &= b - 1) bits++;
          assert.ok(bits > 1, `sector at ${at} has ${bits} bits set`);
        }
        for (let bit = 0; bit < 8; bit++) assert.notEqual(bytes[end - 1]! ^ (1 << bit), 0);
      }),
    );
  });

  it("is dropped if a sector or its end is missing, and is reported as corrupt if a bit is flipped", async () => {
    await fc.assert(
      fc.property(run, fc.nat(20), fc.nat(), (from, markers, choice) => {
        const builder = new FrameBuilder(undefined);
        builder.entries(entriesOf(from));
        const { bytes, position, end } = segmentWith(builder, markers);
        const cut = Buffer.from(bytes);
        const sectors = Math.ceil(end / 512) - Math.floor(position / 512);
        const sector = (Math.floor(position / 512) + (choice % sectors)) * 512;
        cut.fill(0, Math.max(position, sector), Math.min(end, sector + 512));
        const scan = scanSegment(cut, header, "segment", true, new Collected());
        assert.equal(scan.endOffset, position);
        assert.ok(scan.torn !== undefined || isZero(cut, position, end));

        const short = Buffer.from(bytes);
        short.fill(0, position + (choice % (end - position)));
        assert.equal(scanSegment(short, header, "segment", true, new Collected()).endOffset, position);

        const corrupt = Buffer.from(bytes);
        corrupt[position + (choice % (end - position))]! ^= 1 << (choice % 8);
        assert.throws(
          () => scanSegment(corrupt, header, "segment", true, new Collected()),
          (error) =>
            error instanceof StorageFailure && /at byte \d+/.test(error.message) && error.hint.length > 0,
        );
      }),
    );
  });

  it("fails its header checksum if it is read as part of a different WAL segment file", () => {
    const bytes = encodeMarker(frameType.marker, 7, 1234);
    assert.equal(decodeFrameHeader(bytes, 0, 1234)?.sequence, 7);
    assert.equal(decodeFrameHeader(bytes, 0, 1235), undefined);
    assert.equal(decodeFrameHeader(bytes.subarray(0, 20), 0, 1234), undefined);
  });
});

describe("WAL decoders", () => {
  it("throw nothing but DecodeError on random records", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), fc.integer({ min: 0, max: 4 }), (bytes, kind) => {
        const source = Buffer.concat([Buffer.from([kind, 0, 0, 0]), bytes]);
        try {
          decodeRecords(source, 0, source.length, new Collected());
        } catch (error) {
          if (!(error instanceof DecodeError)) throw error;
        }
      }),
      { numRuns: 5000 },
    );
  });

  it("reject forged counts and sizes with DecodeError (CVE-2020-15106, GHSA-p4g4-wgrh-qrg2)", () => {
    const forged = Buffer.alloc(24, 0xff);
    for (const kind of [1, 2, 3]) {
      forged.writeUInt32LE(kind, 0);
      assert.throws(() => decodeRecords(forged, 0, forged.length, new Collected()), DecodeError);
    }
    const counts = Buffer.alloc(64);
    counts.writeUInt32LE(2, 0);
    counts.writeUInt32LE(0xffff_ffff, 4);
    counts.writeUInt32LE(0xffff_fffc, 24);
    assert.throws(() => decodeRecords(counts, 0, counts.length, new Collected()), DecodeError);
  });

  it("report a frame with a valid checksum but malformed records as corrupt", async () => {
    let rejected = 0;
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 5, maxLength: 200 }), (body) => {
        const bytes = Buffer.alloc(header.sizeBytes);
        encodeSegmentHeader(header).copy(bytes);
        const frame = Buffer.alloc(dataFrameBytes(body.length));
        frame.set(body, frameHeaderBytes);
        const seed = segmentSeed(bytes);
        sealFrame(frame, body.length, header.frameSequence, segmentHeaderBytes, header.chain, seed);
        frame.copy(bytes, segmentHeaderBytes);
        try {
          scanSegment(bytes, header, "segment", true, new Collected());
        } catch (error) {
          if (!(error instanceof StorageFailure)) throw error;
          rejected++;
        }
      }),
    );
    assert.ok(rejected > 90);
  });

  it("reject a frame that exceeds its segment before reading it", () => {
    const bytes = Buffer.alloc(header.sizeBytes);
    encodeSegmentHeader(header).copy(bytes);
    const forged = { type: frameType.data, bodyBytes: 0xffff_ff00, sequence: header.frameSequence, mask: 0 };
    encodeFrameHeader(bytes, segmentHeaderBytes, forged, segmentSeed(bytes));
    assert.throws(() => scanSegment(bytes, header, "segment", true, new Collected()), /exceeds the segment/);
  });

  it("reject a frame with the wrong sequence number, and data after the end marker", () => {
    const scanOf = (sequence: number, type: 2 | 3): void => {
      const bytes = Buffer.alloc(header.sizeBytes);
      encodeSegmentHeader(header).copy(bytes);
      encodeMarker(type, sequence, segmentSeed(bytes)).copy(bytes, segmentHeaderBytes);
      encodeMarker(type, sequence, segmentSeed(bytes)).copy(bytes, segmentHeaderBytes + frameHeaderBytes);
      scanSegment(bytes, header, "segment", false, new Collected());
    };
    scanOf(header.frameSequence - 1, frameType.marker);
    assert.throws(() => scanOf(header.frameSequence, frameType.marker), /found frame 6, expected frame 5/);
    assert.throws(
      () => scanOf(header.frameSequence - 1, frameType.end),
      /unexpected data after the end marker/,
    );
  });

  it("round-trip a segment header, and throw StorageFailure on random bytes", async () => {
    assert.deepEqual(decodeSegmentHeader(encodeSegmentHeader(header), "segment"), header);
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 600 }), fc.boolean(), (bytes, hasMagic) => {
        const source = hasMagic ? Buffer.concat([Buffer.from("MSTORWAL"), bytes]) : Buffer.from(bytes);
        assert.throws(() => decodeSegmentHeader(source, "segment"), StorageFailure);
      }),
    );
  });

  it("throw nothing but StorageFailure on random bytes after a valid segment header", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 2000 }), (noise) => {
        const bytes = Buffer.alloc(header.sizeBytes);
        encodeSegmentHeader(header).copy(bytes);
        bytes.set(noise, segmentHeaderBytes);
        try {
          scanSegment(bytes, header, "segment", true, new Collected());
        } catch (error) {
          if (!(error instanceof StorageFailure)) throw error;
        }
      }),
      { numRuns: 500 },
    );
  });

  it("round-trip numbers below 2^53 and reject larger ones", async () => {
    const bytes = Buffer.alloc(8);
    await fc.assert(
      fc.property(safe, (value) => {
        writeUint64(bytes, 0, value);
        assert.equal(readUint64(bytes, 0), value);
        assert.equal(bytes.readBigUInt64LE(), BigInt(value));
      }),
    );
    assert.throws(() => readUint64(Buffer.alloc(8, 0xff), 0), DecodeError);
  });

  it("round-trip segment names with fixed-width hexadecimal fields", () => {
    const name = segmentName(10, 0x1234_5678_9abc);
    assert.equal(name, "000000000000000a-0000123456789abc.wal");
    assert.deepEqual(parseSegmentName(name), { name, sequence: 10, firstIndex: 0x1234_5678_9abc });
    assert.equal(parseSegmentName("a-b.wal"), undefined);
  });
});
