/** Selects the changes of one cascade, by its ID or by the name of a namespace. */

import {
  type Change,
  gapText,
  type HistoryStore,
  hashOf,
  ignoringGaps,
  intersection,
  type KeySet,
  keySetOf,
  Missing,
  namesIn,
  onlyKey,
  UndoError,
} from "../../../history/index.ts";
import {
  holdsObject,
  isTransient,
  keyOfNamespace,
  type Location,
  loadDecoder,
  locate,
  USUAL_PREFIXES,
} from "../../../kubernetes/index.ts";
import type { Gap, Span } from "../../../lib/api/change-query.ts";
import type { ByteString } from "../../../lib/text/byte-string.ts";
import { readVersions } from "../../../plan/index.ts";
import { checkText } from "../change-set.ts";
import { firstChangeOf, wrongIdError } from "../entry.ts";
import { type ChangeId, entryId, type Scope } from "../id.ts";
import { narrowed, type Selection } from "../selection.ts";
import { followCascades, keysOfCluster } from "./cascades.ts";
import { isJobExpiry } from "./expired-job.ts";
import {
  beginsDeletion,
  isLive,
  isReplaceable,
  isSameObject,
  type ObjectChange,
  objectChanges,
  stateOf,
  uidOf,
} from "./object-state.ts";

/** How long before the deletion of a namespace the deletion of one of its objects may belong to the same mistake. */
export const EARLIER_MINUTES = 10;
/** How long before the deletion of a namespace another one of its name may be the deletion that the user means. */
const NAMESAKE_MS = 86_400_000;

/** The change that began a cascade. */
export type Root = Pick<Change, "key" | "revision" | "stamp">;

/** The part of a choice that is one cascade. */
export interface Deletion extends Selection {
  readonly kind: "deletion";
  readonly root: Root;
  /** Revisions that cannot be read, and that may have more of the cascade or a later deletion of the namespace. */
  readonly laterGaps: readonly Gap[];
}

/** Returns the check value in the ID of a cascade. It covers only the start, because the deletion may still be in progress. */
export function checkOfRoot({ key, revision, stamp }: Root): string {
  return checkText(hashOf(`${revision} ${key}`), stamp);
}

/** Returns the prefixes of the clusters in a selection: the usual ones, and those that the user's prefixes and patterns start with. */
export async function findClusters(store: HistoryStore, { query, filter }: Selection): Promise<ByteString[]> {
  const names = namesIn(filter).filter((name) => name.startsWith("/"));
  const named = USUAL_PREFIXES.filter((prefix) => names.some((name) => name.startsWith(prefix)));
  if (named.length > 0) return named;
  const folders = names.flatMap((name) =>
    [...`${name}/`.matchAll(/[^/]\//g)].map(({ index }) => `${name.slice(0, index + 1)}/` as ByteString),
  );
  const prefixes = [...new Set([...USUAL_PREFIXES, ...folders])].filter(
    (prefix) => intersection(query.keys, keysOfCluster(prefix)).ranges.length > 0,
  );
  if (prefixes.length === 0) return [];
  // Kubernetes rejects the deletion of this namespace.
  const keyIn = (prefix: ByteString) => keyOfNamespace(prefix, "default");
  const versions = await store.get(prefixes.map(keyIn)).catch((error) => {
    if (store.failureOf(error).kind !== "forbidden") throw error;
  });
  return prefixes.filter((prefix, index) => holdsObject(keyIn(prefix), versions?.[index]?.value));
}

/** Selects the cascade that an ID names. It may have continued since the ID was printed. */
export async function selectListedDeletion(
  store: HistoryStore,
  all: Selection,
  id: Extract<ChangeId, { kind: "entry" }>,
  key: ByteString,
): Promise<Deletion> {
  if (id.to > all.point.revision || locate(key) === undefined) throw wrongIdError(id);
  const missing = new Missing();
  const root = await firstChangeOf(store, { keys: onlyKey(key), from: id.from, to: id.from }, missing);
  if (root === undefined || checkOfRoot(root) !== id.check) throw missing.error ?? wrongIdError(id);
  const exclude = [...(all.filter.exclude ?? []), ...(id.scope.exclude ?? [])];
  return selectCascade(store, { ...all, filter: { ...all.filter, exclude } }, root, id.to, missing);
}

/**
 * Selects the latest deletion of a namespace, or else the changes of its objects in the revisions that the user has given.
 * @throws UndoError if the readable history has no start of a deletion, the Namespace cannot be decoded, or its name is ambiguous.
 */
export async function selectNamespace(
  store: HistoryStore,
  all: Selection,
  namespace: string,
): Promise<Deletion | (Selection & { readonly kind: "period"; readonly namespace: string })> {
  const [prefix = USUAL_PREFIXES[0] as ByteString] = await findClusters(store, all);
  const { from, to } = all.query;
  if (all.filter.revisions !== undefined)
    return {
      ...narrowed(all, { keys: keysInNamespace(prefix, namespace), from, to }),
      kind: "period",
      namespace,
    };
  const missing = new Missing();
  const { gaps, onGap } = missing;
  let isWithinDeletion = false;
  // Small pages end the search soon after the start of the deletion, instead of at the start of the history.
  const query = { keys: onlyKey(keyOfNamespace(prefix, namespace)), from, to, expectedCount: 1 };
  for await (const change of objectChanges(store, query, { onGap })) {
    if ((change.after ?? change.before)?.object === undefined)
      throw new UndoError(
        { kind: "unreadableNamespace", namespace, gaps: [] },
        `cannot find where the deletion of the namespace ${namespace} began, because its Namespace object is encrypted, erased or in an unknown format`,
      );
    if (beginsDeletion(change)) {
      await assertNoNamesake(store, change, all.filter.exclude);
      return selectCascade(store, all, change, change.revision, missing);
    }
    if (isWithinDeletion && isLive(change.after)) break;
    isWithinDeletion = !isLive(change.after);
  }
  const problem = isWithinDeletion
    ? `the deletion of the namespace ${namespace} began in changes that can no longer be read`
    : `found no deletion of the namespace ${namespace} ${gaps.length === 0 ? "since the cluster was created" : "in the changes that can still be read"}`;
  const lacking =
    gaps.length === 0 ? "" : `; the history lacks the changes ${gaps.map(gapText).join(" and ")}`;
  throw new UndoError({ kind: "noNamespaceDeletion", namespace, gaps }, problem + lacking);
}

/** After a redeployment, the latest namespace of a name can be an empty replacement. One that was restored and deleted again is no other. */
async function assertNoNamesake(
  store: HistoryStore,
  latest: ObjectChange,
  exclude: Scope["exclude"],
): Promise<void> {
  const { key, revision, stamp, location } = latest;
  const before = stamp.time && (await store.revisionAt(Date.parse(stamp.time) - NAMESAKE_MS - 1));
  const query = { keys: onlyKey(key), from: (before || 0) + 1, to: revision - 1 };
  const deletions = new Map([[uidOf(latest.before), latest]]);
  const onMissing = ignoringGaps("a deletion in a gap cannot be undone, so the user could not choose it");
  for await (const change of objectChanges(store, query, onMissing))
    if (beginsDeletion(change) && !deletions.has(uidOf(change.before)))
      deletions.set(uidOf(change.before), change);
  if (deletions.size === 1) return;
  const choices = [...deletions.values()].reverse().map((root) => ({
    id: entryId({ from: root.revision, to: root.revision }, checkOfRoot(root), { object: key, exclude }),
    when: root.stamp.time ?? `revision ${root.revision}`,
  }));
  throw new UndoError(
    { kind: "severalNamespaces", deletions: choices },
    `${deletions.size} different namespaces with the name ${location.name} were deleted within a day; nothing was written`,
  );
}

async function selectCascade(
  store: HistoryStore,
  all: Selection,
  root: Root,
  listedTo: number,
  missing: Missing,
): Promise<Deletion> {
  const location = locate(root.key) as Location;
  const cluster = keysOfCluster(location.prefix, namespaceOf(location));
  const nameOf = ({ revision, key }: Root) => `${revision} ${key}`;
  const roots = { to: listedTo, known: root, has: (change: Change) => nameOf(change) === nameOf(root) };
  const members = new Set<string>();
  const from = root.revision;
  let last = root;
  for await (last of followCascades(store, { keys: cluster, from, to: all.point.revision }, roots, missing))
    members.add(nameOf(last));
  // The filter may only have served to find the root in a list. It must not restore an empty namespace.
  const within = keySetOf(all.query.keys.has(root.key) ? { exclude: all.filter.exclude } : all.filter);
  return {
    ...all,
    query: { keys: intersection(cluster, within), from, to: last.revision },
    kind: "deletion",
    root,
    laterGaps: missing.gaps,
    hasStart: true,
    includes: (change) => within.has(change.key) && members.has(nameOf(change)),
  };
}

/** The objects of a namespace that were deleted in some revisions before it. */
export interface EarlierDeletions extends Span {
  /** The start of the cluster's keys, unless it is a usual one. */
  readonly prefix: ByteString | undefined;
  readonly namespace: string;
  readonly count: number;
}

/**
 * Looks for objects that were deleted shortly before their namespace. `kubectl delete -f` and `helm uninstall` can do that, and the
 * cascade of the namespace then has almost nothing left to undo. An object that is chosen too, or is back already, does not count.
 */
export async function findEarlierDeletions(
  store: HistoryStore,
  { key, revision, stamp }: Root,
  isChosen: (change: Change) => boolean,
): Promise<EarlierDeletions | undefined> {
  const { prefix, resource, name } = locate(key) as Location;
  if (resource !== "namespaces" || stamp.time === undefined) return undefined;
  // Any writer can choose these words, and the user reads them in a command. A real cluster has no other characters.
  if (![prefix, name].every((word) => /^[\w/][\w./:-]*$/.test(word))) return undefined;
  const sinceMs = Date.parse(stamp.time) - EARLIER_MINUTES * 60_000;
  const from = ((await store.revisionAt(sinceMs - 1)) ?? 0) + 1;
  const query = { keys: keysInNamespace(prefix, name), from, to: revision - 1, sinceMs };
  const existing = new Set<string>();
  const deletions: ObjectChange[] = [];
  const onMissing = ignoringGaps("a deletion in a gap cannot be undone, so the user could not act on it");
  for await (const change of objectChanges(store, query, onMissing)) {
    const { location, before, after } = change;
    const isRoutine =
      isTransient(location.resource) || isReplaceable(location, before) || isJobExpiry(change);
    if (isLive(after) || isRoutine || isChosen(change)) existing.add(change.key);
    if (!existing.has(change.key) && beginsDeletion(change)) deletions.push(change);
  }
  const left = await withoutRestored(store, deletions);
  const first = left.at(-1)?.revision;
  if (first === undefined) return undefined;
  const ownPrefix = USUAL_PREFIXES.includes(prefix) ? undefined : prefix;
  return { prefix: ownPrefix, namespace: name, count: left.length, from: first, to: query.to };
}

async function withoutRestored(
  store: HistoryStore,
  deletions: readonly ObjectChange[],
): Promise<ObjectChange[]> {
  const decoder = await loadDecoder();
  const versions = await readVersions(store, deletions);
  return deletions.filter(({ before }, index) => {
    const current = stateOf(decoder, versions[index]);
    // An unreadable object can have come back with an earlier version, which nothing distinguishes from a new object.
    const isBack = before && current && isLive(current) && (!uidOf(current) || isSameObject(before, current));
    return !isBack;
  });
}

function keysInNamespace(prefix: ByteString, namespace: string): KeySet {
  const keys = keysOfCluster(prefix, namespace);
  return { ...keys, has: (key) => keys.has(key) && namespaceOf(locate(key)) === namespace };
}

function namespaceOf(location: Location | undefined): string | undefined {
  return location?.resource === "namespaces" ? location.name : location?.namespace;
}
