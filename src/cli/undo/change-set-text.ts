/** Formats change sets for `log` and `undo`. */

import { commonFolderOf } from "../../history/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import {
  type BusyRun,
  type ChangeSet,
  changeCountOf,
  deletionText,
  durationText,
  effectText,
} from "../../undo/index.ts";
import { keyText, toJsonField, toLine } from "../framework/output/escape.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import { authorText, noteText, timeField } from "../framework/output/stamp-text.ts";

const DAY_MS = 86_400_000;
/** Length of the keys in the line of busy keys, from which no further one is named. */
const BUSY_NAMES_LENGTH = 50;
const undoneMarks = { all: "undone", part: "partly undone" };

const bytesOf = (key: string): Buffer => toBytes(key as ByteString);

/** Returns a sentence such as "deploy changed 140 keys under config/", or "alice deleted config/color". */
export function headlineOf(set: ChangeSet): string {
  return set.stamp.authorKind === undefined ? actionText(set) : `${authorText(set.stamp)} ${actionText(set)}`;
}

/** Returns the headline without the author. */
function actionText(set: ChangeSet): string {
  const [only] = set.sample;
  return (
    (cascadeText(set) ??
      (only && changeCountOf(set) === 1 ? `${only.type} ${subjectText(only)}` : effectWithPlace(set))) +
    undoneText(set)
  );
}

/** Returns the time, the headline and the note of a set on one line. */
export function summaryOf(set: ChangeSet): string {
  return [periodText(set), headlineOf(set), set.stamp.note && `"${noteText(set.stamp)}"`]
    .filter(Boolean)
    .join(" · ");
}

export function undoneText({ undone }: Pick<ChangeSet, "undone">): string {
  return undone === undefined ? "" : ` (${undoneMarks[undone]})`;
}

/** Returns the line into which the runs of busy keys are folded. It starts with the keys that have become busy most recently. */
export function busyText(runs: readonly BusyRun[]): string {
  const startOf = ({ isPartial, from }: BusyRun) => (isPartial ? 0 : from);
  const keys = [
    ...new Set(runs.toSorted((left, right) => startOf(right) - startOf(left)).map(({ key }) => key)),
  ];
  const names: string[] = [];
  for (const name of keys.map((key) => keyText(bytesOf(key)))) {
    if (names.length > 0 && [...names, name].join(", ").length > BUSY_NAMES_LENGTH) break;
    names.push(name);
  }
  return `Busy keys: ${names.join(", ")}${keys.length > names.length ? ` and ${keys.length - names.length} more` : ""}`;
}

/** Describes runs that one author began together. */
export function runsText(runs: readonly BusyRun[]): string {
  const first = runs.reduce((oldest, run) => (run.from < oldest.from ? run : oldest));
  const { key, stamp } = first;
  const folder = keyText(bytesOf(commonFolderOf(key, key)));
  const keys =
    runs.length === 1 ? keyText(bytesOf(key)) : `${runs.length} keys${folder && ` under ${folder}`}`;
  const writes = `${countText(
    runs.reduce((sum, { count }) => sum + count, 0),
    "write",
  )} to ${keys}`;
  return [
    periodText(first),
    stamp.authorKind ? `${writes} by ${authorText(stamp)}` : writes,
    stamp.note && `"${noteText(stamp)}"`,
  ]
    .filter(Boolean)
    .join(" · ");
}

export function busyRecord({ key, from, to, count, stamp, isPartial }: BusyRun): JsonRecord {
  return {
    ...toJsonField("key", bytesOf(key)),
    fromRevision: from,
    toRevision: to,
    count,
    ...stamp,
    partial: isPartial,
  };
}

/** Returns when a set was made, such as "yesterday 21:38:02, took 11 s". Returns "" if the server records no times. */
export function periodText(set: Pick<ChangeSet, "stamp" | "endTime" | "isPartial">): string {
  if (set.stamp.time === undefined) return "";
  const start = localTimeText(set.stamp.time);
  if (set.stamp.isTimeUpperBound) return `no later than ${start}`;
  const duration = durationText(set);
  if (set.isPartial) return `since ${start} or earlier`;
  return duration === undefined ? start : `${start}, took ${duration}`;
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
  const named = sample.map(subjectText).join(", ");
  if (keyCount === undefined) return `${named} and others`;
  return keyCount > sample.length ? `${named} and ${keyCount - sample.length} more` : named;
}

/** Returns the line for a pipe, with the fields ID, TIME, AUTHOR, NOTE and CHANGES. */
export function changeSetRow(set: ChangeSet): string {
  const { stamp, sample, isPartial } = set;
  const changes =
    cascadeText(set) ??
    (sample.length === changeCountOf(set)
      ? sample.map(namedChangeText).join(", ")
      : `${effectWithPlace(set)}: ${sampleText(set)}`);
  const fields = [set.id, timeField(stamp), authorText(stamp), noteText(stamp) || "-", changes];
  return `${fields.join("\t")}${isPartial ? " (may have begun earlier)" : ""}${undoneText(set)}`;
}

export function changeSetRecord(set: ChangeSet): JsonRecord {
  return {
    id: set.id,
    fromRevision: set.from,
    toRevision: set.to,
    ...set.stamp,
    ...(set.endTime !== undefined && { endTime: set.endTime }),
    counts: set.counts,
    keyCount: set.keyCount ?? null,
    ...toJsonField("commonPrefix", bytesOf(set.commonPrefix)),
    sample: set.sample.map(({ type, key }) => ({ type, ...toJsonField("key", bytesOf(key)) })),
    partial: set.isPartial,
    ...(set.undone && { undone: set.undone }),
    ...(set.deletedObject !== undefined && toJsonField("deletedObject", bytesOf(set.deletedObject))),
  };
}

function cascadeText(set: ChangeSet): string | undefined {
  const text = deletionText(set);
  return text && toLine(bytesOf(text));
}

export function changeText({ type, key }: ChangeSet["sample"][number]): string {
  return `${type} ${keyText(bytesOf(key))}`;
}

/** Adds the name of a Kubernetes object to its key, which a script needs. */
function namedChangeText(change: ChangeSet["sample"][number]): string {
  return changeText(change) + (change.objectName ? ` (${subjectText(change)})` : "");
}

/** Returns the name of a Kubernetes object, or else the key. */
function subjectText({ key, objectName }: ChangeSet["sample"][number]): string {
  return keyText(bytesOf(objectName ?? key));
}

/** Returns a phrase such as "created 1 key and deleted 20 under config/". */
export function effectWithPlace(set: Pick<ChangeSet, "counts" | "keyCount" | "commonPrefix">): string {
  return effectText(set) + (set.commonPrefix === "" ? "" : ` under ${keyText(bytesOf(set.commonPrefix))}`);
}
