/**
 * Finds the names under which the chosen changes delete several objects. Such objects are **rivals**, because only one of them can come
 * back. The first may be the original and the second an empty replacement, or the first may have been replaced on purpose.
 */

import { isTransient, releaseRecordOf } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { isJobExpiry } from "../change-sets/cascades/expired-job.ts";
import {
  beginsDeletion,
  isReplaceable,
  type ObjectChange,
  type State,
  uidOf,
} from "../change-sets/cascades/object-state.ts";

/** The chosen changes of one object, or of the records of one installation of a Helm release, oldest first. */
export type Life = readonly [ObjectChange, ...ObjectChange[]];

export interface Rivalry {
  /** The objects of a key that the undo could restore, oldest first. */
  readonly lives: readonly Life[];
  /** What the user has to choose from. It is undefined if there is only one possibility. */
  readonly readings: readonly Life[] | undefined;
}

/** Returns the version that the undo of a change would restore. */
type WantedOf = (change: ObjectChange) => State | undefined;

/** Returns a rivalry for each key with several deleted objects, and for each record of a release with several deleted installations. */
export function findRivalries(
  changesByKey: ReadonlyMap<ByteString, readonly ObjectChange[]>,
  wantedOf: WantedOf,
): Map<ByteString, Rivalry> {
  const rivalries = new Map<ByteString, Rivalry>();
  const records = new Map<ByteString, Life[]>();
  for (const [key, changes] of changesByKey) {
    const deleted = livesOf(changes, wantedOf).filter((life) => life.some(beginsDeletion));
    const lives = deleted.filter(isRestorable);
    if (deleted.length > 1) rivalries.set(key, { lives, readings: lives.length > 1 ? lives : undefined });
    if (releaseRecordOf(key) && lives.length > 0) records.set(key, lives);
  }
  for (const release of Map.groupBy(records, ([key]) => releaseRecordOf(key)?.release).values()) {
    const readings = installationsOf(release.flatMap(([, lives]) => lives));
    if (readings.length > 1) for (const [key, lives] of release) rivalries.set(key, { lives, readings });
  }
  return rivalries;
}

/** Divides the changes of a key by their objects. */
function livesOf(changes: readonly ObjectChange[], wantedOf: WantedOf): Life[] {
  const lives = new Map<string | number, [ObjectChange, ...ObjectChange[]]>();
  for (const change of changes) {
    const identities = [change.before ?? change.after, wantedOf(change)].flatMap(identitiesOf);
    const known = identities.map((identity) => lives.get(identity)).find(Boolean);
    known?.push(change);
    const life = known ?? [change];
    for (const identity of identities) lives.set(identity, life);
  }
  return [...new Set(lives.values())];
}

/** Two versions belong to the same object if they share one of these values, as in `isSameObject`. */
function identitiesOf(state: State | undefined): (string | number)[] {
  if (state === undefined) return [];
  const uid = uidOf(state);
  return [state.createRevision, ...(uid ? [uid] : state.isErased ? [] : [state.value])];
}

/** An object whose creation is chosen too does not come back, and Kubernetes replaces or removes some objects routinely. */
function isRestorable(life: Life): boolean {
  const [{ before, location }] = life;
  const isRoutine = (deletion: ObjectChange) =>
    isTransient(location.resource) || isReplaceable(location, deletion.before) || isJobExpiry(deletion);
  return before !== undefined && !life.filter(beginsDeletion).every(isRoutine);
}

/** Helm numbers the records of an installation in ascending order, so a record that repeats or lowers a removed number starts another. */
function installationsOf(records: readonly Life[]): Life[] {
  const creationOf = ([{ before }]: Life) => before?.createRevision ?? 0;
  const numberOf = ([{ key }]: Life) => releaseRecordOf(key)?.number ?? 0;
  const replaces = (record: Life, earlier: Life) =>
    numberOf(record) <= numberOf(earlier) &&
    earlier.some(({ after, revision }) => after === undefined && revision < creationOf(record));
  const installations: Life[][] = [];
  for (const record of records.toSorted((left, right) => creationOf(left) - creationOf(right))) {
    const last = installations.at(-1);
    if (last === undefined || last.some((earlier) => replaces(record, earlier))) installations.push([record]);
    else last.push(record);
  }
  return installations.map(
    (lives) => lives.flat().sort((left, right) => left.revision - right.revision) as unknown as Life,
  );
}
