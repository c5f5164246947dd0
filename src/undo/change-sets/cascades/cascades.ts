/**
 * Finds out what each deletion took along. A **cascade** is the deletion of one object, its root, with the deletions that Kubernetes
 * made because of it. Lists and plans use the same class, so they agree.
 */

import {
  type Change,
  type HistoryStore,
  type KeySet,
  keySetOf,
  limitedTo,
  type MissingHandlers,
  readChanges,
} from "../../../history/index.ts";
import {
  builtInOwnerKeysOf,
  containerKeysOf,
  isCustomResource,
  isTransient,
  keyOf,
  type Location,
  loadDecoder,
  locate,
  prefixesOfCluster,
  releaseRecordOf,
  routineNameOf,
} from "../../../kubernetes/index.ts";
import type { Span } from "../../../lib/api/change-query.ts";
import type { ByteString } from "../../../lib/text/byte-string.ts";
import {
  accountOf,
  decodeChange,
  isLive,
  type ObjectChange,
  ObjectFilter,
  objectDetail,
  ownersOf,
  type State,
  textAt,
  uidOf,
} from "./object-state.ts";

/** The time after which a cascade without terminating objects is assumed to have ended. */
export const QUIET_MS = 120_000;
/** An unreadable object hides its owner. It joins a cascade that deleted a likely owner in its namespace at most this long before. */
const HIDDEN_OWNER_MS = 10_000;
/** Number of an object's owners that are compared. A writer can list tens of thousands. */
const OWNERS_MAX = 100;
/** Number of characters of a UID or a namespace that are compared. Valid ones are shorter. */
const NAME_LENGTH_MAX = 64;
/** The same for the group, the kind and the name of an owner. */
const OWNER_NAME_LENGTH_MAX = 253;

type OwnerName = Readonly<Record<"group" | "kind" | "name", string>>;

/** What a change means for cascades. It has no values, so that a list can hold many. */
export interface CascadeEvent extends Pick<Change, "key" | "revision" | "stamp"> {
  readonly wasLive: boolean;
  /** The result of an update is `unknown` if the new value is unreadable. */
  readonly result: "live" | "marked" | "removed" | "unknown";
  /** From `scopedUid`. */
  readonly uid: string | undefined;
  readonly ownerUids: readonly string[];
  /** The scoped UIDs and the keys of the other objects whose deletion takes this one along. */
  readonly causes: readonly string[];
  /** The kinds and the names of the owners. They identify an owner whose UID has been erased. */
  readonly owners: readonly OwnerName[];
  /** True if the earlier value is encrypted or erased, or cannot be decoded. */
  readonly isUnreadable: boolean;
  readonly isErased: boolean;
}

export interface Cascade {
  readonly first: CascadeEvent;
  last: CascadeEvent;
  /** The keys of the deleted objects, without those that undo never writes. The root is the first. */
  readonly keys: Set<ByteString>;
}

/** A writer can give its object any UID. Like the garbage collector, cascades compare UIDs only within a cluster and a namespace. */
function scopedUid(prefix: string, namespace: string | undefined, uid: string): string {
  return JSON.stringify([prefix, namespace?.slice(0, NAME_LENGTH_MAX), uid.slice(0, NAME_LENGTH_MAX)]);
}

/** Returns the `causes` of the deletion of an object. */
function causesOf(location: Location, state: State | undefined): string[] {
  const { prefix } = location;
  const claim = (field: string) => textAt(state, `spec.claimRef.${field}`);
  const account = accountOf(location, state);
  return [
    ...(account ? [scopedUid(prefix, location.namespace, account.uid)] : []),
    ...(location.resource === "persistentvolumes"
      ? [scopedUid(prefix, claim("namespace"), claim("uid"))]
      : []),
    ...(location.resource === "endpoints" ? [keyOf({ ...location, resource: "services" })] : []),
    ...containerKeysOf(location),
  ];
}

export function cascadeEventOf({
  key,
  revision,
  stamp,
  location,
  before,
  after,
}: ObjectChange): CascadeEvent {
  const isUnreadable = before !== undefined && before.object === undefined;
  const uid = uidOf(after ?? before);
  const written = isLive(after) ? "live" : "marked";
  const result = after === undefined ? "removed" : before && after.object === undefined ? "unknown" : written;
  return {
    key,
    revision,
    stamp,
    wasLive: isLive(before),
    result,
    uid: uid && scopedUid(location.prefix, location.namespace, uid),
    ownerUids: ownersOf(before)
      .slice(0, OWNERS_MAX)
      // Without a copy, V8 would keep the whole value from which the UID was sliced.
      .map((owner) => structuredClone(owner.uid.slice(0, NAME_LENGTH_MAX))),
    causes: causesOf(location, before),
    owners: ownersOf(before).slice(0, OWNERS_MAX).map(ownerNameOf),
    isUnreadable,
    isErased: before?.isErased === true,
  };
}

function ownerNameOf({
  apiVersion = "",
  kind = "",
  name = "",
}: ReturnType<typeof ownersOf>[number]): OwnerName {
  const group = apiVersion.slice(0, Math.max(apiVersion.indexOf("/"), 0));
  const copy = (text: string): string => structuredClone(text.slice(0, OWNER_NAME_LENGTH_MAX));
  return { group: copy(group), kind: copy(kind), name: copy(name) };
}

/** Returns the time between two changes in milliseconds, or NaN if it is not recorded. */
export function msBetween(earlier: Pick<Change, "stamp">, later: Pick<Change, "stamp">): number {
  return Date.parse(later.stamp.time ?? "") - Date.parse(earlier.stamp.time ?? "");
}

export class Cascades {
  /** The cascade of each object that is marked and not yet removed. */
  readonly terminating = new Map<ByteString, Cascade>();
  /** The cascade of each deleted object, by its UID, by its key, and by its Helm release. */
  readonly #deleted = new Map<string, Cascade>();
  /** The keys of the deleted objects whose values are erased. */
  readonly #erased = new Set<ByteString>();
  /** For each namespace, the last deletion that an unreadable object can follow. */
  readonly #likelyOwners = new Map<string, { readonly event: CascadeEvent; readonly cascade: Cascade }>();

  /**
   * Adds the next newer event, and returns its cascade if it has one.
   * @param mayBeRoot - Whether the event starts a cascade if it begins a deletion that no other has caused.
   */
  add(event: CascadeEvent, mayBeRoot: boolean): Cascade | undefined {
    const { key, uid, result } = event;
    const { prefix, namespace, resource = "" } = locate(key) ?? {};
    const place = `${prefix}${namespace}`;
    const cascade = this.#cascadeOf(event, place, mayBeRoot);
    const names = [key, uid || key, releaseRecordOf(key)?.release ?? key];
    this.terminating.delete(key);
    if (cascade !== undefined && event.isErased) this.#erased.add(key);
    else if (cascade === undefined) this.#erased.delete(key);
    if (cascade === undefined) {
      for (const name of names) this.#deleted.delete(name);
      return undefined;
    }
    for (const name of names) this.#deleted.set(name, cascade);
    // An erased update cannot take a mark back.
    if (result === "marked" || (result === "unknown" && event.isErased)) this.terminating.set(key, cascade);
    // Secrets are usually owned by an operator's resource, or by the StatefulSet that it owns. A token belongs to its account.
    const continuesOwner = (event.isUnreadable || resource === "statefulsets") && cascade.first !== event;
    if (isCustomResource(resource) || resource === "serviceaccounts" || continuesOwner)
      this.#likelyOwners.set(place, { event, cascade });
    if (!isTransient(resource)) cascade.keys.add(key);
    cascade.last = event;
    return cascade;
  }

  #cascadeOf(event: CascadeEvent, place: string, mayBeRoot: boolean): Cascade | undefined {
    if (event.result === "live") return undefined;
    if (!event.wasLive) return this.terminating.get(event.key);
    // An erased version does not show its mark.
    if (event.isErased && this.terminating.has(event.key)) return this.terminating.get(event.key);
    const { prefix = "", namespace } = locate(event.key) ?? {};
    const owners = event.ownerUids.flatMap((uid) => [
      scopedUid(prefix, namespace, uid),
      scopedUid(prefix, undefined, uid),
    ]);
    const caused = [...owners, ...event.causes, ...this.#erasedOwnerKeysOf(event)]
      .map((cause) => this.#deleted.get(cause))
      .find(Boolean);
    if (caused !== undefined || event.result === "unknown") return caused;
    // The records of a release are one object, which has no owner.
    const { release } = releaseRecordOf(event.key) ?? {};
    const uninstall = release && this.#deleted.get(release);
    if (uninstall && !(msBetween(uninstall.last, event) > QUIET_MS)) return uninstall;
    const owner = event.isUnreadable && release === undefined ? this.#likelyOwners.get(place) : undefined;
    if (owner && !(msBetween(owner.event, event) > HIDDEN_OWNER_MS)) return owner.cascade;
    return mayBeRoot ? { first: event, last: event, keys: new Set() } : undefined;
  }

  #erasedOwnerKeysOf({ key, owners }: CascadeEvent): ByteString[] {
    if (this.#erased.size === 0) return [];
    const location = locate(key) as Location;
    return owners
      .flatMap((owner) => builtInOwnerKeysOf(location, owner))
      .filter((each) => this.#erased.has(each));
  }
}

/** Returns the keys of a cluster. It does not matter if the change log excludes transient objects, nodes or other namespaces. */
export function keysOfCluster(prefix: ByteString, namespace?: string): KeySet {
  const keys = keySetOf({ prefixes: prefixesOfCluster(prefix) });
  const leavesOut = (start: ByteString) => {
    // The letter completes the prefix to a key. It changes only the name, unless the prefix is too short to have a resource.
    const location = locate(`${start}x`);
    if (location === undefined) return !keys.has(start) && !prefix.startsWith(start);
    const isElsewhere = namespace !== undefined && (location.namespace ?? namespace) !== namespace;
    return isElsewhere || isTransient(location.resource) || location.resource === "nodes";
  };
  return { ranges: keys.ranges, has: (key) => keys.has(key) && routineNameOf(key) === undefined, leavesOut };
}

/** Returns the keys of the clusters of some objects that the user may read, without transient objects. */
export async function readableKeysAround(
  store: HistoryStore,
  objects: readonly { readonly location: Location }[],
): Promise<KeySet> {
  const prefixes = [...new Set(objects.flatMap(({ location }) => prefixesOfCluster(location.prefix)))];
  const keys = limitedTo(keySetOf({ prefixes }), await store.readableRanges());
  return { ...keys, has: (key) => !isTransient(locate(key)?.resource) };
}

/**
 * Yields the changes of the cascades of some roots, oldest first.
 * @param roots - The search does not end before `to`. The change `known` has begun a deletion, even if its values no longer show that.
 */
export async function* followCascades(
  store: HistoryStore,
  query: Span & { readonly keys: KeySet },
  roots: {
    readonly to: number;
    readonly known?: Pick<Change, "key" | "revision">;
    has(change: Change): boolean;
  },
  missing: MissingHandlers,
): AsyncGenerator<Change, void> {
  const decoder = await loadDecoder();
  const cascades = new Cascades();
  const objects = new ObjectFilter(roots.known?.key);
  let last: Change | undefined;
  const detail = { ...objectDetail, isOldestFirst: true };
  for await (const { changes } of readChanges(store, { ...query, ...detail }, missing)) {
    for (const change of changes.filter((each) => objects.passes(each))) {
      const isQuiet =
        last === undefined || (cascades.terminating.size === 0 && msBetween(last, change) > QUIET_MS);
      if (isQuiet && change.revision > roots.to) return;
      const event = cascadeEventOf(decodeChange(decoder, change));
      const isKnownMark =
        event.result === "unknown" &&
        change.key === roots.known?.key &&
        change.revision === roots.known.revision;
      if (cascades.add(isKnownMark ? { ...event, result: "marked" } : event, roots.has(change)) === undefined)
        continue;
      last = change;
      yield change;
    }
  }
}
