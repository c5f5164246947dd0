import assert from "node:assert/strict";
import { DecodeError } from "../../../../../src/lib/errors.ts";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { BoltReader, bytesEntry, encodeBolt } from "../../../../../src/server/backup-format/bolt/index.ts";
import {
  bucketElement,
  bucketHeaderBytes,
  encodeMetaPage,
  PAGE_BYTES,
  pageKind,
  writePageHeader,
} from "../../../../../src/server/backup-format/bolt/layout.ts";
import { PageRun } from "../../../../../src/server/backup-format/bolt/page-run.ts";
import { joined } from "../../backup/backup-fixture.ts";
import { pairsIn, sourceOf } from "./bolt-fixture.ts";

const isFull = process.env["METASTORE_FULL"] === "1";
const RUN_BYTES_MAX = 1 << 18;
const names = ["alarm", "key"];

/** Returns a file whose "key" bucket has two levels of branches above its leaves. */
async function fileOfThreeLevels(): Promise<Buffer> {
  const entries = Array.from({ length: 400 }, (_, i) =>
    bytesEntry(Buffer.from(`k${String(i).padStart(4, "0")}`), Buffer.alloc(i % 90, "v")),
  );
  const key = { name: "key", sizeMax: { entries: 400, bytes: 400 * 100, keyBytes: 5 }, pages: [entries] };
  const alarm = { name: "alarm", sizeMax: { entries: 0, bytes: 0, keyBytes: 0 }, pages: [] };
  return await joined(encodeBolt([alarm, key], 500).pieces);
}

async function readAll(bytes: Buffer): Promise<number> {
  const reader = await BoltReader.open(sourceOf(bytes), bytes.length, RUN_BYTES_MAX);
  let count = 0;
  for (const name of names) {
    await reader.last(name);
    count += (await pairsIn(reader, name)).length;
  }
  return count;
}

/** Returns a file with `pages` after the two meta pages. The first of them is the root. */
function fileWith(...pages: Buffer[]): Buffer {
  const pageCount = 2 + Buffer.concat(pages).length / PAGE_BYTES;
  const meta = { pageBytes: PAGE_BYTES, rootId: 2, pageCount, transaction: 1 };
  return Buffer.concat([encodeMetaPage(0, meta), encodeMetaPage(1, meta), ...pages]);
}

function branch(id: number, ...children: number[]): Buffer {
  const run = new PageRun(pageKind.branch, PAGE_BYTES);
  for (const child of children) run.addChild({ id: child, firstKey: Buffer.from("k") });
  return Buffer.concat(run.encode(id).pieces);
}

function leaf(id: number, ...keys: string[]): Buffer {
  const run = new PageRun(pageKind.leaf, PAGE_BYTES);
  for (const key of keys) run.add(bytesEntry(Buffer.from(key), Buffer.alloc(0)));
  return Buffer.concat(run.encode(id).pieces);
}

describe("Reading a bbolt database file", function () {
  this.timeout(isFull ? 3_600_000 : 30_000);

  it("reads an inline bucket", async () => {
    const inner = leaf(0, "a", "b").subarray(0, 100);
    const run = new PageRun(pageKind.leaf, PAGE_BYTES);
    run.add(bytesEntry(Buffer.from("key"), Buffer.concat([Buffer.alloc(bucketHeaderBytes), inner])), 1);
    const bytes = fileWith(Buffer.concat(run.encode(2).pieces));
    const reader = await BoltReader.open(sourceOf(bytes), bytes.length, RUN_BYTES_MAX);
    const pairs = [
      ["a", ""],
      ["b", ""],
    ];
    assert.deepEqual(await pairsIn(reader, "key"), pairs);
    assert.deepEqual(await pairsIn(reader, "none"), []);
    assert.equal((await reader.last("key"))?.key.toString(), "b");
  });

  it("reads each page of a fragmented bucket once and no free page, and combines reads of adjacent leaves", async () => {
    const free = Buffer.alloc(PAGE_BYTES);
    const long = "d".repeat(2 * PAGE_BYTES);
    const bucket = Buffer.alloc(bucketHeaderBytes);
    bucket.writeUInt32LE(3);
    const root = new PageRun(pageKind.leaf, PAGE_BYTES);
    root.add(bytesEntry(Buffer.from("key"), bucket), bucketElement);
    const bytes = fileWith(
      Buffer.concat(root.encode(2).pieces),
      branch(3, 4, 5, 6),
      branch(4, 17, 9, 10, 11, 14),
      branch(5, 7),
      branch(6, 15),
      leaf(7, "f"),
      free,
      leaf(9, "b"),
      leaf(10, "c"),
      leaf(11, long),
      leaf(14, "e"),
      leaf(15, "g"),
      free,
      leaf(17, "a"),
    );
    const reads: [firstPage: number, pages: number][] = [];
    const read = (target: Uint8Array, position: number): Promise<number> => {
      reads.push([position / PAGE_BYTES, target.length / PAGE_BYTES]);
      return sourceOf(bytes).read(target, position);
    };
    const reader = await BoltReader.open({ read }, bytes.length, RUN_BYTES_MAX);
    reads.length = 0;
    const keys = (await pairsIn(reader, "key")).map(([key]) => key);
    assert.deepEqual(keys, ["a", "b", "c", long, "e", "f", "g"]);
    assert.equal(reads.map((each) => each.join("+")).join(" "), "3+1 4+1 17+1 9+3 12+3 5+1 7+1 6+1 15+1");
  });

  it("uses the meta page with the later transaction, or the other one if that is torn", async () => {
    const pages = [leaf(2, "old"), leaf(3, "new")];
    const metaOf = (rootId: number, transaction: number) => ({
      pageBytes: PAGE_BYTES,
      pageCount: 4,
      rootId,
      transaction,
    });
    const torn = encodeMetaPage(1, metaOf(3, 9));
    torn[40] = torn[40]! ^ 1;
    for (const [second, root] of [
      [encodeMetaPage(1, metaOf(3, 9)), "new"],
      [torn, "old"],
    ] as const) {
      const bytes = Buffer.concat([encodeMetaPage(0, metaOf(2, 8)), second, ...pages]);
      // Corrupt the expected root page, so that the error shows which root the reader chose.
      bytes.writeUInt16LE(0xff, (root === "new" ? 3 : 2) * PAGE_BYTES + 8);
      await assert.rejects(readAll(bytes), new RegExp(`page ${root === "new" ? 3 : 2} has kind 255`));
    }
  });

  it("rejects a malformed B+tree, such as one with a cycle, a missing page or unordered keys", async () => {
    const deep = Array.from({ length: 40 }, (_, i) => branch(i + 2, i + 3));
    const cases: [Buffer, RegExp][] = [
      [fileWith(branch(2, 2)), /page 2 is referenced twice/],
      [fileWith(branch(2, 3), branch(3, 2)), /page 2 is referenced twice/],
      [fileWith(branch(2, 3, 3), leaf(3, "a")), /page 3 is referenced twice/],
      [fileWith(...deep, leaf(42, "a")), /exceeds the maximum tree depth/],
      [fileWith(branch(2, 9)), /reference to page 9 in a file of 3 pages/],
      [fileWith(branch(2, 1)), /reference to page 1 in a file of 3 pages/],
      [fileWith(branch(2, 2 ** 60)), /reference to page 1152921504606847000 in a file of 3 pages/],
      [fileWith(branch(2, 3), leaf(7, "a")), /expected page 3 but found page 7/],
      [fileWith(leaf(2, "b", "a")), /not in order/],
      [fileWith(branch(2, 3, 4), leaf(3, "a", "b"), leaf(4, "b")), /not in order/],
    ];
    for (const [bytes, pattern] of cases) {
      await assert.rejects(readAll(bytes), (error) => {
        assert.ok(error instanceof DecodeError, String(error));
        assert.match(error.message, pattern);
        return true;
      });
    }
  });

  it("rejects a page whose overflow exceeds the file or the memory limit", async () => {
    const withOverflow = (overflowPages: number): Buffer => {
      const page = leaf(2, "a");
      writePageHeader(page, { id: 2, kind: pageKind.leaf, count: 1, overflowPages: overflowPages });
      return fileWith(page, ...Array.from({ length: 100 }, () => Buffer.alloc(PAGE_BYTES)));
    };
    await assert.rejects(readAll(withOverflow(2 ** 32 - 1)), /invalid size of 17592186044416 bytes/);
    await assert.rejects(readAll(withOverflow(RUN_BYTES_MAX / PAGE_BYTES)), /invalid size of 266240 bytes/);
    await readAll(withOverflow(RUN_BYTES_MAX / PAGE_BYTES - 1));
  });

  it("either succeeds or throws DecodeError for randomly corrupted files", async () => {
    const whole = await fileOfThreeLevels();
    assert.equal(await readAll(whole), 400);
    const prng = createPrng(11);
    let rejected = 0;
    const tries = isFull ? 200_000 : 3_000;
    for (let time = 0; time < tries; time++) {
      const bytes = Buffer.from(whole);
      for (let left = 1 + prng.below(4); left > 0; left--) {
        // Favour the start of pages, where headers and elements direct the reader. Skip the meta pages, which
        // have a checksum.
        const page = 2 + prng.below(bytes.length / PAGE_BYTES - 2);
        const at = page * PAGE_BYTES + prng.below(prng.below(2) === 0 ? 80 : PAGE_BYTES);
        bytes[at] = prng.below(2) === 0 ? prng.below(256) : bytes[at]! ^ (1 << prng.below(8));
      }
      const outcome = await readAll(
        bytes.subarray(0, time % 10 === 0 ? prng.below(bytes.length) : undefined),
      ).catch((error: unknown) => error);
      if (typeof outcome === "number") assert.ok(outcome <= 70_000);
      else {
        assert.ok(outcome instanceof DecodeError, String(outcome));
        rejected++;
      }
    }
    assert.ok(rejected > tries / 20, `only ${rejected} of ${tries} files were rejected`);
  });
});
