/** Compares two past states, for `diff` and `rollback`, and formats the differences. */

import { type Difference, type KeyRange, KeyValue } from "../../client/index.ts";
import { keysIn, Missing, readChanges, type Version } from "../../history/index.ts";
import { viewObject } from "../../kubernetes/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { type ByteString, fromBytes, toBytes } from "../../lib/bytes.ts";
import { pairByKey } from "../../lib/collections/pair-by-key.ts";
import { hexId } from "../../lib/text/format.ts";
import { parseLeaseId } from "../framework/input/lease-id.ts";
import { escapeControls, keyText, toJsonField } from "../framework/output/escape.ts";
import { type JsonRecord, toPutRecord } from "../framework/output/json-records.ts";
import { unifiedDiff } from "../framework/terminal/unified-diff.ts";
import { SortedList, type SpillFile } from "../plans/index.ts";
import { isErased } from "./erased-keys.ts";
import { type PastKeys, stampsOf } from "./past-state.ts";
import type { PastStore } from "./past-store.ts";

/** Maximum number and size of the differences that wait for their stamps. */
const BATCH_KEYS = 1_000;
const BATCH_BYTES = 4 * 1024 * 1024;

/** The revision and stamp of a key's last change between two states. */
export type LastChange = JsonStamp & { readonly revision: number };

/** A difference whose key is bytes, because the commands also print binary keys. */
export type KeyDifference = Omit<Difference, "key"> & { readonly key: Buffer };

/** Two states of the same range. */
export interface Comparison {
  readonly range: KeyRange;
  readonly before: PastKeys;
  readonly after: PastKeys;
}

/** Yields the keys whose value, lease or existence differs, in ascending order. */
export async function* differencesOf({ before, after }: Comparison): AsyncGenerator<KeyDifference, void> {
  for await (const { key, left, right } of pairByKey(keysOf(before), keysOf(after), (kv) => kv.message.key)) {
    const type = differenceTypeOf(left, right);
    if (type !== undefined) yield { type, key: toBytes(key), before: left, after: right };
  }
}

async function* keysOf({ pages }: PastKeys): AsyncGenerator<KeyValue, undefined> {
  for await (const page of pages) yield* page;
}

/**
 * Returns how a key that exists in at least one state differs. A put of the same value and lease is no difference. An erased version
 * equals only itself.
 */
function differenceTypeOf(
  old: KeyValue | undefined,
  now: KeyValue | undefined,
): KeyDifference["type"] | undefined {
  if (old === undefined) return "added";
  if (now === undefined) return "removed";
  if (isErased(old) || isErased(now)) return old.revision === now.revision ? undefined : "changed";
  return old.message.value === now.message.value && old.lease === now.lease ? undefined : "changed";
}

/** Yields each difference with its last change. That is undefined if a deletion is in a gap of the history. */
export async function* withLastChanges(
  store: PastStore,
  comparison: Comparison,
  spillFile: () => SpillFile,
): AsyncGenerator<readonly [KeyDifference, LastChange | undefined], void> {
  // A comparison can go back in time. Its `before` is then the newer state.
  const isForward = comparison.before.revision < comparison.after.revision;
  const newerOf = ({ before, after }: KeyDifference) => (isForward ? after : before);
  let lastDeletionOf: DeletionLookup | undefined;
  for await (const batch of batchesOf(differencesOf(comparison))) {
    const existing = batch.flatMap((difference) => newerOf(difference) ?? []);
    const stamps = (await stampsOf(store, existing)).values();
    // Finding the deletions reads the history between the states, so it waits until a key turns out to be deleted.
    if (existing.length < batch.length)
      lastDeletionOf ??= await findDeletions(store, comparison, spillFile());
    for (const difference of batch) {
      const kv = newerOf(difference);
      if (kv === undefined) yield [difference, lastDeletionOf?.(fromBytes(difference.key))];
      else yield [difference, { revision: kv.revision, ...stamps.next().value }];
    }
  }
}

/** Groups differences so that one request reads the stamps of many. The last batch can be empty. */
async function* batchesOf(differences: AsyncIterable<KeyDifference>): AsyncGenerator<KeyDifference[], void> {
  const valueBytesOf = (kv: KeyValue | undefined) => kv?.message.value.length ?? 0;
  let batch: KeyDifference[] = [];
  let sizeBytes = 0;
  for await (const difference of differences) {
    batch.push(difference);
    sizeBytes += valueBytesOf(difference.before) + valueBytesOf(difference.after);
    if (batch.length < BATCH_KEYS && sizeBytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    sizeBytes = 0;
  }
  yield batch;
}

/** A function that returns the last deletion of a key. It must be called with ascending keys. */
type DeletionLookup = (key: ByteString) => LastChange | undefined;

/** Reads the deletions between two states into a list on disk, because there can be more than fit in memory. */
async function findDeletions(
  store: PastStore,
  { range, before, after }: Comparison,
  spillFile: SpillFile,
): Promise<DeletionLookup> {
  const deletions = new SortedList<{ key: ByteString; last: LastChange }>(spillFile);
  const from = Math.min(before.revision, after.revision) + 1;
  const to = Math.max(before.revision, after.revision);
  const query = { keys: keysIn(range), from, to, only: "delete", keysOnly: true } as const;
  const missing = new Missing();
  for await (const { changes } of readChanges(store, query, missing)) {
    // A deletion before a gap need not be the last one.
    if (missing.gaps.length > 0) break;
    for (const { key, revision, stamp } of changes) deletions.push({ key, last: { revision, ...stamp } });
  }
  const iterator = deletions[Symbol.iterator]();
  let next = iterator.next();
  return (key) => {
    while (!next.done && next.value.key < key) next = iterator.next();
    // The changes were read newest first, and the list keeps that order within a key.
    return !next.done && next.value.key === key ? next.value.last : undefined;
  };
}

/** Returns a version in the form of the client library, or undefined if the key does not exist. */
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
export async function diffText(
  { key, before, after }: Omit<KeyDifference, "type">,
  { from, to, isColored }: { readonly from: number; readonly to: number; readonly isColored: boolean },
): Promise<string> {
  const view = await viewObject(fromBytes(key), before?.message.value, after?.message.value);
  const labels = { beforeLabel: `revision ${from}`, afterLabel: `revision ${to}` };
  const text = unifiedDiff(
    { key, before: before?.value, after: after?.value, view, ...labels },
    { isColored },
  );
  if (!before || !after || before.lease === after.lease) return text;
  const [oldLease, newLease] = [before, after].map(({ lease }) => (lease === 0n ? "none" : hexId(lease)));
  return `${text}Leases of ${escapeControls(keyText(key))} differ (${oldLease} -> ${newLease})\n`;
}
