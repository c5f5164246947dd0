import type { VersionedRecord } from "../engine.ts";
import type { DiskDatabase, DiskOperation } from "./database.ts";
import {
  corruptDatabase,
  type DiskLayout,
  decodeGarbage,
  decodeNewest,
  decodeRecord,
  encodeNewest,
  type Garbage,
  garbageKind,
  type RecordPosition,
} from "./layout.ts";
import { isBefore } from "./scan.ts";

const PAGE_RECORDS = 256;
const PAGE_BYTES = 1_048_576;

/** A record to be taken back, and the one that it had put into the past. */
interface Step {
  readonly record: VersionedRecord;
  readonly before: Garbage | undefined;
}

/**
 * Takes back what a change that did not come to its end has left: all records behind `last`, and what they did to keys that
 * were there. It may be interrupted, and begun again.
 */
export async function undoBehind(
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
      const records = page.map(({ key, value }) => decodeRecord(layout.positionOfRecord(key), value));
      const reasons = await database.getMany(
        records.map((record) => layout.garbage(record, garbageKind.superseded)),
      );
      const steps = records.map((record, i) => {
        const reason = reasons[i];
        return { record, before: reason === undefined ? undefined : decodeGarbage(reason) };
      });
      for (const bite of bitesOf(steps)) await undo(database, layout, last, bite);
    }
  } finally {
    await iterator.close();
  }
}

/** What is brought back with one bite is no more than fits in memory with ease. */
function* bitesOf(steps: readonly Step[]): Generator<readonly Step[]> {
  let bite: Step[] = [];
  let sizeBytes = 0;
  for (const step of steps) {
    bite.push(step);
    sizeBytes += step.before?.valueBytes ?? 0;
    if (sizeBytes < PAGE_BYTES) continue;
    yield bite;
    bite = [];
    sizeBytes = 0;
  }
  if (bite.length > 0) yield bite;
}

/** The oldest first: what a key was at `last` is known from the first change of it, and the later ones leave that. */
async function undo(
  database: DiskDatabase,
  layout: DiskLayout,
  last: RecordPosition,
  steps: readonly Step[],
): Promise<void> {
  const found = await database.getMany(steps.map(({ record }) => layout.newest(record.key)));
  const earlier = await database.getMany(
    steps.flatMap(({ before }) => (isAt(before, last) ? [layout.record(before)] : [])),
  );
  const operations: DiskOperation[] = [];
  const remove = (key: Buffer): void => void operations.push({ key, value: undefined });
  /** By key: what it was, once that is known. */
  const settled = new Map<string, VersionedRecord | undefined>();
  let next = 0;
  for (const [i, { record, before }] of steps.entries()) {
    const { key, modRevision, sub, lease } = record;
    const bytes = isAt(before, last) ? earlier[next++] : undefined;
    const newest = found[i] && decodeNewest(key, found[i]);
    if (newest !== undefined && isAt(newest, last)) settled.set(key, newest);
    if (!settled.has(key)) {
      let restored: VersionedRecord | undefined;
      if (isAt(before, last)) {
        if (bytes === undefined) throw corruptDatabase(`the record ${before.modRevision}.${before.sub}`);
        restored = decodeRecord(before, bytes);
        remove(layout.oldVersions(key, before));
        if (restored.lease !== 0n)
          operations.push({ key: layout.attachment(restored.lease, key), value: Buffer.alloc(0) });
      }
      operations.push({ key: layout.newest(key), value: restored && encodeNewest(restored) });
      settled.set(key, restored);
    }
    if (lease !== 0n && settled.get(key)?.lease !== lease) remove(layout.attachment(lease, key));
    remove(layout.record(record));
    remove(layout.oldVersions(key, record));
    remove(layout.garbage(record, garbageKind.superseded));
    remove(layout.garbage({ modRevision: modRevision + 1, sub }, garbageKind.removal));
  }
  await database.write(operations, { isSynced: false });
}

/** Whether it was there at `last`. */
function isAt<T extends RecordPosition>(place: T | undefined, last: RecordPosition): place is T {
  return place !== undefined && !isBefore(last, place);
}
