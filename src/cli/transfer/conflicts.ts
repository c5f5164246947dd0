/** Decides which keys of an import have a change that the author of the input has not seen. */

import { ClientStore, type KeyValue, type MetaStoreClient, type MetaStoreError } from "../../client/index.ts";
import type { ClusterPoint } from "../../history/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { hexId } from "../../lib/text/format.ts";
import { findDiscontinuity } from "../../lib/timeline.ts";
import { findDeletions } from "../../plan/index.ts";
import { type Candidate, readKeyValues } from "../plans/index.ts";
import {
  isBackup,
  isSameCluster,
  namespacedPoint,
  namespacedTimelineId,
  type Source,
} from "./formats/source.ts";
import type { LastWrite, LastWrites } from "./last-writes.ts";
import type { SortedInput } from "./sorted-input.ts";

/** The state that the user saw of a key that must be treated as changed since. */
const superseded = { modRevision: 0, isSuperseded: true };

/** A key of the input, or one that `--prune` would delete. */
export interface ComparedKey {
  readonly key: ByteString;
  /** The export that the wanted state is based on. It has no fields if there is none. */
  readonly source: Source;
  readonly current: KeyValue | undefined;
}

/** What stands in the way of writing a key. It has no fields if nothing does. */
interface Verdict extends Pick<Candidate, "seen" | "laterAuthors"> {
  readonly needsTakeover?: boolean;
}

/** Returns the verdict on each key of a batch. The absent keys must be passed in ascending order. */
export type Judge = (batch: readonly ComparedKey[]) => Promise<Verdict[]>;

/** Protects the changes that were made after an export. */
export function exportJudge(
  client: MetaStoreClient,
  input: SortedInput,
  base: ClusterPoint,
  relationTo: RelationTo,
): Judge {
  const findNew = newKeyFinder(client, input, base, relationTo);
  const isExported = (each: ComparedKey) => relationTo(each.source) !== undefined && !isRecovered(each);
  return async (batch) => {
    const added = await findNew(batch.filter((each) => each.current === undefined && isExported(each)));
    return batch.map((each) =>
      isExported(each) && !added.has(each)
        ? { seen: exportedState(each.source, each.current, relationTo) }
        : {},
    );
  };
}

/** Protects every write other than those of `import --dir`, unless its key was exported into the directory after it. */
export function directoryJudge(
  lastWrites: LastWrites,
  input: SortedInput,
  relationTo: RelationTo,
  {
    overridesConflicts = false,
    takesOver = false,
  }: { readonly overridesConflicts?: boolean; readonly takesOver?: boolean },
): Judge {
  const isInExport = input.exportTest();
  const verdictOn = ({ source }: ComparedKey, last: LastWrite | undefined): Verdict => {
    if (last === undefined || last.isDirectoryImport) return {};
    const wasExported = relationTo(source) === "continued" && last.revision <= source.exportRevision!;
    if (overridesConflicts || wasExported) return { needsTakeover: takesOver };
    const laterAuthors = last.author === undefined ? undefined : [last.author];
    return { needsTakeover: takesOver, seen: superseded, laterAuthors };
  };
  return async (batch) => {
    const existing = overridesConflicts && !takesOver ? [] : batch.flatMap(({ current }) => current ?? []);
    const puts = await lastWrites.putsOf(existing);
    const verdicts: Verdict[] = [];
    for (const compared of batch) {
      const each = isInExport(compared.key) ? compared : { ...compared, source: {} };
      if (each.current !== undefined) verdicts.push(verdictOn(each, puts.get(each.current)));
      else if (overridesConflicts || isRecovered(each)) verdicts.push({});
      else verdicts.push(verdictOn(each, await lastWrites.deletionOf(each.key)));
    }
    return verdicts;
  };
}

/** A backup is imported to bring deleted keys back, so only its existing keys can be conflicts. */
function isRecovered({ source, current }: ComparedKey): boolean {
  return current === undefined && isBackup(source.clusterId);
}

/**
 * Returns whether the cluster continues an export, so that revisions show which keys have changed since. The result is
 * undefined if the input is no export, or is from an unrelated cluster.
 */
type RelationTo = (source: Source) => "continued" | "discontinued" | undefined;

export async function relationFinder(
  client: MetaStoreClient,
  input: SortedInput,
  base: ClusterPoint,
  namespace: string,
): Promise<RelationTo> {
  const own = namespacedPoint({ ...base, clusterId: BigInt(`0x${base.clusterId}`) }, namespace);
  const ownId = hexId(own.clusterId);
  const needsAncestry = input.exports.some(({ timelineId }) => timelineId && timelineId !== own.timelineId);
  const ancestry = (needsAncestry ? await client.maintenance.timelines() : [])
    .filter(({ parentId }) => parentId !== "")
    .map((record) => ({ ...record, parentId: namespacedTimelineId(record.parentId, namespace) }));
  return ({ clusterId, timelineId, exportRevision }) => {
    // The revisions of a backup may be those of an unrelated cluster, so they cannot show that a key is unchanged.
    if (isBackup(clusterId)) return "discontinued";
    // A restore can change the cluster ID.
    if (!isSameCluster(clusterId, ownId) && !ancestry.some(({ parentId }) => parentId === timelineId))
      return undefined;
    const exported = { clusterId: own.clusterId, timelineId, revision: exportRevision! };
    return findDiscontinuity(exported, own, ancestry) === undefined ? "continued" : "discontinued";
  };
}

/** Returns the state that the user saw of a key in an export of this cluster. */
function exportedState(
  source: Source,
  current: KeyValue | undefined,
  relationTo: RelationTo,
): Candidate["seen"] {
  if (current === undefined || relationTo(source) !== "continued") return superseded;
  const { modRevision = current.revision, exportRevision } = source;
  return modRevision <= exportRevision! ? { modRevision } : superseded;
}

/**
 * Returns a function that selects, among absent keys of an export, those that no client has deleted since. Such a
 * key was added to the export by the user. It may also be from another timeline, as after the cluster was created
 * again. The function must be called with ascending keys.
 */
function newKeyFinder(
  client: MetaStoreClient,
  input: SortedInput,
  base: ClusterPoint,
  relationTo: RelationTo,
) {
  let deletions: ReturnType<typeof findDeletions> | undefined;
  return async (absent: readonly ComparedKey[]): Promise<Set<ComparedKey>> => {
    const added = new Set<ComparedKey>();
    const unrecorded = absent.filter(
      ({ source }) => source.modRevision === undefined && relationTo(source) === "continued",
    );
    for (const revision of new Set(unrecorded.map(({ source }) => source.exportRevision!))) {
      const entries = unrecorded.filter(({ source }) => source.exportRevision === revision);
      for (const entry of await absentAt(client, entries, revision)) added.add(entry);
    }
    const others = absent.filter((entry) => !added.has(entry));
    for (const entry of await absentAt(client, others, base.revision)) {
      deletions ??= findDeletions(new ClientStore(client, client.leases), input.spillFile, input, {
        from: 2,
        to: base.revision,
      });
      if ((await deletions)?.(entry.key) === false) added.add(entry);
    }
    return added;
  };
}

/** Returns the keys that did not exist at a revision, or none if that revision cannot be read. */
async function absentAt(
  client: MetaStoreClient,
  entries: readonly ComparedKey[],
  revision: number,
): Promise<ComparedKey[]> {
  try {
    const states = await readKeyValues(client, entries, { revision });
    return entries.filter((_, index) => states[index] === undefined);
  } catch (error) {
    const { etcdCode } = error as MetaStoreError;
    if (etcdCode === "compacted" || etcdCode === "futureRevision") return [];
    throw error;
  }
}
