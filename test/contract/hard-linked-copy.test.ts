import assert from "node:assert/strict";
import {
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freeInSteps } from "../../src/lib/fs/file-operations.ts";
import { NodeFs } from "../../src/lib/fs/fs.ts";
import { entryType } from "../../src/server/raft/index.ts";
import { createWal, openRocksDatabase, openWal, type Wal } from "../../src/server/storage/index.ts";
import { skipIf } from "../support/harness/skip.ts";
import { logFixture } from "../unit/server/storage/wal/wal-fixture.ts";
import { rocksSkipReason } from "./rocks-module.ts";

describe("A copy of a data directory made with hard links", function () {
  this.timeout(30_000);
  const fs = new NodeFs();
  let root: string;
  let original: string;
  let copy: string;

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-links-"));
    [original, copy] = [join(root, "original"), join(root, "copy")];
    mkdirSync(original);
    mkdirSync(copy);
  });
  afterEach(() => rmSync(root, { recursive: true }));

  function linkAll(): void {
    for (const name of readdirSync(original)) linkSync(join(original, name), join(copy, name));
  }

  function append(wal: Wal, index: number): Promise<void> {
    const entries = [{ term: 1, index, type: entryType.normal, data: Buffer.alloc(5_000, index) }];
    return new Promise((resolve) => wal.append({ hardState: undefined, entries }, resolve));
  }

  it("keeps its content when the original file is removed", async () => {
    const sizeBytes = 5 * 1024 * 1024;
    writeFileSync(join(original, "a"), Buffer.alloc(sizeBytes));
    linkAll();
    await freeInSteps(fs, join(original, "a"));
    assert.deepEqual(readdirSync(original), []);
    assert.equal(statSync(join(copy, "a")).size, sizeBytes);
  });

  it("keeps its WAL unchanged when the original is opened and written again", async () => {
    const optionsOf = (directory: string) => logFixture(fs, { directory }).options;
    await createWal(optionsOf(original));
    const first = await openWal(optionsOf(original));
    await append(first.wal, 1);
    await first.wal.close();
    linkAll();
    const contents = (): Buffer[] => readdirSync(copy).map((name) => readFileSync(join(copy, name)));
    const before = Buffer.concat(contents());
    const second = await openWal(optionsOf(original));
    for (let index = 2; index <= 6; index++) await append(second.wal, index);
    await second.wal.close();
    assert.ok(Buffer.concat(contents()).equals(before), "the copy has changed");
    for (const [directory, count] of [
      [copy, 1],
      [original, 6],
    ] as const) {
      const { wal, entries } = await openWal(optionsOf(directory));
      await wal.close();
      assert.equal(entries.length, count);
    }
  });

  it("does not share RocksDB's LOCK file with the original, so that both can be open", async function () {
    skipIf(this, rocksSkipReason);
    const open = (path: string) =>
      openRocksDatabase({ path, cacheSizeBytes: 1 << 20, writeBufferSizeBytes: 1 << 20 });
    const [key, value] = [Buffer.from("k"), Buffer.from("v")];
    const first = await open(original);
    await first.write([{ key, value }], { isSynced: true });
    linkAll();
    const second = await open(copy);
    const found = await second.getMany([key]);
    await Promise.all([first.close(), second.close()]);
    assert.deepEqual(found, [value]);
    assert.notEqual(statSync(join(copy, "LOCK")).ino, statSync(join(original, "LOCK")).ino);
  });
});
