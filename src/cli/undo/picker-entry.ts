/** Formats a change set for the picker, with some of the values that it wrote, so that the rounds of a job can be told apart. */

import { setTimeout as sleep } from "node:timers/promises";
import { type Change, coverOf, ignoringGaps, readChanges } from "../../history/index.ts";
import { hasObjectView } from "../../kubernetes/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { maskSecret } from "../../lib/text/kubernetes-secret.ts";
import { type ChangeSet, changeCountOf, originOf } from "../../undo/index.ts";
import { escapeControls, keyText, toLine } from "../framework/output/escape.ts";
import { textWidth, toWidth } from "../framework/output/width.ts";
import type { PastStore } from "../past/index.ts";
import { sampleText, summaryOf } from "./change-set-text.ts";

/** Time for which the picker waits for values. It then lists the remaining sets with only their keys. */
const VALUES_WAIT_MS = 2_000;
const VALUE_WIDTH_MAX = 30;
/** Number of unchanged bytes that are shown before the first difference in a long value. */
const CONTEXT_BYTES = 12;
const SEPARATOR = " · ";
const INDENT = "    ";

/** Adds a line such as "color=blue, size=3" to `values` for each set that it lacks, by ID. */
export async function readValues(
  store: PastStore,
  sets: readonly ChangeSet[],
  values: Map<string, string>,
): Promise<void> {
  const reads = sets
    .filter(({ id, sample }) => !values.has(id) && sample.some(({ type }) => type !== "deleted"))
    .map(async (set) => values.set(set.id, valuesText(set, await lastChangesOf(store, set))));
  // A set whose values cannot be read can still be chosen, and its plan then reports the reason.
  await Promise.race([Promise.allSettled(reads), sleep(VALUES_WAIT_MS, undefined, { ref: false })]);
}

/** Returns the entry of a set. Its lines have at most `width` columns, and all but the first are indented. */
export function entryText(set: ChangeSet, values: string | undefined, width: number): string {
  const { unverifiedName, ...stamp } = set.stamp;
  // The address would be the same in most entries. The plan shows it.
  const shown =
    unverifiedName === undefined
      ? set
      : { ...set, stamp: { ...stamp, author: `${unverifiedName} (unverified)` } };
  const detail = values || (changeCountOf(set) > 1 ? sampleText(set) : "");
  const summary = wrapEntry(summaryOf(shown), width);
  return detail === "" ? summary : `${summary}\n${toWidth(INDENT + detail, width).trimEnd()}`;
}

/** Breaks an entry between its parts, and truncates a part that is longer than a line. */
export function wrapEntry(text: string, width: number): string {
  const [first = "", ...parts] = text.split(SEPARATOR);
  const lines = [first];
  for (const part of parts) {
    const joined = lines.at(-1) + SEPARATOR + part;
    if (textWidth(joined) <= width) lines[lines.length - 1] = joined;
    else lines.push(INDENT + part);
  }
  return lines.map((line) => toWidth(line, width).trimEnd()).join("\n");
}

/** Returns the set's last change of each key of its sample, as far as one page has them. */
async function lastChangesOf(store: PastStore, { sample, from, to, stamp }: ChangeSet): Promise<Change[]> {
  const query = {
    keys: coverOf(sample),
    from,
    to,
    hasPrevious: true,
    acceptsThinned: true,
    expectedCount: sample.length,
  };
  for await (const { changes } of readChanges(
    store,
    query,
    ignoringGaps("the values only illustrate an entry"),
  )) {
    const own = changes.filter((change) => originOf(change.stamp) === originOf(stamp));
    const found = sample.flatMap(({ key }) => own.find((change) => change.key === key) ?? []);
    if (found.length > 0) return found;
  }
  return [];
}

/** Lists the values that have changed first, because the others are the same in every round. */
function valuesText(set: ChangeSet, changes: readonly Change[]): string {
  const isRewrite = ({ before, after }: Change): number => Number(before?.value === after?.value);
  return changes
    .toSorted((left, right) => isRewrite(left) - isRewrite(right))
    .flatMap(({ key, before, after }) => {
      if (after === undefined || after.isThinned || hasObjectView(key, after.value)) return [];
      const name = keyText(toBytes((key.slice(set.commonPrefix.length) || key) as ByteString));
      return `${name}=${excerptOf(maskSecret(after.value), before?.value ?? "")}`;
    })
    .join(", ");
}

/** Returns a short value whole, and a long one from shortly before its first difference to the previous value. */
function excerptOf(value: ByteString, previous: string): string {
  let same = 0;
  while (same < value.length && value[same] === previous[same]) same++;
  let start = value.length <= VALUE_WIDTH_MAX || value === previous ? 0 : Math.max(same - CONTEXT_BYTES, 0);
  // An excerpt must not begin within a UTF-8 sequence.
  while (start > 0 && (value.charCodeAt(start) & 0xc0) === 0x80) start--;
  const text = escapeControls(toLine(toBytes(value.slice(start, start + 8 * VALUE_WIDTH_MAX) as ByteString)));
  return toWidth((start > 0 ? "…" : "") + text, VALUE_WIDTH_MAX).trimEnd();
}
