/** Compares the input of an import with the store, and plans the changes that make them equal. */

import {
  ClientStore,
  failureOf,
  type KeyValue,
  type MetaStoreClient,
  type MetaStoreError,
  prefix,
} from "../../client/index.ts";
import type { ClusterPoint } from "../../history/index.ts";
import { fromBytes, toBytes } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { hexId } from "../../lib/text/format.ts";
import { findDiscontinuity } from "../../lib/timeline.ts";
import { findDeletions, inBatches, Plan } from "../../plan/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { parseLeaseId } from "../framework/input/lease-id.ts";
import {
  addCandidate,
  type Candidate,
  contentOf,
  inputError,
  readBase,
  readKeyValues,
} from "../plans/index.ts";
import {
  isBackup,
  isSameCluster,
  namespacedPoint,
  namespacedTimelineId,
  type Source,
} from "./formats/source.ts";
import type { InputKey, SortedInput } from "./sorted-input.ts";

/**
 * The values of `import --leases`, which decides what happens to a key that has a lease in the input or in the
 * store: skip the key, ignore the input's lease, or keep that lease.
 */
export const leaseModes = ["skip", "ignore", "keep"] as const;

export interface ImportOptions {
  /** The namespace of the client, or "". */
  readonly namespace: string;
  /** If true, the keys under `--prefix` that the input lacks are deleted. */
  readonly prunes: boolean;
  /** If true, only the keys that do not exist are written. */
  readonly ignoresExisting?: boolean;
  /** If true, an input that is marked as incomplete is accepted, unless `prunes` is set. */
  readonly acceptsPartial?: boolean;
  /** If true, an input that is empty on purpose, such as `{}`, is accepted. */
  readonly acceptsEmpty?: boolean;
  /** If true, changes that were made after the export are overwritten like any other difference. */
  readonly overridesExport?: boolean;
  readonly leases: (typeof leaseModes)[number];
  /** Called with the number of keys that were compared since the last call. */
  readonly onProgress: (count: number) => void;
}

/** The state that the user saw of a key that must be treated as changed since. */
const superseded = { modRevision: 0, isSuperseded: true };

export interface PlannedImport {
  readonly plan: Plan;
  /** True if the plan keeps the changes that were made after an export. */
  readonly isExport: boolean;
  /** True if the cluster's revisions cannot be compared with those of that export. */
  readonly isDiscontinued: boolean;
  /** Number of keys that have a lease in the input and get none. */
  readonly leasesDropped: number;
  /** Number of keys that have no lease in the input, but are skipped because they have one in the store. */
  readonly blocked: number;
}

/**
 * Plans an import.
 * @throws UsageError if the input has conflicting duplicates, names a missing lease that is to be kept, or is
 *   incomplete.
 * @throws CommandError (exit code 3) if the input is empty.
 */
export async function planImport(
  client: MetaStoreClient,
  input: SortedInput,
  options: ImportOptions,
): Promise<PlannedImport> {
  assertUsable(input, options);
  const [first] = input;
  const plan = new Plan(
    input.spillFile,
    await readBase(client, first ? toBytes(first.key) : prefix(input.prefix)),
  );
  const relationTo = options.overridesExport
    ? () => undefined
    : await relationFinder(client, input, plan.base, options.namespace);
  const findNew = newKeyFinder(client, input, plan.base, relationTo);
  // A backup is imported to bring deleted keys back, so only its existing keys can be conflicts.
  const isExported = (entry: InputKey, current: KeyValue | undefined): boolean =>
    relationTo(entry) !== undefined && !(current === undefined && isBackup(entry.clusterId));
  const knownLeases = new Set(["0"]);
  let leasesDropped = 0;
  let blocked = 0;
  const add = async (batch: readonly InputKey[]): Promise<void> => {
    if (options.leases === "keep") await assertLeasesExist(client, batch, knownLeases);
    const states = await readKeyValues(client, batch);
    const absent = batch.filter(
      (entry, index) => states[index] === undefined && isExported(entry, undefined),
    );
    const added = await findNew(absent);
    for (const [index, entry] of batch.entries()) {
      const { key, origin } = entry;
      const current = states[index];
      if (options.ignoresExisting && current !== undefined) {
        addCandidate(plan, { key, wanted: contentOf(current), current });
        continue;
      }
      const wanted = {
        value: fromBytes(input.spillFile.read(entry.value)),
        hasLease: (entry.lease ?? "0") !== "0",
      };
      const lease = { skip: undefined, ignore: "current", keep: entry.lease ?? "current" }[options.leases];
      const seen =
        isExported(entry, current) && !added.has(entry)
          ? exportedState(entry, current, relationTo)
          : undefined;
      const action = addCandidate(plan, { key, wanted, current, seen, lease, origin });
      if (action === "create" && wanted.hasLease && lease === "current") leasesDropped++;
      if (action === "leased" && !wanted.hasLease) blocked++;
    }
    options.onProgress(batch.length);
  };
  await inBatches(failureOf, input, ({ key, value }) => key.length + value[1], add);
  const exports = input.exports.filter((source) => relationTo(source) !== undefined);
  const discontinued = exports.find((source) => relationTo(source) === "discontinued");
  const strictest =
    discontinued ?? exports.sort((left, right) => left.exportRevision! - right.exportRevision!)[0];
  if (options.prunes)
    await planDeletions(
      client,
      plan,
      input,
      (current) => strictest && exportedState(strictest, current, relationTo),
    );
  return {
    plan,
    isExport: strictest !== undefined,
    isDiscontinued: discontinued !== undefined,
    leasesDropped,
    blocked,
  };
}

/**
 * Returns whether the cluster continues an export, so that revisions show which keys have changed since. The result is
 * undefined if the input is no export, or is from an unrelated cluster.
 */
type RelationTo = (source: Source) => "continued" | "discontinued" | undefined;

async function relationFinder(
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

function assertUsable(input: SortedInput, { prunes, acceptsPartial, acceptsEmpty }: ImportOptions): void {
  if (input.isPartial && (prunes || !acceptsPartial)) {
    throw new UsageError(
      "the input is incomplete: it looks like a truncated export, or a listing of only a part of its range of keys",
      "check that the command that produced the input succeeded; if you filtered or limited it on purpose, use --partial without --prune; nothing was written",
    );
  }
  if (input.count > 0 || (acceptsEmpty && input.hasContainer)) return;
  throw new CommandError(
    "NOT_FOUND",
    exitCode.notFound,
    `the input has no keys${prunes ? ", so --prune would delete every key under the prefix" : ""}`,
    input.hasContainer
      ? "check the command that produced the input; if the input is empty on purpose, add --force"
      : `check that the command that produced the input succeeded; to delete all keys under a prefix, use "${commandText("del", ["--prefix", "PREFIX"])}"`,
  );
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
  return async (absent: readonly InputKey[]): Promise<Set<InputKey>> => {
    const added = new Set<InputKey>();
    const unrecorded = absent.filter(
      (entry) => entry.modRevision === undefined && relationTo(entry) === "continued",
    );
    for (const revision of new Set(unrecorded.map(({ exportRevision }) => exportRevision!))) {
      const entries = unrecorded.filter(({ exportRevision }) => exportRevision === revision);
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
  entries: readonly InputKey[],
  revision: number,
): Promise<InputKey[]> {
  try {
    const states = await readKeyValues(client, entries, { revision });
    return entries.filter((_, index) => states[index] === undefined);
  } catch (error) {
    const { etcdCode } = error as MetaStoreError;
    if (etcdCode === "compacted" || etcdCode === "futureRevision") return [];
    throw error;
  }
}

async function planDeletions(
  client: MetaStoreClient,
  plan: Plan,
  input: SortedInput,
  seenOf: (current: KeyValue) => Candidate["seen"],
): Promise<void> {
  const wanted = input[Symbol.iterator]();
  let next = wanted.next();
  for await (const current of client.list(prefix(input.prefix))) {
    const { key } = current.message;
    while (!next.done && next.value.key < key) next = wanted.next();
    if (!next.done && next.value.key === key) continue;
    addCandidate(plan, { key, wanted: undefined, current, seen: seenOf(current) });
  }
}

async function assertLeasesExist(
  client: MetaStoreClient,
  batch: readonly InputKey[],
  known: Set<string>,
): Promise<void> {
  for (const { lease, origin } of batch) {
    if (lease === undefined || known.has(lease)) continue;
    if ((await client.leases.timeToLive(parseLeaseId(lease))) === undefined) {
      throw inputError(
        origin,
        `lease ${lease} does not exist in this cluster`,
        "use --leases skip or --leases ignore",
      );
    }
    known.add(lease);
  }
}
