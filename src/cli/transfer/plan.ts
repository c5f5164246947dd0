/** Compares the input of an import with the store, and plans the changes that make them equal. */

import { failureOf, type KeyValue, type MetaStoreClient, prefix } from "../../client/index.ts";
import { fromBytes, toBytes } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { inBatches, Plan, type Step } from "../../plan/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { parseLeaseId } from "../framework/input/lease-id.ts";
import { addCandidate, contentOf, inputError, readBase, readKeyValues } from "../plans/index.ts";
import { type ComparedKey, directoryJudge, exportJudge, type Judge, relationFinder } from "./conflicts.ts";
import type { Source } from "./formats/source.ts";
import { LastWrites } from "./last-writes.ts";
import { lineEndingRemark } from "./line-ending.ts";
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
  /** If true, no key is a conflict. */
  readonly overridesConflicts?: boolean;
  /** If true, the input is a directory, and a key is a conflict if something other than such an import has last written it. */
  readonly isDirectory?: boolean;
  /** If true, the plan of a directory has its takeovers. */
  readonly takesOver?: boolean;
  readonly leases: (typeof leaseModes)[number];
  /** Called with the number of keys that were compared since the last call. */
  readonly onProgress: (count: number) => void;
}

export interface PlannedImport {
  readonly plan: Plan;
  /** Writes the same value again to each key that matches its file, but whose last write was no `import --dir`. */
  readonly takeovers: Plan;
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
 * @throws CommandError (exit code 3) if the input is empty, or if its patterns select no key.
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
  const takeovers = new Plan(input.spillFile, plan.base);
  const relationTo = options.overridesConflicts
    ? () => undefined
    : await relationFinder(client, input, plan.base, options.namespace);
  const judge = options.isDirectory
    ? directoryJudge(new LastWrites(client, input, plan.base), input, relationTo, options)
    : exportJudge(client, input, plan.base, relationTo);
  const knownLeases = new Set(["0"]);
  let leasesDropped = 0;
  let blocked = 0;
  const add = async (batch: readonly InputKey[]): Promise<void> => {
    if (options.leases === "keep") await assertLeasesExist(client, batch, knownLeases);
    const states = await readKeyValues(client, batch);
    const verdicts = await judge(
      batch.map((source, index) => ({ key: source.key, source, current: states[index] })),
    );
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
      const { seen, laterAuthors, needsTakeover } = verdicts[index]!;
      const remark = options.isDirectory ? lineEndingRemark(current?.message.value, wanted.value) : undefined;
      const action = addCandidate(plan, { key, wanted, current, seen, lease, origin, laterAuthors, remark });
      if (action === "unchanged" && needsTakeover) takeovers.addStep(takeoverOf(current!, origin));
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
  if (options.prunes) await planDeletions(client, plan, input, judge, strictest ?? {});
  if (input.count > 0 && input.selectedCount + plan.length === 0) throw nothingSelected();
  return {
    plan,
    takeovers,
    isExport: strictest !== undefined,
    isDiscontinued: discontinued !== undefined,
    leasesDropped,
    blocked,
  };
}

function takeoverOf({ message: { key, value }, revision }: KeyValue, origin: InputKey["origin"]): Step {
  return {
    action: "overwrite",
    key,
    modRevision: revision,
    before: undefined,
    after: value,
    lease: "current",
    origin,
  };
}

function assertUsable(input: SortedInput, { prunes, acceptsPartial, acceptsEmpty }: ImportOptions): void {
  if (input.isPartial && (prunes || !acceptsPartial)) {
    throw new UsageError(
      "the input is incomplete: it is an export that was truncated or has left out an erased value, or a listing of only a part of its range of keys",
      "check that the command that produced the input succeeded; to import the keys that it has, use --partial without --prune; nothing was written",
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

function nothingSelected(): CommandError {
  return new CommandError(
    "NOT_FOUND",
    exitCode.notFound,
    "--match and --exclude select no key",
    "a pattern must match the whole name of a key in the store, including --prefix",
  );
}

async function planDeletions(
  client: MetaStoreClient,
  plan: Plan,
  input: SortedInput,
  judge: Judge,
  source: Source,
): Promise<void> {
  let batch: ComparedKey[] = [];
  let batchBytes = 0;
  const addBatch = async (): Promise<void> => {
    const verdicts = await judge(batch);
    for (const [index, { key, current }] of batch.entries())
      addCandidate(plan, { key, wanted: undefined, current, ...verdicts[index] });
    [batch, batchBytes] = [[], 0];
  };
  const isCovered = input.coverageTest();
  const wanted = input[Symbol.iterator]();
  let next = wanted.next();
  for await (const current of client.list(prefix(input.prefix))) {
    const { key } = current.message;
    while (!next.done && next.value.key < key) next = wanted.next();
    if (!next.done && next.value.key === key) continue;
    if (!isCovered(key)) continue;
    batch.push({ key, source, current });
    batchBytes += key.length + current.message.value.length;
    if (batch.length === limits.stampsPerRequestMax || batchBytes >= limits.requestSizeBytesMax)
      await addBatch();
  }
  await addBatch();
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
