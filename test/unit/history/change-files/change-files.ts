/** Writes and reads whole change files. */

import { ChangeFileReader } from "../../../../src/history/change-files/file-reader.ts";
import {
  type ChangeDirectory,
  ChangeDisk,
  type ChangeFile,
  ChangeFileWriter,
  type Span,
  type StoredChange,
} from "../../../../src/history/change-files/index.ts";
import type { Fs } from "../../../../src/lib/fs/fs.ts";
import { earlierReaderOf } from "../../../../src/migrations/change-log/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";

/** Adds a file with the changes in the given order. Each revision is committed at as many seconds as its number. */
export function addChangeFile(
  directory: ChangeDirectory,
  span: Span,
  changes: readonly StoredChange[],
): Promise<ChangeFile> {
  return directory.add(async (target) => {
    const writer = new ChangeFileWriter(target);
    for (const change of changes) if (writer.add(change)) await writer.endBlock();
    const revisions = Array.from({ length: span.to - span.from + 1 }, (_, index) => span.from + index);
    const origin = { timelineId: "t", writtenAtMs: 1 };
    await writer.finish(
      span,
      origin,
      revisions.map((revision) => [revision, 1_000 * revision]),
    );
  });
}

/** Returns every change in a file, in the file's order. */
export async function readChangeFile(fs: Fs, path: string): Promise<StoredChange[]> {
  const reader = await ChangeFileReader.open(new ChangeDisk(fs, new SimClock()), path, earlierReaderOf);
  const changes: StoredChange[] = [];
  await reader.verify();
  for (const entry of await reader.index())
    changes.push(...(await reader.block(entry, { hasKey: () => true, keysOnly: false })));
  reader.close();
  return changes;
}
