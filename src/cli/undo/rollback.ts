/** Makes the plan of `rollback`, which restores a past state and so undoes every later change. */

import { type KeyRange, type KeyValue, thinnedError } from "../../client/index.ts";
import { toVersion } from "../../history/change-files/to-change.ts";
import { authorOf, keysIn, Missing } from "../../history/index.ts";
import { isUnwantedRoutine } from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { EMPTY, fromBytes, OPEN_END, prefixEnd } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import {
  findRedoneByRollback,
  firstChangeOf,
  isErasedObject,
  LeaseReader,
  ObjectSteps,
  PlanBuilder,
  type PolicyOptions,
  type ReviewedPlan,
  restoreActionFor,
  review,
  withCaveats,
} from "../../undo/index.ts";
import { ExplainedError } from "../framework/errors/explained-error.ts";
import { thinnedHint } from "../framework/errors/undo-problems.ts";
import { type PastStore, type Point, readKeys, withLastChanges } from "../past/index.ts";
import { readBase, type SpillFile } from "../plans/index.ts";

/**
 * Returns the plan, the revision of the point, and the revisions that it takes back. The authors are those of the last change of each key.
 * @throws UsageError if the revision does not exist yet.
 */
export async function planRollback(
  store: PastStore,
  range: KeyRange,
  point: Point,
  spillFile: SpillFile,
  { isExplicit = false, ...options }: PolicyOptions & { readonly isExplicit?: boolean } = {},
): Promise<ReviewedPlan & { readonly to: number; readonly span: Span }> {
  const { client } = store;
  const start = await readBase(client, range);
  if ((point.rev ?? 0) > start.revision) {
    throw new UsageError(
      `revision ${point.rev} does not exist yet`,
      `specify revision ${start.revision} or an earlier one`,
    );
  }
  const past = await readKeys(store, range, point, { acceptsThinned: true });
  const before = await readKeys(store, range, {});
  // The keys of the past state that have no difference are unchanged.
  let unchanged = 0;
  async function* countedPages(): AsyncGenerator<readonly KeyValue[]> {
    for await (const page of past.pages) {
      unchanged += page.length;
      for (const { message } of page) assertKept(message, range, past.revision);
      yield page;
    }
  }
  const after = { ...past, pages: countedPages() };
  const present = { ...start, revision: before.revision };
  const steps = new PlanBuilder(spillFile, present);
  const leases = new LeaseReader(store);
  const objectSteps = new ObjectSteps({ isExplicit });
  for await (const [difference, last] of withLastChanges(store, { range, before, after }, () => spillFile)) {
    const current = toVersion(difference.before?.message);
    const wanted = toVersion(difference.after?.message);
    if (wanted !== undefined) unchanged--;
    if (wanted?.isThinned && isUnwantedRoutine(fromBytes(difference.key))) continue;
    await leases.read(wanted);
    const restoration = { key: fromBytes(difference.key), wanted, current };
    const author = last && authorOf(last);
    const step = {
      ...restoration,
      action: restoreActionFor(restoration, leases),
      authors: author === undefined ? [] : [author],
    };
    // The policy has to know an erased object, because others can depend on it.
    if (isErasedObject(step.key, wanted)) objectSteps.add({ step, intent: undefined, isIgnored: false });
    else if (!objectSteps.takes(step)) steps.add(step);
  }
  const period = { from: after.revision + 1, to: before.revision };
  const span = await fromFirstChange(store, range, period);
  const undone = { parts: [span], unchangedCount: 0 };
  const planned = await review(
    store,
    { point: present, span: period, steps, objectSteps, undone, caveats: [] },
    options,
  );
  planned.plan.counts.unchanged += unchanged;
  const caveats = await findRedoneByRollback(store, planned.plan, keysIn(range), period);
  return {
    ...withCaveats(planned, caveats),
    note: `rollback to ${after.revision}`,
    to: after.revision,
    span,
  };
}

/** Starts a span at the first change in a range, so that the writes to other keys do not count as taken back. */
async function fromFirstChange(store: PastStore, range: KeyRange, span: Span): Promise<Span> {
  const missing = new Missing();
  const first = await firstChangeOf(store, { keys: keysIn(range), ...span }, missing);
  return first === undefined || missing.error ? span : { ...span, from: first.revision };
}

/**
 * Fails for a thinned value. Kubernetes' leases are the first values that a full log drops, and a rollback never writes them. The key
 * of an erased value gets a step that keeps it as it is.
 */
function assertKept(version: KeyValue["message"], { key, rangeEnd }: KeyRange, revision: number): void {
  const { isThinned, isErased } = toVersion(version) ?? {};
  if (!isThinned || isErased || isUnwantedRoutine(version.key)) return;
  const error = thinnedError(version);
  const prefix = key === OPEN_END ? EMPTY : key;
  if (rangeEnd !== prefixEnd(prefix)) throw error;
  const command = commandText(
    "undo",
    ["--all"],
    { key: prefix },
    ["--rev", `${revision + 1}..`],
    ["--skip-gaps"],
  );
  throw new ExplainedError(error, {
    hint: `${thinnedHint(version.key)}; to restore the other keys, run "${command}"`,
  });
}
