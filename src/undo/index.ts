/** The engine of undo, which lists, selects, plans and writes for the CLI, the web console and the client. See DESIGN.md. */

export { type ApplyOptions, apply, assertNeedsNoConsent, isComplete } from "./apply.ts";
export { type BusyRun, groupRuns } from "./busy-runs.ts";
export {
  type Caveat,
  type CaveatText,
  caveatText,
  type Effect,
  gapsIn,
  NAMED_MAX,
  ofKind,
  type PeriodEdge,
} from "./caveats.ts";
export {
  authorOf,
  type Change,
  type ChangeType,
  changeTypes,
  hasLease,
  NO_LEASE,
  typeOf,
  UNKNOWN_AUTHOR,
  type Version,
} from "./change.ts";
export {
  type ChangeSet,
  changeCountOf,
  deletionText,
  durationText,
  effectText,
  SAMPLE_KEYS_MAX,
} from "./change-set.ts";
export { ChangeSetReader } from "./change-set-reader.ts";
export { type Choice, chooseNote, selectChoice } from "./choice.ts";
export { type Command, commandFor, type Word } from "./command.ts";
export { firstChangeOf } from "./entry.ts";
export { excludedError, gapError, gapText, UndoError, type UndoProblem } from "./errors.ts";
export { hashOf } from "./hash.ts";
export { type ChangeId, idOf, parseIds } from "./id.ts";
export {
  commonFolderOf,
  coverOf,
  type KeySet,
  keySetOf,
  keysIn,
  limitedTo,
  namesIn,
  onlyKey,
} from "./key-set.ts";
export { limitToConfirmed } from "./kubernetes/confirmed-plan.ts";
export { type Clearance, checkControllerManager, managerAdvice } from "./kubernetes/controller-manager.ts";
export { ControllerPause } from "./kubernetes/controller-manager-pause.ts";
export {
  isKubernetesObject,
  isUnwantedRoutine,
  isUnwantedRoutinePrefix,
  type KubernetesObject,
  parseKubernetesKey,
} from "./kubernetes/key.ts";
export { isFoldedWrite } from "./kubernetes/object-entries.ts";
export { objectNameOf } from "./kubernetes/object-name.ts";
export { ObjectSteps } from "./kubernetes/object-steps.ts";
export { hasObjectView, type ObjectView, viewObject } from "./kubernetes/object-view.ts";
export type { PolicyOptions } from "./kubernetes/policy.ts";
export { endedOperationId, isOperationOf, newOperationId, startRevisionOf } from "./operation-id.ts";
export { BATCH_BYTES, inBatches } from "./plan/batches.ts";
export { describeDiscontinuity } from "./plan/discontinuity.ts";
export {
  isRestored,
  Journal,
  type JournalEntry,
  type Outcome,
  unknownOutcomeText,
  writesOf,
} from "./plan/journal.ts";
export { filter, type Keyed, type Lists, listsInMemory } from "./plan/lists.ts";
export {
  type ControllerManagerNeed,
  isHarmful,
  isWrite,
  type KeyAction,
  Plan,
  type Step,
  sizeBytesOf,
} from "./plan/plan.ts";
export { findDeletions } from "./plan/reads.ts";
export { OversizedStepError, type WriterOptions } from "./plan/writer.ts";
export { LeaseReader, PlanBuilder } from "./plan-builder.ts";
export { type PlanOptions, planUndo, type UndoPlan } from "./plan-undo.ts";
export { restoreActionFor } from "./planner.ts";
export { Missing, readChanges } from "./read-changes.ts";
export { type ReviewedPlan, review } from "./review.ts";
export { type Filter, lacksStamp, type Selection, selectAll, testOf } from "./selection.ts";
export type {
  ClusterPoint,
  Committed,
  ConditionalWrite,
  Failure,
  FailureKind,
  HistoryStore,
  KeyCondition,
  UndoStore,
  WriteLabel,
} from "./store.ts";
export {
  isRoutine,
  overwriteCountOf,
  ROUTINE_OVERWRITES,
  RUN_PAUSE_MS_MAX,
  type StreakSource,
  streakAfter,
} from "./streak.ts";
export { hullOf, undoneBefore } from "./undone.ts";
export { undoIdOf, type Writes, withRevision } from "./writes.ts";
