/** Compares two past states, for `diff` and `rollback`, and formats the differences. */

import { type Difference, type KeyRange, KeyValue } from "../../client/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { hexId } from "../../lib/text/format.ts";
import { parseLeaseId } from "../cli/input/lease-id.ts";
import { escapeControls, keyText, toJsonField } from "../cli/output/escape.ts";
import { type JsonRecord, toPutRecord } from "../cli/output/json-records.ts";
import { unifiedDiff } from "../cli/terminal/unified-diff.ts";
import { SortedList, type SpillFile } from "../plan/index.ts";
import type { PastKeys, Version } from "./change.ts";
import { keysIn } from "./key-set.ts";
import type { PastReader } from "./past-reader.ts";

/** Maximum number and size of the differences that wait for their stamps. */
const BATCH_KEYS = 1_000;
const BATCH_BYTES = 4 * 1024 * 1024;

/** The revision and stamp of a key's last change between two states. */
export type LastChange = JsonStamp & { readonly revision: number };

/** A difference whose key is bytes, because the commands also print binary keys. */
export type KeyDifference = Omit<Difference, "key"> & { readonly key: Buffer };

export interface Comparison {
  readonly range: KeyRange;
  readonly before: PastKeys;
  readonly after: PastKeys;
}

/** Yields the keys whose value, lease or existence differs, in ascending order. */
export async function* differencesOf({ before, after }: Comparison): AsyncGenerator<KeyDifference, void> {
  async function* keysOf({ pages }: PastKeys): AsyncGenerator<KeyValue, undefined> {
    for await (const page of pages) yield* page;
  }
  const [first, second] = [keysOf(before), keysOf(after)];
  let left = (await first.next()).value;
  let right = (await second.next()).value;
  while (left || right) {
    const old = left && (!right || left.message.key <= right.message.key) ? left : undefined;
    const now = right && (!left || right.message.key <= left.message.key) ? right : undefined;
    if (old?.message.value !== now?.message.value || old?.lease !== now?.lease)
      yield {
        type: old ? (now ? "changed" : "removed") : "added",
        key: (old ?? now)!.key,
        before: old,
        after: now,
      };
    if (old) left = (await first.next()).value;
    if (now) right = (await second.next()).value;
  }
}

/** Yields each difference with its last change. That is undefined if a deletion is in a gap of the history. */
export async function* withLastChanges(
  pastReader: PastReader,
  comparison: Comparison,
  spillFile: () => SpillFile,
): AsyncGenerator<readonly [KeyDifference, LastChange | undefined], void> {
  const isForward = comparison.before.revision < comparison.after.revision;
  const newerOf = ({ before, after }: KeyDifference) => (isForward ? after : before);
  let lastDeletionOf: ((key: ByteString) => LastChange | undefined) | undefined;
  const complete = async (batch: readonly KeyDifference[]) => {
    const existing = batch.flatMap((difference) => newerOf(difference) ?? []);
    const stamps = (await pastReader.stampsOf(existing)).values();
    if (existing.length < batch.length)
      lastDeletionOf ??= await findDeletions(pastReader, comparison, spillFile());
    return batch.map((difference) => {
      const kv = newerOf(difference);
      const { key } = (difference.before ?? difference.after)!.message;
      return [
        difference,
        kv ? { revision: kv.revision, ...stamps.next().value } : lastDeletionOf!(key),
      ] as const;
    });
  };
  let [batch, bytes]: [KeyDifference[], number] = [[], 0];
  for await (const difference of differencesOf(comparison)) {
    bytes += (difference.before?.message.value.length ?? 0) + (difference.after?.message.value.length ?? 0);
    if (batch.push(difference) < BATCH_KEYS && bytes < BATCH_BYTES) continue;
    yield* await complete(batch);
    [batch, bytes] = [[], 0];
  }
  yield* await complete(batch);
}

/** Returns a function that gives the last deletion of a key between two states. It must be called with ascending keys. */
async function findDeletions(
  pastReader: PastReader,
  { range, before, after }: Comparison,
  spillFile: SpillFile,
) {
  const deletions = new SortedList<{ key: ByteString; last: LastChange }>(spillFile);
  const [from, to] = [
    Math.min(before.revision, after.revision) + 1,
    Math.max(before.revision, after.revision),
  ];
  const query = { keys: keysIn(range), from, to, only: "delete", keysOnly: true } as const;
  for await (const { changes, gap } of pastReader.readChanges(query)) {
    for (const { key, revision, stamp } of changes) deletions.push({ key, last: { revision, ...stamp } });
    // A deletion before a gap need not be the last one.
    if (gap !== undefined) break;
  }
  const iterator = deletions[Symbol.iterator]();
  let next = iterator.next();
  return (key: ByteString): LastChange | undefined => {
    let last: LastChange | undefined;
    for (; !next.done && next.value.key <= key; next = iterator.next())
      if (next.value.key === key) last ??= next.value.last;
    return last;
  };
}

export function toKeyValue(key: ByteString, version: Version | undefined): KeyValue | undefined {
  return version && new KeyValue({ ...version, key, lease: parseLeaseId(version.lease) });
}

/**
 * Returns the JSON output that describes how a key differs between two revisions. `before` or `after` is null
 * if the key does not exist at that revision.
 */
export function differenceRecord(
  { type, key, before, after }: KeyDifference,
  isKeysOnly = false,
): JsonRecord {
  const side = (kv: KeyValue | undefined) => (kv ? toPutRecord(kv) : null);
  return {
    type,
    ...toJsonField("key", key),
    ...(isKeysOnly ? {} : { before: side(before), after: side(after) }),
  };
}

/** Returns the unified diff of the values from revision `from` to `to`, and a line about a changed lease. */
export function diffText(
  { key, before, after }: Omit<KeyDifference, "type">,
  { from, to, isColored }: { readonly from: number; readonly to: number; readonly isColored: boolean },
): string {
  const labels = { beforeLabel: `revision ${from}`, afterLabel: `revision ${to}` };
  const text = unifiedDiff({ key, before: before?.value, after: after?.value, ...labels }, { isColored });
  if (!before || !after || before.lease === after.lease) return text;
  const [oldLease, newLease] = [before, after].map(({ lease }) => (lease === 0n ? "none" : hexId(lease)));
  return `${text}Leases of ${escapeControls(keyText(key))} differ (${oldLease} -> ${newLease})\n`;
}
