/** The facts that a cluster records about its past, and the interface through which they are read. See DESIGN.md. */

export type { AuthChange, AuthHistory, Difference, Entries, Entry, Permission } from "./auth-history.ts";
export {
  authorOf,
  type Change,
  type ChangeType,
  changeTypes,
  hasLease,
  isSameState,
  NO_LEASE,
  runIdOf,
  typeOf,
  UNKNOWN_AUTHOR,
  type Version,
} from "./change.ts";
export { type Erasure, erasedRevisionsOf, erasuresOf } from "./erasure.ts";
export {
  excludedError,
  gapError,
  gapText,
  type ManagerProblem,
  THINNED_TEXT,
  UndoError,
  type UndoProblem,
} from "./errors.ts";
export { hashOf, hashText } from "./hash.ts";
export {
  commonFolderOf,
  coverOf,
  intersection,
  type KeyFilter,
  type KeySet,
  keySetOf,
  keysIn,
  limitedTo,
  namesIn,
  onlyKey,
  patternOf,
} from "./key-set.ts";
export {
  endedOperationId,
  isOperationOf,
  newOperationId,
  randomText,
  startRevisionOf,
} from "./operation-id.ts";
export {
  ignoringGaps,
  type KeySetQuery,
  Missing,
  type MissingHandlers,
  readChanges,
} from "./read-changes.ts";
export type {
  ClusterPoint,
  Committed,
  ConditionalWrite,
  EarlierUndo,
  EarlierUndos,
  Failure,
  FailureKind,
  HistoryStore,
  KeyCondition,
  TimePrecision,
  UndoStore,
  WriteLabel,
} from "./store.ts";
export {
  deletionCauses,
  earlierPutCountOf,
  isKubernetesObject,
  isRoutine,
  isUnchanged,
  type LastChange,
  lastChangeOf,
  overwriteCountOf,
  overwriteStreakAfter,
  ROUTINE_OVERWRITES,
  RUN_PAUSE_MS_MAX,
  type StreakSource,
  streakAfter,
  streakOf,
  UNCHANGED_STREAK,
  unchangedStreakAfter,
} from "./streak.ts";
