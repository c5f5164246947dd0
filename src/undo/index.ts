/** The engine of undo, which lists, selects, plans and writes for the CLI, the web console and the client. See DESIGN.md. */

export { type ApplyOptions, apply, isComplete } from "./apply.ts";
export { isSame, lacking, withoutRepeats } from "./auth/auth-changes.ts";
export { authIdOf, revisionInAuthId } from "./auth/auth-id.ts";
export { type AuthPlan, planAuthUndo } from "./auth/auth-plan.ts";
export {
  type AuthSet,
  authSetsOf,
  authSetsOfOperations,
  filterAuthChanges,
  interleave,
  isAuthSet,
  mayListAuthSets,
  setsWith,
} from "./auth/auth-sets.ts";
export { caveatRecord } from "./caveat-record.ts";
export {
  type Caveat,
  type CaveatText,
  caveatText,
  type Effect,
  hasGapsAround,
  NAMED_MAX,
  neighboursIn,
  ofKind,
  omitsChosen,
  precedesPlan,
  redoneIn,
} from "./caveats.ts";
export { type BusyRun, groupRuns } from "./change-sets/busy-runs.ts";
export { isFoldedWrite } from "./change-sets/cascades/object-entries.ts";
export { classifyValue, isErasedObject } from "./change-sets/cascades/object-state.ts";
export {
  type ChangeSet,
  changeCountOf,
  deletionText,
  durationText,
  effectText,
  originOf,
  SAMPLE_KEYS_MAX,
} from "./change-sets/change-set.ts";
export { ChangeSetReader } from "./change-sets/change-set-reader.ts";
export { type Choice, chooseNote, selectChoice } from "./change-sets/choice.ts";
export { firstChangeOf } from "./change-sets/entry.ts";
export { type ChangeId, idOf, parseIds } from "./change-sets/id.ts";
export { type Filter, lacksStamp, type Selection, selectAll, testOf } from "./change-sets/selection.ts";
export { hullOf, undoneBefore } from "./change-sets/undone.ts";
export { type Command, commandFor, originWordsOf, type Word } from "./command.ts";
export { assertAccepted, consentText, needsConsent } from "./consent.ts";
export { restoreActionFor } from "./key-rules/planner.ts";
export { limitToConfirmed } from "./kube-policy/confirmed-plan.ts";
export { type Clearance, checkControllerManager } from "./kube-policy/controller-manager.ts";
export { ControllerPause } from "./kube-policy/controller-manager-pause.ts";
export { managerAdvice } from "./kube-policy/manager-advice.ts";
export { ObjectSteps } from "./kube-policy/object-steps.ts";
export type { PolicyOptions } from "./kube-policy/policy.ts";
export { findPeriodEdges } from "./period-edges.ts";
export { LeaseReader, PlanBuilder } from "./plan-builder.ts";
export { type PlannedUndo, type PlanOptions, planUndo } from "./plan-undo.ts";
export { findRedoneByRollback } from "./redone.ts";
export { type ReviewedPlan, review, withCaveats } from "./review.ts";
