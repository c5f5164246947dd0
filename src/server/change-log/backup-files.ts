/** Selects and reads the change files that a backup includes. */

import {
  type ChangeDirectory,
  type ChangeFileReader,
  fileCovering,
  type Span,
} from "../../history/change-files/index.ts";
import { timelineReason } from "../../lib/timeline.ts";
import type { StateMachine } from "../state/index.ts";

const PART_BYTES = 1024 * 1024;

/**
 * Returns the revisions whose files a backup of `state` includes. The jump of a restore compacts the store although nobody has
 * asked for that. What it removes therefore stays in the backups until the first real compaction or erasure.
 */
export function restoredSpanOf({ timelines, store, erasureCount }: StateMachine): Span | undefined {
  const [timeline] = timelines.records;
  if (timelines.isPending || timeline?.reason !== timelineReason.restore || erasureCount > 0)
    return undefined;
  const { forkRevision, firstRevision } = timeline;
  return forkRevision < firstRevision && firstRevision === store.compactRevision
    ? { from: 1, to: firstRevision }
    : undefined;
}

/** Yields the parts of each file within a span, oldest first. A file that cannot be read is left out, and becomes a gap. */
export async function* copyFiles(directory: ChangeDirectory, span: Span): AsyncGenerator<Uint8Array[], void> {
  for (let { from } = span; from <= span.to;) {
    const files = directory.files.filter((file) => file.from >= span.from && file.to <= span.to);
    const file = fileCovering(files, from) ?? files.find(({ to }) => to > from);
    if (file === undefined) return;
    const parts = await directory.read(file, readParts).catch(() => undefined);
    if (parts !== undefined) yield parts;
    // A file that has left the list may have been merged into another.
    if (parts !== undefined || directory.files.includes(file)) from = file.to + 1;
  }
}

export async function readParts(reader: ChangeFileReader): Promise<Uint8Array[]> {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < reader.file.sizeBytes; at += PART_BYTES)
    parts.push(await reader.readRaw(at, PART_BYTES));
  return parts;
}
