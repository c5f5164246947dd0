/** Reads what the policy has to know about the objects outside a plan. */

import {
  coverOf,
  type HistoryStore,
  keySetOf,
  limitedTo,
  Missing,
  readChanges,
} from "../../history/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { type ByteString, compare } from "../../lib/text/byte-string.ts";
import {
  isLive,
  type ObjectChange,
  objectChanges,
  ownersOf,
  type State,
  stateOf,
  textAt,
  valuesAt,
} from "../change-sets/state.ts";
import { containerKeysOf, keyOf, keyOfNamespace, type Location, ownerKeysOf } from "../kube-objects/key.ts";
import type { Decoder } from "../kube-objects/object.ts";
import { readVersions } from "../plan/reads.ts";
import { readHiddenOwners } from "./hidden-owners.ts";
import type { Candidate } from "./object-rules.ts";

/** The fields whose values only one object of a resource can have, with their names in messages. */
const allocatedFields = new Map<string, Record<string, string>>([
  [
    "services",
    {
      "spec.clusterIP": "address",
      "spec.clusterIPs": "address",
      "spec.ports.nodePort": "node port",
      "spec.healthCheckNodePort": "node port",
    },
  ],
  ["nodes", { "spec.podCIDRs": "pod range" }],
]);

/** Number of a StatefulSet's claims that are checked. */
const CHECKED_CLAIMS_MAX = 1_000;

export interface Surroundings {
  /** The removals of the possible owners of each encrypted object. */
  readonly hiddenOwners: ReadonlyMap<Candidate, readonly ObjectChange[]>;
  /** The current states of the containers, owners, claims and volumes of the objects to write. */
  readonly states: ReadonlyMap<ByteString, State | undefined>;
  /** The keys of the claims that StatefulSets have not created yet. */
  readonly unusedClaims: ReadonlySet<ByteString>;
  /** The key of the object that has an allocation, by the cluster's prefix followed by the allocation. */
  readonly holders: Map<string, ByteString>;
  /** The encryption key of the latest write in the folder of a resource, or "" if that write was not encrypted. */
  readonly encryptionKeys: ReadonlyMap<ByteString, string>;
}

/** Returns texts such as "node port 30080". */
export function allocationsOf({ resource }: Location, state: State | undefined): string[] {
  return Object.entries(allocatedFields.get(resource) ?? {}).flatMap(([path, name]) =>
    valuesAt(state, path)
      .filter((value) => value && value !== "None")
      .map((value) => `${name} ${value}`),
  );
}

export function folderOf({ prefix, resource }: Location): ByteString {
  return keyOf({ prefix, resource, name: "" });
}

/** Returns the key of a claim's volume, or of a volume's claim. */
export function boundKeyOf({ location: { prefix, resource }, wanted }: Candidate): ByteString | undefined {
  const [volume, namespace, name] = ["volumeName", "claimRef.namespace", "claimRef.name"].map((path) =>
    textAt(wanted, `spec.${path}`),
  );
  if (resource === "persistentvolumeclaims" && volume)
    return keyOf({ prefix, resource: "persistentvolumes", name: volume });
  if (resource !== "persistentvolumes" || !name) return undefined;
  return keyOf({ prefix, resource: "persistentvolumeclaims", namespace, name });
}

/**
 * Returns the claims of the replicas that a write of a StatefulSet would start. `isCertain` is true if that replica once ran. The status
 * does not count the replicas whose pods were deleted first, so the others may have had claims too.
 */
export function replicaClaimsOf({ location, wanted, current }: Candidate) {
  if (location.resource !== "statefulsets") return [];
  const numberAt = (path: string) => Number(textAt(wanted, path));
  const runningCount = isLive(current) ? Number(textAt(current, "spec.replicas")) : 0;
  const templates = valuesAt(wanted, "spec.volumeClaimTemplates.metadata.name");
  const length = Math.min(
    numberAt("spec.replicas") - runningCount,
    Math.floor(CHECKED_CLAIMS_MAX / templates.length),
  );
  const firstOrdinal = numberAt("spec.ordinals.start") + runningCount;
  return templates.flatMap((template) =>
    Array.from({ length }, (_, index) => ({
      key: keyOf({
        ...location,
        resource: "persistentvolumeclaims",
        name: `${template}-${location.name}-${firstOrdinal + index}`,
      }),
      isCertain: runningCount + index < (numberAt("status.replicas") || 1),
    })),
  );
}

/** Returns the absent claims that were not removed since their StatefulSets were created. A removal can precede the chosen changes. */
async function readUnusedClaims(
  store: HistoryStore,
  writes: readonly Candidate[],
  states: Surroundings["states"],
  to: number,
): Promise<Set<ByteString>> {
  const unused = new Set<ByteString>();
  let from = to;
  for (const candidate of writes)
    for (const { key, isCertain } of replicaClaimsOf(candidate)) {
      if (isCertain || states.get(key) !== undefined) continue;
      unused.add(key);
      from = Math.min(from, candidate.wanted?.createRevision || 1);
    }
  if (unused.size === 0) return unused;
  const cover = coverOf([...unused].sort(compare).map((key) => ({ key })));
  const keys = limitedTo(cover, await store.readableRanges());
  const query = { keys, from, to, only: "delete", keysOnly: true } as const;
  for await (const { changes } of readChanges(store, query, new Missing())) {
    for (const { key } of changes) unused.delete(key);
    if (unused.size === 0) break;
  }
  return unused;
}

/**
 * @param since - The revisions from the first chosen change on. An object that has taken a released address was written in them,
 *   and so was every object whose encryption key was rotated.
 */
export async function readSurroundings(
  store: HistoryStore,
  decoder: Decoder,
  writes: readonly Candidate[],
  since: Span,
): Promise<Surroundings> {
  const hiddenOwners = await readHiddenOwners(store, writes, since);
  const related = writes.flatMap((candidate) => [
    keyOfNamespace(candidate.location.prefix, "default"),
    ...containerKeysOf(candidate.location),
    ...ownersOf(candidate.wanted ?? candidate.last).flatMap((owner) =>
      ownerKeysOf(candidate.location, owner),
    ),
    ...(hiddenOwners.get(candidate) ?? []).map(({ key }) => key),
    ...[boundKeyOf(candidate) ?? []].flat(),
    ...replicaClaimsOf(candidate).map(({ key }) => key),
  ]);
  const items = [...new Set(related)].map((key) => ({ key }));
  const versions = await readVersions(store, items);
  const states = new Map(items.map(({ key }, index) => [key, stateOf(decoder, versions[index])]));
  const unusedClaims = await readUnusedClaims(store, writes, states, since.to);

  const holders = new Map<string, ByteString>();
  const encryptionKeys = new Map<ByteString, string>();
  const prefixes = writes
    .filter(
      ({ location, wanted }) =>
        wanted?.encryptionKey !== undefined || allocationsOf(location, wanted).length > 0,
    )
    .map(({ location }) => folderOf(location));
  const surroundings = { states, hiddenOwners, unusedClaims, holders, encryptionKeys };
  if (prefixes.length === 0) return surroundings;
  const seen = new Set<ByteString>();
  // The plan reports the later revisions that cannot be read.
  for await (const { key, location, after } of objectChanges(
    store,
    { keys: keySetOf({ prefixes }), ...since },
    new Missing(),
  )) {
    if (after !== undefined && !encryptionKeys.has(folderOf(location)))
      encryptionKeys.set(folderOf(location), after.encryptionKey ?? "");
    if (!seen.has(key))
      for (const each of allocationsOf(location, after)) holders.set(location.prefix + each, key);
    seen.add(key);
  }
  return surroundings;
}
