/** Runs the undo engine for an application, and converts its plans, results and failures to the client's types. */

import { UndoError, type UndoProblem } from "../../history/index.ts";
import { toBytes, toUtf8 } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { commandTextFor, plainInvocation } from "../../lib/text/command-text.ts";
import { countText } from "../../lib/text/format.ts";
import {
  isMerge,
  isRestored,
  Journal,
  listsInMemory,
  OversizedStepError,
  type Step,
  undoIdOf,
  unknownOutcomeText,
  type Writes,
  writesOf,
} from "../../plan/index.ts";
import {
  apply,
  assertAccepted,
  type Caveat,
  caveatText,
  hasGapsAround,
  isComplete,
  managerAdvice,
  neighboursIn,
  type PlannedUndo,
  parseIds,
  planUndo,
} from "../../undo/index.ts";
import { MetaStoreError, OutcomeUnknownError } from "../errors.ts";
import { allKeys, toSeparatedPrefix } from "../kv/key.ts";
import { callOptionKinds, type WriteCallOptions, writeCallOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkArgument, checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { ClientStore, type StoreCalls } from "./client-store.ts";
import { UndoIncompleteError, UndoRejectedError } from "./errors.ts";
import type { UndoAction, UndoOptions, UndoPlan, UndoResult, UndoStep } from "./undo-plan.ts";

const undoOptionKinds: OptionKinds<UndoOptions> = {
  ...callOptionKinds,
  overwrite: kinds.flag,
  merge: kinds.flag,
  prefix: kinds.any,
  maxBytes: kinds.count,
};

/** The public name of each problem of the engine, and the advice that follows its message. */
const problems: Record<UndoProblem["kind"], readonly [UndoRejectedError["problem"], advice?: string]> = {
  wrongId: ["noChanges"],
  nothingSelected: ["noChanges"],
  futureRevision: ["noChanges"],
  noNamespaceDeletion: ["noChanges"],
  severalNamespaces: ["noChanges"],
  severalNotes: ["noChanges"],
  gap: ["missingHistory", 'to undo the rest, run "metastore undo" with --skip-gaps'],
  unaccepted: ["missingHistory", 'to undo anyway, run "metastore undo" with --skip-gaps'],
  excluded: ["missingHistory", "to undo other keys, set the option prefix"],
  unreadableNamespace: ["missingHistory"],
  otherKeys: ["otherKeys", "to undo only a part, set the option prefix"],
  tooLarge: ["tooLarge", 'raise the option maxBytes, or run "metastore undo"'],
  discontinuity: ["stalePlan", "make a new plan"],
  controllerManager: ["controllerManager"],
  stillDeleting: ["stalePlan", "make a new plan once the deletion has ended"],
  carriedOut: ["stalePlan", "make a new plan"],
};

/** Plans an undo, applies it, and fails unless it is complete. */
export async function undoChanges(
  keys: StoreCalls,
  scope: Scope,
  id: string,
  options: UndoOptions & WriteCallOptions,
): Promise<UndoResult> {
  checkOptions("undo", options, { ...undoOptionKinds, ...writeCallOptionKinds });
  const { note, timeoutMs, signal } = options;
  const plan = await makePlan("undo", keys, scope, id, options);
  const result = await plan.apply({ note, timeoutMs, signal });
  if (!result.isComplete) throw new UndoIncompleteError(result);
  return result;
}

export async function previewUndo(
  keys: StoreCalls,
  scope: Scope,
  id: string,
  options: UndoOptions,
): Promise<UndoPlan> {
  checkOptions("previewUndo", options, undoOptionKinds);
  return makePlan("previewUndo", keys, scope, id, options);
}

async function makePlan(
  call: string,
  keys: StoreCalls,
  scope: Scope,
  id: string,
  options: UndoOptions,
): Promise<UndoPlan> {
  checkArgument(call, "the ID", id, kinds.text);
  const ids = parseIds(id);
  if (ids === undefined)
    throw new TypeError(`${call}: ${JSON.stringify(id)} is not the ID of an operation or of a change set`);
  const { overwrite, merge, prefix, maxBytes = limits.clientUndoBytesMax, timeoutMs, signal } = options;
  const filter = { prefixes: prefix === undefined ? [] : [toSeparatedPrefix(call, prefix)] };
  const store = new ClientStore(keys, scope.leases, { timeoutMs, signal });
  const planned = await scope.run(call, allKeys, async () => {
    try {
      const made = await planUndo(
        store,
        { ids, filter },
        { lists: listsInMemory(maxBytes), overwrites: overwrite, merges: merge },
      );
      // A program cannot be asked.
      assertAccepted(made.plan);
      return made;
    } catch (error) {
      throw toClientError(error, signal);
    }
  });
  return toPlan(keys, scope, planned);
}

/** Returns a caveat as one text, with the keys that it gives as examples, and the commands among which the user has to choose. */
export function caveatLine(caveat: Caveat): string {
  const { sentence, keys = [], advice = [] } = caveatText(caveat);
  const examples = keys.map((key) => JSON.stringify(toUtf8(key))).join(", ");
  const choices = (caveat.kind === "ambiguous" ? advice : []).flatMap(({ text, command }) =>
    command ? `${text}: "${commandTextFor(plainInvocation, ...command)}".` : [],
  );
  return [sentence, ...(keys.length > 0 ? [`They include ${examples}.`] : []), ...choices].join(" ");
}

function toPlan(keys: StoreCalls, scope: Scope, planned: PlannedUndo): UndoPlan {
  const journal = new Journal(planned.plan);
  const mergeable = new Set(planned.mergeableKeys);
  const steps = Array.from(planned.plan, (step) => toStep(step, mergeable));
  const { caveats } = planned;
  const summary = {
    caveats: caveats.map(caveatLine),
    neighbourIds: neighboursIn(caveats).map(({ id }) => id),
    hasGaps: hasGapsAround(caveats),
  };
  let isApplying = false;
  const applyPlan = async (options: WriteCallOptions = {}): Promise<UndoResult> => {
    checkOptions("apply", options, writeCallOptionKinds);
    if (isApplying) throw new TypeError("apply: the plan is already being applied");
    isApplying = true;
    await write(keys, scope, planned, journal, options).finally(() => {
      isApplying = false;
    });
    return {
      ...summary,
      isComplete: isComplete(journal.results(), caveats),
      undoId: undoIdOf(writesOf(journal, planned.operation)),
      steps: Array.from(journal.results(), ([step, outcome]) => ({
        ...toStep(step, mergeable),
        outcome: outcome as UndoAction,
        isComplete: isRestored(step, outcome),
      })),
    };
  };
  return {
    ...summary,
    isComplete: isComplete(
      Array.from(planned.plan, (step) => [step, step.action] as const),
      caveats,
    ),
    steps,
    apply: applyPlan,
  };
}

function toStep(step: Step, mergeableKeys: ReadonlySet<string>): UndoStep {
  const { key, action, laterAuthors = [], keptAuthors = [] } = step;
  const [before, after] = [step.before, step.after].map((value) =>
    value === undefined ? undefined : toBytes(value),
  );
  return {
    key: toUtf8(key),
    action,
    before,
    after,
    laterAuthors,
    keptAuthors,
    ...(step.remark !== undefined && { remark: step.remark }),
    ...(mergeableKeys.has(key) && { merge: "possible" }),
    ...(isMerge(step) && { merge: "planned" }),
    isComplete: isRestored(step, action),
  };
}

/** Writes the open steps. If this resolves, no step is pending or unknown. */
async function write(
  keys: StoreCalls,
  scope: Scope,
  { operation, note: defaultNote }: PlannedUndo,
  journal: Journal,
  { note = defaultNote, timeoutMs = scope.parts.timeoutMs, signal }: WriteCallOptions,
): Promise<void> {
  const store = new ClientStore(keys, scope.leases, { timeoutMs, signal });
  const stop = signal ?? new AbortController().signal;
  try {
    await scope.run("undo", allKeys, () =>
      apply(store, journal, {
        note,
        operation,
        retryMs: timeoutMs,
        stop,
        isStale: true,
        deletesAtFullQuota: true,
      }),
    );
  } catch (failure) {
    const error = toClientError(failure, signal);
    const writes = writesOf(journal, operation);
    if (!(error instanceof MetaStoreError) || (writes.keyCount === 0 && !writes.isOpen)) throw error;
    throw stoppedError(error, writes);
  }
  const { unknown } = journal.counts();
  if (unknown === 0) return;
  const message = unknownOutcomeText(unknown);
  throw new OutcomeUnknownError({ grpc: grpcCode.outOfRange, message, endpoint: "", operation: "undo" });
}

/** Keeps the codes of the failure, but not its claim that nothing was applied. */
function stoppedError(cause: MetaStoreError, { keyCount, isOpen }: Writes): MetaStoreError {
  // CompactedError overrides `with` to keep its class.
  const error = MetaStoreError.prototype.with.call(cause, { outcome: "unknown", operation: "undo", cause });
  error.message += `; written before the failure: ${countText(keyCount, "key")}${isOpen ? ", possibly more" : ""}`;
  return error;
}

function toClientError(error: unknown, signal: AbortSignal | undefined): unknown {
  if (signal?.aborted && error === signal.reason)
    return new MetaStoreError({
      grpc: grpcCode.canceled,
      message: "the call was aborted",
      endpoint: "",
      operation: "undo",
    });
  if (error instanceof OversizedStepError) return error.cause;
  if (!(error instanceof UndoError)) return error;
  const [problem, ...advice] = problems[error.problem.kind];
  if (error.problem.kind === "controllerManager")
    advice.push(managerAdvice(error.problem, '"metastore undo"'));
  return new UndoRejectedError(problem, [error.message, ...advice].join("; "));
}
