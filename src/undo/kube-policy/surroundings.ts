/** Reads what the policy has to know about the objects outside a plan. */

import {
  coverOf,
  type HistoryStore,
  ignoringGaps,
  keySetOf,
  limitedTo,
  Missing,
  readChanges,
  type UndoStore,
} from "../../history/index.ts";
import {
  containerKeysOf,
  type Decoder,
  keyOf,
  keyOfNamespace,
  type Location,
  locate,
} from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { type ByteString, compare } from "../../lib/text/byte-string.ts";
import { isWrite, readVersions } from "../../plan/index.ts";
import {
  objectChanges,
  ownersOf,
  type State,
  stateOf,
  valuesAt,
} from "../change-sets/cascades/object-state.ts";
import { readNewRecords } from "./helm-releases.ts";
import type { HiddenOwners } from "./hidden-owners.ts";
import { accountLinkOf, boundKeyOf, replicaClaimsOf, scaledSetOf, volumeKeyOf } from "./links.ts";
import { type Candidate, type Decision, hasLostData, isRetained } from "./object-rules.ts";
import { type OwnerKeys, readOwnerKeys } from "./owner-keys.ts";
import { isBeingErased, type LostVolumes } from "./volume-remarks.ts";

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

export interface Surroundings {
  readonly hiddenOwners: HiddenOwners;
  readonly ownerKeysOf: OwnerKeys;
  /** The lowest number of the records that each Helm release has got since its chosen changes. */
  readonly newRecords: ReadonlyMap<ByteString, number>;
  /** The current states of the containers, owners, accounts, claims and volumes of the objects. */
  readonly states: ReadonlyMap<ByteString, State | undefined>;
  /** The keys of the claims that StatefulSets have not created yet. */
  readonly unusedClaims: ReadonlySet<ByteString>;
  readonly lostVolumes: LostVolumes;
  /** The key of the object that has an allocation, by the cluster's prefix followed by the allocation. */
  readonly holders: Map<string, ByteString>;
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
  const onMissing = ignoringGaps(
    "a claim that was removed in a gap cannot be restored, so holding back its StatefulSet would not save it",
  );
  for await (const { changes } of readChanges(store, query, onMissing)) {
    for (const { key } of changes) unused.delete(key);
    if (unused.size === 0) break;
  }
  return unused;
}

/**
 * @param since - The revisions from the first chosen change on. An object that has taken a released address was written in them.
 */
export async function readSurroundings(
  store: UndoStore,
  decoder: Decoder,
  decisions: readonly Decision[],
  hiddenOwners: HiddenOwners,
  since: Span,
): Promise<Surroundings> {
  const writes = decisions.filter(({ verdict }) => isWrite(verdict.action));
  const ownerKeysOf = await readOwnerKeys(store, decoder, writes);
  const states = new Map<ByteString, State | undefined>();
  const read = async (keys: readonly (ByteString | undefined)[]): Promise<void> => {
    const items = [...new Set(keys)].flatMap((key) => (key === undefined || states.has(key) ? [] : { key }));
    const versions = await readVersions(store, items);
    for (const [index, { key }] of items.entries()) states.set(key, stateOf(decoder, versions[index]));
  };
  // The result also describes the volumes of the objects that are not written.
  const open = decisions.filter(({ verdict }) => !["unchanged", "ignored"].includes(verdict.action));
  const claims = open.flatMap(replicaClaimsOf).map(({ key }) => key);
  await read([
    ...writes.flatMap((candidate) => [
      keyOfNamespace(candidate.location.prefix, "default"),
      ...containerKeysOf(candidate.location),
      ...ownersOf(candidate.wanted).flatMap((owner) => ownerKeysOf(candidate.location, owner)),
      ...(hiddenOwners.get(candidate.step.key) ?? []).map(({ key }) => key),
      accountLinkOf(candidate)?.key,
      scaledSetOf(candidate.location, candidate.current)?.key,
    ]),
    ...open.map(boundKeyOf),
    ...open.flatMap(({ step, rivals = [] }) => rivals.map((claim) => volumeKeyOf(step.key, claim))),
    ...claims,
  ]);
  await read(claims.map((key) => volumeKeyOf(key, states.get(key))));
  const newRecords = await readNewRecords(store, decisions, since);
  const unusedClaims = await readUnusedClaims(store, writes, states, since.to);
  const holders = await readHolders(store, decoder, writes, since);
  const lostVolumes = await readLostVolumes(store, decoder, writes, states, since);
  return { states, hiddenOwners, ownerKeysOf, newRecords, unusedClaims, lostVolumes, holders };
}

/** A claim without a volume may be the empty replacement of one whose deletion is not chosen. */
async function readLostVolumes(
  store: UndoStore,
  decoder: Decoder,
  writes: readonly Candidate[],
  states: Surroundings["states"],
  since: Span,
): Promise<LostVolumes> {
  const lost = writes.flatMap((claim) => {
    const key = claim.location.resource === "persistentvolumeclaims" ? boundKeyOf(claim) : undefined;
    const volume = key && states.get(key);
    return key && (!volume || isBeingErased(volume)) ? key : [];
  });
  const retained = new Map<ByteString, string[]>();
  const erased = new Set<ByteString>();
  if (lost.length === 0) return { retained, erased };
  const folders = new Set(lost.map((key) => folderOf(locate(key) as Location)));
  for await (const { location, state } of readFolders(store, decoder, folders)) {
    const claimKey = boundKeyOf({ location, wanted: state, current: state });
    if (claimKey && isRetained(state))
      retained.set(claimKey, [...(retained.get(claimKey) ?? []), location.name]);
  }
  const query = { keys: keySetOf({ prefixes: [...folders] }), ...since, only: "delete" } as const;
  const onMissing = ignoringGaps("a volume whose removal is unknown is not reported as erased");
  for await (const { key, before } of objectChanges(store, query, onMissing))
    if (hasLostData({ current: undefined, wanted: undefined, lastStored: before })) erased.add(key);
  return { retained, erased };
}

/** Reads who has the allocations of the resources to write. Only the objects that have changed since can have taken one. */
async function readHolders(
  store: UndoStore,
  decoder: Decoder,
  writes: readonly Candidate[],
  since: Span,
): Promise<Surroundings["holders"]> {
  const holders = new Map<string, ByteString>();
  const prefixes = writes
    .filter(({ location, wanted }) => allocationsOf(location, wanted).length > 0)
    .map(({ location }) => folderOf(location));
  if (prefixes.length === 0) return holders;
  const seen = new Set<ByteString>();
  const missing = new Missing();
  const query = { keys: keySetOf({ prefixes }), ...since };
  for await (const { key, location, after } of objectChanges(store, query, missing)) {
    if (!seen.has(key))
      for (const each of allocationsOf(location, after)) holders.set(location.prefix + each, key);
    seen.add(key);
  }
  // Any object may have changed in a gap.
  return missing.error === undefined ? holders : readAllHolders(store, decoder, new Set(prefixes));
}

async function readAllHolders(
  store: UndoStore,
  decoder: Decoder,
  prefixes: ReadonlySet<ByteString>,
): Promise<Surroundings["holders"]> {
  const holders = new Map<string, ByteString>();
  for await (const { key, location, state } of readFolders(store, decoder, prefixes))
    for (const each of allocationsOf(location, state)) holders.set(location.prefix + each, key);
  return holders;
}

/** Yields the current objects of some resources. */
async function* readFolders(
  store: UndoStore,
  decoder: Decoder,
  folders: ReadonlySet<ByteString>,
): AsyncGenerator<{ key: ByteString; location: Location; state: State | undefined }, void> {
  for (const folder of folders) {
    const items = (await store.listKeys(folder)).map((key) => ({ key }));
    const versions = await readVersions(store, items);
    for (const [index, { key }] of items.entries()) {
      const location = locate(key);
      if (location !== undefined) yield { key, location, state: stateOf(decoder, versions[index]) };
    }
  }
}
