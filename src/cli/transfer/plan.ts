/** Compares the input of an import with the store, and lists the changes that would make them equal. */

import type { KeyValue } from "../../client/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { hexId } from "../../lib/text/format.ts";
import type { Connected } from "../base-command.ts";
import { parseLeaseId } from "../input/lease-id.ts";
import { inBatches } from "./batches.ts";
import { inputError, type Origin } from "./formats/entry.ts";
import type { InputKey, SortedInput } from "./sorted-input.ts";
import { type Extent, type Spool, SpooledList } from "./spool.ts";

/**
 * The values of `import --leases`, which decides what happens to a key that has a lease in the imported data:
 * ignore the lease, skip the key, or keep the lease.
 */
export const leaseModes = ["ignore", "skip", "keep"] as const;

export type Store = Pick<Connected, "client" | "library">;

export interface PlanOptions {
  /** If true, `import` deletes the stored keys under `--prefix` that are missing from the imported data. */
  readonly prunes: boolean;
  /**
   * If true, `import` accepts data that is marked as incomplete, such as a truncated export, unless `prunes`
   * is set.
   */
  readonly acceptsPartial?: boolean;
  readonly leases: (typeof leaseModes)[number];
  /**
   * If true, `import` saves the stored value of each key that it would update or delete, so that it can print
   * a diff.
   */
  readonly recordsBefore: boolean;
  /** Called with the number of keys that were compared since the last call. */
  readonly onProgress: (count: number) => void;
}

export interface Change {
  readonly action: "create" | "update" | "delete";
  readonly key: ByteString;
  /** The key's modification revision when `import` compared it with the input, or 0 if it did not exist. */
  readonly revision: number;
  readonly before?: Extent | undefined;
  readonly after?: Extent;
  /** The lease to attach the key to, in hexadecimal. If undefined, an existing key keeps its lease. */
  readonly lease?: string | undefined;
  readonly origin?: Origin;
}

export interface Plan {
  readonly spool: Spool;
  /** The keys to create or update, and the keys to delete, each in ascending order. */
  readonly puts: SpooledList<Change>;
  readonly deletes: SpooledList<Change>;
  readonly counts: Record<Change["action"] | "unchanged" | "skipped", number>;
  /** Number of keys that have a lease in the input and will be created without one. */
  leasesDropped: number;
}

/**
 * Compares the input of `import` with the store, and returns the puts and deletes to make. Nothing is written
 * to the store.
 * @throws UsageError if the input has conflicting duplicates, names a missing lease that is to be kept, is
 *   incomplete (see `acceptsPartial`), or is empty while `prunes` is set.
 */
export async function makePlan(store: Store, input: SortedInput, options: PlanOptions): Promise<Plan> {
  if (input.isPartial && (options.prunes || !options.acceptsPartial)) {
    throw new UsageError(
      "the input is incomplete: it looks like a truncated export, or a listing of only a part of its range of keys",
      "check that the command that produced the input succeeded; if you filtered or limited it on purpose, use --partial without --prune; nothing was written",
    );
  }
  if (options.prunes && input.count === 0) {
    throw new UsageError(
      "the input has no keys, so --prune would delete every key under the prefix",
      "check the command that produced the input; to delete all keys under a prefix, use del --prefix",
    );
  }
  const { spool } = input;
  const counts = { create: 0, update: 0, delete: 0, unchanged: 0, skipped: 0 };
  const plan: Plan = {
    spool,
    puts: new SpooledList(spool),
    deletes: new SpooledList(spool),
    counts,
    leasesDropped: 0,
  };
  const knownLeases = new Set(["0"]);
  const sizeBytesOf = ({ key, value }: InputKey): number => key.length + value[1];
  await inBatches(input, sizeBytesOf, async (batch) => {
    if (options.leases === "keep") await assertLeasesExist(store, batch, knownLeases);
    const reads = batch.map(({ key }) => store.library.op.range(toBytes(key)));
    const { responses } = await store.client
      .txn()
      .do(...reads)
      .commit();
    for (const [index, response] of responses.entries()) {
      planPut(plan, batch[index]!, response.kind === "range" ? response.kvs[0] : undefined, options);
    }
    options.onProgress(batch.length);
  });
  if (options.prunes) await planDeletes(store, plan, input, options);
  spool.flush();
  return plan;
}

function planPut(plan: Plan, wanted: InputKey, current: KeyValue | undefined, options: PlanOptions): void {
  const { key, value, origin } = wanted;
  const hasLease = (wanted.lease ?? "0") !== "0";
  const lease = options.leases === "keep" ? wanted.lease : undefined;
  if (hasLease && options.leases === "skip") plan.counts.skipped++;
  else if (current === undefined) {
    plan.counts.create++;
    if (hasLease && lease === undefined) plan.leasesDropped++;
    plan.puts.push({ action: "create", key, revision: 0, after: value, lease, origin });
  } else if (
    current.value.equals(plan.spool.read(value)) &&
    (lease === undefined || lease === hexId(current.lease))
  ) {
    plan.counts.unchanged++;
  } else {
    plan.counts.update++;
    const before = options.recordsBefore ? plan.spool.append(current.value) : undefined;
    plan.puts.push({
      action: "update",
      key,
      revision: current.modRevision,
      before,
      after: value,
      lease,
      origin,
    });
  }
}

async function planDeletes({ client, library }: Store, plan: Plan, input: SortedInput, options: PlanOptions) {
  const wanted = input[Symbol.iterator]();
  let next = wanted.next();
  for await (const kv of client.list(library.prefix(input.prefix), { keysOnly: !options.recordsBefore })) {
    const { key } = kv.message;
    while (!next.done && next.value.key < key) next = wanted.next();
    if (!next.done && next.value.key === key) continue;
    plan.counts.delete++;
    const before = options.recordsBefore ? plan.spool.append(kv.value) : undefined;
    plan.deletes.push({ action: "delete", key, revision: kv.modRevision, before });
  }
}

async function assertLeasesExist(
  { client }: Store,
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
