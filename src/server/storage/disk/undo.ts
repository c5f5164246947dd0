/**
 * Crash recovery for incremental writes. A very large command is written to the database in parts. If the
 * process dies before the last part, the parts are rolled back here, and the command is then applied again
 * from the write-ahead log.
 */

import type { VersionedRecord } from "../engine.ts";
import type { DiskDatabase, DiskOperation } from "./database.ts";
import {
  type DiskLayout,
  decodeGarbage,
  decodeNewestWithoutValue,
  decodeRecord,
  encodeNewest,
  type Garbage,
  garbageKind,
  missingRecord,
  type RecordPosition,
} from "./layout.ts";
import { blockGarbageKeys, decodeBlock, isBlock } from "./packed/deletion-block.ts";
import { isBefore } from "./scan.ts";

const PAGE_RECORDS = 256;
const PAGE_BYTES = 1_048_576;

/**
 * One key change to roll back during crash recovery, together with the version of the key that the change
 * replaced, if any.
 */
interface Step {
  readonly record: VersionedRecord;
  readonly before: Garbage | undefined;
  /** True for the last deletion of a block. The block is removed with it. */
  readonly isBlockEnd?: boolean;
}

/**
 * Rolls back a command that was only partly written to the database before a crash. `last` identifies the
 * last key change to keep. All later changes are removed, and their keys get their earlier state back. If the
 * rollback is interrupted, it can safely be run again.
 */
export async function undoAfter(
  database: DiskDatabase,
  layout: DiskLayout,
  last: RecordPosition,
): Promise<void> {
  const start = layout.record({ modRevision: last.modRevision, sub: last.sub + 1 });
  const end = layout.record({ modRevision: Number.MAX_SAFE_INTEGER, sub: 0 });
  const iterator = database.iterate({ start, end });
  try {
    for (;;) {
      const page = await iterator.next(PAGE_RECORDS, PAGE_BYTES);
      if (page.length === 0) return;
      const positions = page.map(({ key }) => layout.positionOfRecord(key));
      const reasons = await database.getMany(
        positions.map((at) => layout.garbage(at, garbageKind.superseded)),
      );
      const steps = page.flatMap(({ value }, i): Step[] => {
        const position = positions[i] as RecordPosition;
        if (!isBlock(value))
          return [{ record: decodeRecord(position, value), before: reasons[i] && decodeGarbage(reasons[i]) }];
        return decodeBlock(position, value).map((step) => ({
          ...step,
          isBlockEnd: step.record.sub === position.sub,
        }));
      });
      for (const batch of batchesOf(steps)) await undo(database, layout, last, batch);
    }
  } finally {
    await iterator.close();
  }
}

/**
 * Divides the key changes that crash recovery must roll back into batches, to limit memory use. A batch ends
 * once the old values to restore add up to `PAGE_BYTES` bytes.
 */
function* batchesOf(steps: readonly Step[]): Generator<readonly Step[]> {
  let batch: Step[] = [];
  let sizeBytes = 0;
  for (const step of steps) {
    batch.push(step);
    sizeBytes += step.before?.valueBytes ?? 0;
    if (sizeBytes < PAGE_BYTES) continue;
    yield batch;
    batch = [];
    sizeBytes = 0;
  }
  if (batch.length > 0) yield batch;
}

/**
 * Rolls back one batch of key changes from a command that was only partly written before a crash. Each key is
 * restored to the version that it had before its first change, and the changes are deleted.
 */
async function undo(
  database: DiskDatabase,
  layout: DiskLayout,
  last: RecordPosition,
  steps: readonly Step[],
): Promise<void> {
  const found = await database.getMany(steps.map(({ record }) => layout.newest(record.key)));
  const earlier = await database.getMany(
    steps.flatMap(({ before }) => (existedAt(before, last) ? [layout.record(before)] : [])),
  );
  const operations: DiskOperation[] = [];
  const remove = (key: Buffer): void => void operations.push({ key, value: undefined });
  /** The keys that crash recovery has already rolled back in this batch, each with its restored version. */
  const settled = new Map<string, VersionedRecord | undefined>();
  let next = 0;
  for (const [i, { record, before, isBlockEnd }] of steps.entries()) {
    const { key, modRevision, sub, lease } = record;
    const bytes = existedAt(before, last) ? earlier[next++] : undefined;
    const newest = found[i] && decodeNewestWithoutValue(key, found[i]);
    if (newest !== undefined && existedAt(newest, last)) settled.set(key, newest);
    if (!settled.has(key)) {
      let restored: VersionedRecord | undefined;
      if (existedAt(before, last)) {
        if (bytes === undefined) throw missingRecord(before);
        restored = decodeRecord(before, bytes);
        remove(layout.oldVersion(key, before));
        if (restored.lease !== 0n)
          operations.push({ key: layout.attachment(restored.lease, key), value: Buffer.alloc(0) });
      }
      operations.push({ key: layout.newest(key), value: restored && encodeNewest(restored) });
      settled.set(key, restored);
    }
    if (lease !== 0n && settled.get(key)?.lease !== lease) remove(layout.attachment(lease, key));
    remove(layout.record(record));
    remove(layout.oldVersion(key, record));
    remove(layout.garbage(record, garbageKind.superseded));
    remove(layout.garbage({ modRevision: modRevision + 1, sub }, garbageKind.removal));
    if (isBlockEnd === true) Object.values(blockGarbageKeys(layout, record)).forEach(remove);
  }
  await database.write(operations, { isSynced: false });
}

/**
 * Returns whether a key change was made before the partly written command that crash recovery is undoing.
 * `position` identifies the change to test, and `last` identifies the last change before that command.
 */
function existedAt<T extends RecordPosition>(position: T | undefined, last: RecordPosition): position is T {
  return position !== undefined && !isBefore(last, position);
}
