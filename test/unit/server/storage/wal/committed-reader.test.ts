import assert from "node:assert/strict";
import type { Entry } from "../../../../../src/server/raft/index.ts";
import type { Wal } from "../../../../../src/server/storage/index.ts";
import { appended, entries, entry, metadata, newLog, plain, walDirectory } from "./wal-fixture.ts";

const committing = (commit: number, term = 1) => ({
  hardState: { term, vote: 0n, commit },
  isCommitAwaited: true,
});

async function read(wal: Wal, from: number, isCommitted = (_: Entry): boolean => false): Promise<string[]> {
  const all: Entry[] = [];
  for await (const batch of wal.readCommitted(from, isCommitted)) all.push(...batch);
  return plain(all);
}

describe("Reading committed entries from a write-ahead log that is in use", () => {
  it("continues across files and blocks, from any index, with entries that are larger than a block or all zeros", async () => {
    const { wal } = await newLog(undefined, { segmentBytes: 524_288 });
    const sizes = [10, 200_000, 100_000, 0, 300_000, 10, 600_000, 10];
    const all = sizes.map((size, at) => entry(at + 1, 1, Buffer.alloc(size, at % 2)));
    for (const each of all) await appended(wal, { entries: [each], ...committing(each.index) });
    assert.ok(wal.stats.segments > 2);
    for (const from of [1, 3, 8, 9]) assert.deepEqual(await read(wal, from), plain(all.slice(from - 1)));
  });

  it("omits entries that a later leader has overwritten, and those that are not known to be committed", async () => {
    const { wal } = await newLog();
    await appended(wal, { entries: entries(1, 5), ...committing(2) });
    await appended(wal, { entries: entries(3, 7, 2), ...committing(5, 2) });
    assert.deepEqual(await read(wal, 2), plain([entry(2, 1), ...entries(3, 5, 2)]));
    assert.deepEqual(await read(wal, 4, ({ index }) => index === 6), plain(entries(4, 6, 2)));
  });

  it("ends at a snapshot from the leader, without the entries that the snapshot has replaced", async () => {
    const { wal } = await newLog();
    await appended(wal, { entries: entries(1, 5), ...committing(2) });
    await wal.appendSnapshotRecord(metadata(4, 2));
    await appended(wal, { entries: entries(5, 6, 2), ...committing(6, 2) });
    assert.deepEqual(await read(wal, 1), plain(entries(1, 2)));
    assert.deepEqual(await read(wal, 5), plain(entries(5, 6, 2)));
  });

  it("ends at a corrupt frame, even if a later file commits the index of an overwritten entry", async () => {
    const { wal, fs } = await newLog();
    await appended(wal, { entries: entries(1, 2), ...committing(1) });
    await appended(wal, { entries: [entry(2, 2, "the replacement")], ...committing(1, 2) });
    await appended(wal, { entries: [entry(3, 2, "x".repeat(20_000))], ...committing(3, 2) });
    const path = `${walDirectory}/${(await fs.readDirectory(walDirectory))[0]}`;
    const bytes = Buffer.from(fs.contentOf(path));
    fs.place(path, bytes.fill("!", bytes.indexOf("replacement"), bytes.indexOf("replacement") + 1));
    assert.deepEqual(await read(wal, 1), plain(entries(1, 1)));
  });
});
