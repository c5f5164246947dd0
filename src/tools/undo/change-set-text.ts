/** Formats change sets for `log` and `undo`. */

import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { type ChangeSet, changeCountOf, changeSetId, durationText, effectText } from "../../undo/index.ts";
import { keyText, toJsonField } from "../cli/output/escape.ts";
import type { JsonRecord } from "../cli/output/json-records.ts";
import { authorText, noteText, timeField } from "../cli/output/stamp-text.ts";

const DAY_MS = 86_400_000;

const bytesOf = (key: string): Buffer => toBytes(key as ByteString);

/** Returns a sentence such as "deploy changed 140 keys under config/", or "alice deleted config/color". */
export function headlineOf(set: ChangeSet): string {
  const [only] = set.sample;
  const action =
    namespaceText(set) ?? (only && changeCountOf(set) === 1 ? changeText(only) : effectWithPlace(set));
  return set.stamp.authorKind === undefined ? action : `${authorText(set.stamp)} ${action}`;
}

/** Returns when a set was made, such as "yesterday 21:38:02, in 11 s". Returns "" if the server records no times. */
export function periodText(set: ChangeSet): string {
  if (set.stamp.time === undefined) return "";
  const start = localTimeText(set.stamp.time);
  if (set.stamp.isTimeUpperBound) return `no later than ${start}`;
  const duration = durationText(set);
  if (set.isPartial) return `since ${start} or earlier`;
  return duration === undefined ? start : `${start}, in ${duration}`;
}

/** Returns a time as a person remembers it, in the local time zone. */
export function localTimeText(time: string, now = new Date()): string {
  const local = (date: Date) => new Date(date.getTime() - 60_000 * date.getTimezoneOffset()).toISOString();
  const [day = "", clock = ""] = local(new Date(time)).split(/[T.]/);
  const today = local(now).slice(0, day.length);
  const daysAgo = (Date.parse(today) - Date.parse(day)) / DAY_MS;
  return `${["today", "yesterday"][daysAgo] ?? day} ${clock}`;
}

/** Returns the keys that a set names, followed by the number of the others. */
export function sampleText({ sample, keyCount }: ChangeSet): string {
  const named = sample.map(({ key }) => keyText(bytesOf(key))).join(", ");
  if (keyCount === undefined) return `${named} and others`;
  return keyCount > sample.length ? `${named} and ${keyCount - sample.length} more` : named;
}

/** Returns the line for a pipe, with the fields ID, TIME, AUTHOR, NOTE and CHANGES. */
export function changeSetRow(set: ChangeSet): string {
  const { stamp, sample, isPartial } = set;
  const changes =
    namespaceText(set) ??
    (sample.length === changeCountOf(set)
      ? sample.map(changeText).join(", ")
      : `${effectWithPlace(set)}: ${sampleText(set)}`);
  const fields = [changeSetId(set), timeField(stamp), authorText(stamp), noteText(stamp) || "-", changes];
  return `${fields.join("\t")}${isPartial ? " (may have begun earlier)" : ""}`;
}

export function changeSetRecord(set: ChangeSet): JsonRecord {
  return {
    id: changeSetId(set),
    fromRevision: set.from,
    toRevision: set.to,
    ...set.stamp,
    ...(set.endTime !== undefined && { endTime: set.endTime }),
    counts: set.counts,
    keyCount: set.keyCount ?? null,
    ...toJsonField("commonPrefix", bytesOf(set.commonPrefix)),
    sample: set.sample.map(({ type, key }) => ({ type, ...toJsonField("key", bytesOf(key)) })),
    partial: set.isPartial,
    ...(set.deletedNamespace !== undefined && { deletedNamespace: set.deletedNamespace }),
  };
}

function namespaceText({ deletedNamespace }: ChangeSet): string | undefined {
  return deletedNamespace && `deleted the Kubernetes namespace ${keyText(bytesOf(deletedNamespace))}`;
}

export function changeText({ type, key }: ChangeSet["sample"][number]): string {
  return `${type} ${keyText(bytesOf(key))}`;
}

/** Returns a phrase such as "created 1 key and deleted 20 under config/". */
export function effectWithPlace(set: Pick<ChangeSet, "counts" | "keyCount" | "commonPrefix">): string {
  return effectText(set) + (set.commonPrefix === "" ? "" : ` under ${keyText(bytesOf(set.commonPrefix))}`);
}
