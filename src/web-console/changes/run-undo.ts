/** Calls the engine to plan and to write an undo, within the memory that the console allows itself. */

import { UndoError } from "../../history/index.ts";
import type { ChangeQuery } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { isWrite, Journal, listsInMemory, type Step } from "../../plan/index.ts";
import { type ApplyOptions, apply, type PlannedUndo, type PlanOptions, planUndo } from "../../undo/index.ts";
import { request } from "../api.ts";
import type { SharedState } from "../shared-state.ts";
import { RestStore } from "./rest-store.ts";
import type { Subject } from "./subject.tsx";

const PLAN_BYTES_MAX = 256 * 1024 * 1024;
/** A larger set is rejected before any of it is read. This many changes fit in memory if their values have about 2 kB. */
const PLAN_CHANGES_MAX = 50_000;
/** How long a transaction is retried. That is enough for an election. */
const RETRY_MS = 10_000;

export interface Preview extends PlannedUndo {
  readonly steps: readonly Step[];
}

export interface Result {
  readonly journal: Journal;
  readonly leftOut: readonly Step[];
  /** The reason why the undo ended early, unless the user stopped it. */
  readonly error: unknown;
}

/** Returns whether an undo has ended early, so that the user can continue it. */
export function isUnfinished({ journal, error }: Result): boolean {
  const { pending, unknown } = journal.counts();
  return error !== undefined || pending + unknown > 0;
}

/** How much the planning has read. */
export interface ReadCounts {
  readonly changes: number;
  readonly keys: number;
}

class CountingStore extends RestStore {
  readonly #counts: SharedState<ReadCounts>;

  constructor(signal: AbortSignal, counts: SharedState<ReadCounts>) {
    super(request, signal);
    this.#counts = counts;
    counts.set({ changes: 0, keys: 0 });
  }

  override async *changePages(query: ChangeQuery) {
    for await (const page of super.changePages(query)) {
      this.#add("changes", page.changes.length);
      yield page;
    }
  }

  override async get(keys: readonly ByteString[], revision?: number) {
    const versions = await super.get(keys, revision);
    this.#add("keys", keys.length);
    return versions;
  }

  #add(name: keyof ReadCounts, count: number): void {
    const { value } = this.#counts;
    this.#counts.set({ ...value, [name]: value[name] + count });
  }
}

export async function previewUndo(
  { choice, changeCount }: Subject,
  options: Pick<PlanOptions, "overwrites" | "merges">,
  signal: AbortSignal,
  readCounts: SharedState<ReadCounts>,
): Promise<Preview> {
  if (changeCount > PLAN_CHANGES_MAX)
    throw new UndoError({ kind: "tooLarge" }, `the undo has more than ${PLAN_CHANGES_MAX} changes`);
  const store = new CountingStore(signal, readCounts);
  const planned = await planUndo(store, choice, { lists: listsInMemory(PLAN_BYTES_MAX), ...options });
  return { ...planned, steps: [...planned.plan] };
}

/** Writes a plan without some of its keys. It reports a failure in its result. */
export async function writeUndo(
  preview: Preview,
  leftOutKeys: ReadonlySet<string>,
  options: Pick<ApplyOptions, "accepted" | "note" | "stop" | "onProgress">,
): Promise<Result> {
  const isLeftOut = ({ action, key }: Step) => isWrite(action) && leftOutKeys.has(key);
  const leftOut = preview.steps.filter(isLeftOut);
  // The steps are already in memory, so these lists need no limit.
  const lists = listsInMemory(Number.POSITIVE_INFINITY);
  const plan = preview.plan.withSteps(
    preview.steps.filter((step) => !isLeftOut(step)),
    lists,
  );
  const journal = new Journal(plan);
  // The store gets no signal, because a stop has to wait for the outcome of the transaction in flight.
  const error = await apply(new RestStore(request), journal, {
    ...options,
    operation: preview.operation,
    retryMs: RETRY_MS,
    isStale: true,
    deletesAtFullQuota: true,
  }).then(
    () => undefined,
    (failure) => (failure === options.stop.reason ? undefined : failure),
  );
  return { journal, leftOut, error };
}
