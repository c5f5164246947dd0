/** The rules of undo that the CLI and the web console share: change sets and the planner. See DESIGN.md. */

export {
  type Change,
  type ChangeType,
  changeTypes,
  hasLease,
  isSameState,
  NO_LEASE,
  typeOf,
  type Version,
} from "./change.ts";
export {
  type ChangeSet,
  ChangeSetFilter,
  type ChangeSetSpan,
  changeCountOf,
  changeSetId,
  commonFolderOf,
  durationText,
  effectText,
  isKubernetesWrite,
  isLeaseTraffic,
  joinChangeSets,
  originOf,
  PAUSE_MS_MAX,
  parseChangeSetId,
  SAMPLE_KEYS_MAX,
} from "./change-set.ts";
export { ChangeSetGrouper } from "./change-set-grouper.ts";
export {
  isOutsideNamespace,
  isRestorableObject,
  isRestoredWithNamespace,
  isUnwantedRoutine,
  KUBERNETES_PREFIX,
  type KubernetesObject,
  NAMESPACES_PREFIX,
  namespaceOfKey,
  parseKubernetesKey,
} from "./kubernetes-key.ts";
export { endedOperationId, isOperationOf, newOperationId, startRevisionOf } from "./operation-id.ts";
export {
  isWrite,
  type KeyAction,
  type Present,
  planRevert,
  type RevertOptions,
  restoreActionFor,
  type UndoStep,
  writeRankOf,
} from "./planner.ts";
export { RepetitionFilter } from "./repetitions.ts";
export { type KeyEvent, lastRuns, type Run } from "./runs.ts";
export {
  isRoutine,
  overwriteCountOf,
  ROUTINE_OVERWRITES,
  RUN_PAUSE_MS_MAX,
  type StreakSource,
  streakAfter,
} from "./streak.ts";
export { undoIdOf, type Writes, withRevision } from "./writes.ts";
