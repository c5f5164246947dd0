/**
 * Writes the changes that `import` has planned. A key is written only if it has not changed since `import`
 * compared it with the input.
 */

import type { MetaStoreError, TxnResult } from "../../client/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import { callReport, isTooLarge } from "../errors/error-report.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { ExplainedError } from "../errors/explained-error.ts";
import { parseLeaseId } from "../input/lease-id.ts";
import { inBatches } from "./batches.ts";
import { inputError, quoted } from "./formats/entry.ts";
import type { Change, Plan, Store } from "./plan.ts";

/**
 * Before it writes, `import` tests whether the server accepts its largest put. The test is skipped if no put
 * exceeds this many bytes.
 */
const SMALL_CHANGE_BYTES = 1_024;

const resumeHint = "run the import again to write the remaining changes";

/**
 * Writes the changes that `import` has planned: first the puts and then the deletes, each in key order, one
 * transaction at a time. A failure therefore leaves no gaps among the written changes. Returns the revision
 * of the last write, if there was one.
 *
 * @throws UsageError, before the first write, if an entry is too large for the server. The error for a
 *   conflict or a failed request states what was written.
 */
export async function applyPlan(
  store: Store,
  plan: Plan,
  onProgress: (count: number) => void,
): Promise<number | undefined> {
  const written = new Written(plan);
  let inFlight: readonly Change[] = [];
  try {
    await assertLargestFits(store, plan);
    await inBatches(changesOf(plan), sizeBytesOf, async (batch) => {
      inFlight = batch;
      const result = await commit(store, plan, batch);
      if (!result.succeeded) throw conflictError(batch, result);
      written.add(batch, result.header.revision);
      onProgress(batch.length);
    });
  } catch (error) {
    if (error instanceof CommandError) {
      throw new CommandError(error.code, error.exitCode, `${error.message}; ${written.text()}`, error.hint);
    }
    throw "etcdCode" in (error as Error) ? requestError(error as MetaStoreError, written, inFlight) : error;
  }
  return written.revision;
}

function* changesOf(plan: Plan): Generator<Change> {
  yield* plan.puts;
  yield* plan.deletes;
}

/**
 * Estimates the bytes that one imported change adds to a transaction. The key counts three times, because it
 * appears in the comparison, the success branch and the failure branch.
 */
function sizeBytesOf({ key, after }: Change): number {
  return 3 * key.length + (after?.[1] ?? 0);
}

function commit({ client, library }: Store, { spool }: Plan, batch: readonly Change[]): Promise<TxnResult> {
  const { compare, op } = library;
  const txn = client.txn();
  for (const { action, key: name, revision, after, lease } of batch) {
    const key = toBytes(name);
    const options =
      lease === undefined ? { ignoreLease: action === "update" } : { lease: parseLeaseId(lease) };
    txn
      .if(compare.modRevision(key).equals(revision))
      .do(after === undefined ? op.delete(key) : op.put(key, spool.read(after), options))
      .else(op.range(key, { keysOnly: true }));
  }
  return txn.commit();
}

/**
 * Checks, before `import` writes anything, that the server accepts the size of its largest put. The put is
 * sent in a transaction whose condition is never true, so nothing is written.
 */
async function assertLargestFits(store: Store, plan: Plan): Promise<void> {
  let largest: Change | undefined;
  for (const change of plan.puts) {
    if (sizeBytesOf(change) > (largest === undefined ? SMALL_CHANGE_BYTES : sizeBytesOf(largest)))
      largest = change;
  }
  if (largest === undefined) return;
  const { key, after, origin } = largest;
  await commit(store, plan, [{ ...largest, revision: Number.MAX_SAFE_INTEGER }]).catch(
    (error: MetaStoreError) => {
      if (!isTooLarge(error)) throw error;
      const problem = `key ${quoted(toBytes(key))} with its value of ${after![1]} bytes is too large for the server`;
      throw inputError(origin!, problem, "shorten the value, or raise the server's --max-request-bytes");
    },
  );
}

/**
 * Counts the changes of an import that the server has confirmed, so that an error can say how far the import
 * got.
 */
class Written {
  revision: number | undefined;
  readonly #plan: Plan;
  readonly #counts = { create: 0, update: 0, delete: 0 };
  #last: Change | undefined;

  constructor(plan: Plan) {
    this.#plan = plan;
  }

  add(batch: readonly Change[], revision: number): void {
    for (const { action } of batch) this.#counts[action]++;
    this.#last = batch.at(-1);
    this.revision = revision;
  }

  text(): string {
    if (this.#last === undefined) return "nothing was written";
    const { create, update, delete: deleted } = this.#counts;
    const { counts } = this.#plan;
    const total = countText(counts.create + counts.update + counts.delete, "change");
    return `${create + update + deleted} of ${total} were written (${create} created, ${update} updated, ${deleted} deleted), in key order; the last one was ${changeText(this.#last)} at revision ${this.revision}`;
  }
}

function changeText({ action, key }: Change): string {
  return `the ${action === "delete" ? "deletion" : "put"} of ${quoted(toBytes(key))}`;
}

function conflictError(batch: readonly Change[], { responses }: TxnResult): CommandError {
  const changed = batch.find(({ revision }, index) => {
    const response = responses[index];
    return ((response?.kind === "range" && response.kvs[0]?.modRevision) || 0) !== revision;
  });
  return new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `another client changed key ${quoted(toBytes(changed!.key))} after the import had compared it`,
    "review the change with import --dry-run, then run the import again",
  );
}

function requestError(error: MetaStoreError, written: Written, inFlight: readonly Change[]): ExplainedError {
  const isUnknown = error.outcome === "unknown";
  const report = callReport(error);
  const [first, last] = [inFlight[0], inFlight.at(-1)];
  let why = [isUnknown ? undefined : report.why, written.text()].filter(Boolean).join("; ");
  if (isUnknown && first !== undefined && last !== undefined) {
    const unknown = `a transaction of ${countText(inFlight.length, "change")}, from ${changeText(first)} to ${changeText(last)}, may have been applied`;
    why =
      written.revision === undefined
        ? `${unknown}; nothing else was written`
        : `${why}; after that, ${unknown}`;
  }
  if (written.revision === undefined) return new ExplainedError(error, { why });
  // The import as a whole was partly applied, so the outcome of the last request alone would be misleading.
  return new ExplainedError(error, {
    why,
    outcome: "unknown",
    hint: [report.hint, resumeHint].filter(Boolean).join("; then "),
  });
}
