/** Makes the plan of `rollback`, which restores a past state and so undoes every later change. */

import { toVersion } from "../../change-log/to-undo.ts";
import { type KeyRange, type KeyValue, thinnedError } from "../../client/index.ts";
import { ANY_UNDO, type Span } from "../../lib/api/change-query.ts";
import { EMPTY, fromBytes, OPEN_END, prefixEnd, toBytes } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import {
  authorOf,
  type BuiltPlan,
  firstChangeOf,
  isUnwantedRoutine,
  KubernetesPolicy,
  keysIn,
  LeaseReader,
  Missing,
  PlanBuilder,
  type PolicyOptions,
  readChanges,
  restoreActionFor,
  undoneBefore,
} from "../../undo/index.ts";
import { ExplainedError } from "../cli/errors/explained-error.ts";
import { thinnedHint } from "../cli/errors/undo-problems.ts";
import { keyText, shellWord } from "../cli/output/escape.ts";
import type { SpillFile } from "../plan/index.ts";
import { readBase } from "../plan/index.ts";
import { withLastChanges } from "./differences.ts";
import { findRedoneOnEtcd } from "./moved-period.ts";
import type { PastReader, Point } from "./past-reader.ts";

/**
 * Returns the plan, the revision of the point, and the revisions that it takes back. The authors are those of the last change of each key.
 * @throws UsageError if the revision does not exist yet.
 */
export async function planRollback(
  pastReader: PastReader,
  range: KeyRange,
  point: Point,
  spillFile: SpillFile,
  options: PolicyOptions = {},
): Promise<BuiltPlan & { readonly to: number; readonly span: Span; readonly redoneSpan: Span | undefined }> {
  const { client } = pastReader;
  const start = await readBase(client, range);
  if ((point.rev ?? 0) > start.revision) {
    throw new UsageError(
      `revision ${point.rev} does not exist yet`,
      `specify revision ${start.revision} or an earlier one`,
    );
  }
  const past = await pastReader.readKeys(range, point, { acceptsThinned: true });
  const before = await pastReader.readKeys(range, {});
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
  const builder = new PlanBuilder(spillFile, { ...start, revision: before.revision });
  const leases = new LeaseReader(pastReader);
  const policy = new KubernetesPolicy(pastReader, options);
  for await (const [difference, last] of withLastChanges(
    pastReader,
    { range, before, after },
    () => spillFile,
  )) {
    const current = toVersion(difference.before?.message);
    const wanted = toVersion(difference.after?.message);
    if (wanted !== undefined) unchanged--;
    if (wanted?.isThinned) continue;
    await leases.read(wanted);
    const restoration = { key: fromBytes(difference.key), wanted, current };
    const author = last && authorOf(last);
    const step = {
      ...restoration,
      action: restoreActionFor(restoration, leases),
      authors: author === undefined ? [] : [author],
    };
    if (!policy.takes(step)) builder.add(step);
  }
  await builder.addObjects(policy, after.revision + 1);
  const period = { from: after.revision + 1, to: before.revision };
  const span = await fromFirstChange(pastReader, range, period);
  const planned = builder.finish({ parts: [span], unchangedCount: 0 });
  planned.plan.counts.unchanged += unchanged;
  const redoneSpan =
    start.timelineId && planned.plan.writeCount > 0
      ? await findRedone(pastReader, range, period)
      : await findRedoneOnEtcd(pastReader, planned.plan, period);
  return { ...planned, to: after.revision, span, redoneSpan };
}

/** Starts a span at the first change in a range, so that the writes to other keys do not count as taken back. */
async function fromFirstChange(pastReader: PastReader, range: KeyRange, span: Span): Promise<Span> {
  const missing = new Missing();
  const first = await firstChangeOf(pastReader, { keys: keysIn(range), ...span }, missing);
  return first === undefined || missing.error ? span : { ...span, from: first.revision };
}

/** Returns what an undo in a span took back, if that began before the span. etcd records no undos. */
async function findRedone(pastReader: PastReader, range: KeyRange, span: Span): Promise<Span | undefined> {
  const query = { keys: keysIn(range), ...span, operation: ANY_UNDO, keysOnly: true, skipsRoutine: true };
  for await (const { changes } of readChanges(pastReader, query, new Missing())) {
    const redone = changes.map(({ stamp }) => undoneBefore(stamp.undoes, span.from)).find(Boolean);
    if (redone !== undefined) return redone;
  }
  return undefined;
}

/** Kubernetes' leases are the first values that a full log drops, and a rollback never writes them. */
function assertKept(version: KeyValue["message"], { key, rangeEnd }: KeyRange, revision: number): void {
  if (!toVersion(version)?.isThinned || isUnwantedRoutine(version.key)) return;
  const error = thinnedError(version);
  const prefix = key === OPEN_END ? EMPTY : key;
  if (rangeEnd !== prefixEnd(prefix)) throw error;
  const command = `metastore undo --all ${shellWord(keyText(toBytes(prefix)))} --rev ${revision + 1}.. --skip-gaps`;
  throw new ExplainedError(error, {
    hint: `${thinnedHint(version.key)}; to restore the other keys, run "${command}"`,
  });
}
