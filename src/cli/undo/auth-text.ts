/** Formats changes to users and roles for `log` and `undo`. No text or record has a password hash. */

import { permissionText } from "../../codec/index.ts";
import type { Difference, Entry } from "../../history/index.ts";
import { countText } from "../../lib/text/format.ts";
import { type AuthSet, isSame, lacking } from "../../undo/index.ts";
import { escapeControls, toLine } from "../framework/output/escape.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import { authorText, noteText, timeField } from "../framework/output/stamp-text.ts";
import { localTimeText, undoneText } from "./change-set-text.ts";

/** Maximum number of users and roles that a headline names. */
const HEADLINE_NAMES_MAX = 2;

/** Returns a sentence such as "root revoked the role editor from alice". */
export function authHeadlineOf(set: AuthSet): string {
  const phrases = effectsOf(set).map(phraseOf);
  const [first] = phrases;
  const action =
    phrases.length > HEADLINE_NAMES_MAX
      ? `${first} and made ${countText(phrases.length - 1, "other change")}`
      : phrases.join(" and ");
  return `${set.stamp.authorKind === undefined ? "" : `${authorText(set.stamp)} `}${action}${undoneText(set)}`;
}

export function authTimeText({ stamp: { time } }: AuthSet): string {
  return time === undefined ? "" : localTimeText(time);
}

/** Returns the time, the headline and the note of a set on one line. */
export function authSummaryOf(set: AuthSet): string {
  return [authTimeText(set), authHeadlineOf(set), set.stamp.note && `"${noteText(set.stamp)}"`]
    .filter(Boolean)
    .join(" · ");
}

/** Returns one line for each user or role of a set, or none if the headline says it all. */
export function authDetailsOf(set: AuthSet): string[] {
  const effects = effectsOf(set);
  const hasUnnamedGrants = ({ before, after, holders }: Difference) =>
    !(before && after) && ((before ?? after)?.grants.size ?? 0) + holders.length > 0;
  return effects.length > HEADLINE_NAMES_MAX || effects.some(hasUnnamedGrants)
    ? effects.map(differenceText)
    : [];
}

/** Returns the line for a pipe, with the fields ID, TIME, AUTHOR, NOTE and CHANGES. */
export function authSetRow(set: AuthSet): string {
  const { id, stamp } = set;
  const changes = effectsOf(set).map(differenceText).join(", ") + undoneText(set);
  return [id, timeField(stamp), authorText(stamp), noteText(stamp) || "-", changes].join("\t");
}

export function authSetRecord(set: AuthSet): JsonRecord {
  const { id, revision, stamp, undone } = set;
  return {
    id,
    afterRevision: revision,
    ...stamp,
    changes: effectsOf(set).map(differenceRecord),
    ...(undone && { undone }),
  };
}

/** Joins the changes of each user or role. Those that cancel each other stay apart. */
function effectsOf({ changes }: AuthSet): Difference[] {
  return [...Map.groupBy(changes, ({ name }) => name)].flatMap(([name, own]): Difference[] => {
    const [before, after] = [own[0]?.before, own.at(-1)?.after];
    return isSame(before, after)
      ? own
      : [{ name, before, after, holders: own.flatMap(({ holders }) => holders) }];
  });
}

function phraseOf(difference: Difference): string {
  const { type, name, password, granted, revoked } = differenceRecord(difference);
  const isRole = name.startsWith("role/");
  const bare = escaped(bareName(name));
  if (type !== "changed")
    return `${type === "created" ? "added" : "removed"} the ${isRole ? "role" : "user"} ${bare}`;
  const subject = isRole ? `the role ${bare}` : bare;
  const grantsText = (grants: readonly string[]) =>
    isRole
      ? grants.map((grant) => `"${grant}"`).join(", ")
      : `the role${grants.length > 1 ? "s" : ""} ${grants.map((grant) => escaped(bareName(grant))).join(", ")}`;
  return (
    [
      ...(password ? [`changed the password of ${subject}`] : []),
      ...(granted.length > 0 ? [`granted ${grantsText(granted)} to ${subject}`] : []),
      ...(revoked.length > 0 ? [`revoked ${grantsText(revoked)} from ${subject}`] : []),
    ].join(" and ") || `removed the password of ${subject}`
  );
}

/** Describes a difference without its password hashes. */
export function differenceRecord({ name, before, after, holders }: Difference) {
  return {
    type: before === undefined ? "created" : after === undefined ? "deleted" : "changed",
    name,
    password: after?.passwordHash !== undefined && after.passwordHash !== before?.passwordHash,
    granted: grantsLacking(after, before),
    revoked: grantsLacking(before, after),
    users: holders,
  };
}

/** Returns the roles or the texts of the permissions that `entry` has and `other` lacks. */
function grantsLacking(entry: Entry | undefined, other: Entry | undefined): string[] {
  return lacking(entry, other).map((name) => {
    const permission = entry?.grants.get(name);
    return permission === undefined ? name : permissionText(permission);
  });
}

export function differenceText(difference: Difference): string {
  const { type, name, password, granted, revoked, users } = differenceRecord(difference);
  // The text of a permission is already escaped.
  const grantText = name.startsWith("role/") ? String : escaped;
  const parts = [
    ...(password ? ["password set"] : []),
    ...granted.map((grant) => `+${grantText(grant)}`),
    ...revoked.map((grant) => `-${grantText(grant)}`),
    ...users.map((user) => `taken from ${escaped(user)}`),
  ];
  return `${type} ${escaped(name)}${parts.length > 0 ? ` (${parts.join(", ")})` : ""}`;
}

export function escaped(text: string): string {
  return escapeControls(toLine(Buffer.from(text)));
}

/** Returns the name of an entry without `user/` or `role/`. */
export function bareName(entryName: string): string {
  return entryName.slice(entryName.indexOf("/") + 1);
}
