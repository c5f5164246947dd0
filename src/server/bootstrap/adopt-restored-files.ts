/** Moves the change files of a restored backup into the change log, at the member's first start. */

import { join } from "node:path";
import {
  type ChangeFile,
  ChangeFileReader,
  ChangeFileWriter,
  type ChangeRecord,
  Exclusions,
} from "../../history/change-files/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { errorCode } from "../../lib/errors.ts";
import { removeDurably } from "../../lib/fs/file-operations.ts";
import { earlierReaderOf } from "../../migrations/change-log/index.ts";
import { type ChangeLog, readParts } from "../change-log/index.ts";
import type { MemberPaths } from "../storage/index.ts";

const everything = { hasKey: () => true, keysOnly: false };

/**
 * Adds the files that a restore has unpacked to the change log, without the member's excluded prefixes, which the restore could not
 * know. Call this before the log is opened. A file that fails becomes a gap, and after a crash the next start continues.
 */
export async function adoptRestoredFiles(changeLog: ChangeLog, paths: MemberPaths): Promise<void> {
  const { fs, log } = changeLog.options;
  const names = await fs.readDirectory(paths.restoredChanges).catch((error: unknown) => {
    if (errorCode(error) !== "ENOENT") throw error;
  });
  if (names === undefined) return;
  for (const name of changeLog.isEnabled ? names : []) {
    const path = join(paths.restoredChanges, name);
    await adoptFile(changeLog, path).catch(({ message: reason }: Error) =>
      log.warn("could not use a restored file, so the change log has a gap", { path, reason }),
    );
    await removeDurably(fs, path);
  }
  await fs.removeTree(paths.restoredChanges);
  await fs.syncDirectory(paths.member);
}

async function adoptFile({ directory, options, state }: ChangeLog, path: string): Promise<void> {
  const reader = await ChangeFileReader.open(directory.disk, path, earlierReaderOf);
  try {
    assertRestorable(reader.file, state.store.compactRevision);
    const { keyPrefixes } = reader.file;
    const excluded = options.settings.excluded.filter((prefix) =>
      keyPrefixes.some((each) => each.startsWith(prefix) || prefix.startsWith(each)),
    );
    await directory.add(async (target) => {
      if (excluded.length === 0) await target.append(await readParts(reader));
      else await copyWithout(excluded, reader, new ChangeFileWriter(target));
    }, true);
  } finally {
    reader.close();
  }
}

/** A backup is untrusted, and these fields become the name of a file. */
function assertRestorable({ from, to, generation = 0 }: ChangeFile, compactRevision: number): void {
  if (![from, to, generation].every(Number.isSafeInteger) || to > compactRevision)
    throw new Error("its revisions are not those of the backup");
}

async function copyWithout(
  prefixes: readonly ByteString[],
  reader: ChangeFileReader,
  writer: ChangeFileWriter,
): Promise<void> {
  const dropped: ChangeRecord[] = [];
  let lastKey = EMPTY;
  for (const entry of await reader.index()) {
    if (entry.keyMin < lastKey) await writer.endSequence();
    lastKey = entry.keyMax;
    for (const change of await reader.block(entry, everything)) {
      const { record } = change;
      if (prefixes.some((prefix) => record.key.startsWith(prefix))) dropped.push({ ...record, value: EMPTY });
      else if (writer.add(change)) await writer.endBlock();
    }
  }
  const exclusions = new Exclusions(prefixes);
  for (const record of dropped.sort((left, right) => left.modRevision - right.modRevision))
    exclusions.drops(record);
  const losses = [...(await reader.losses()), ...exclusions.losses].sort(
    (left, right) => left.from - right.from,
  );
  await writer.finish(reader.file, reader.file, await reader.times(), losses);
}
