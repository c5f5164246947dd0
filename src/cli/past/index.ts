/** Reads past changes and states for the commands. */

export {
  differenceRecord,
  differencesOf,
  diffText,
  type KeyDifference,
  type LastChange,
  toKeyValue,
  withLastChanges,
} from "./differences.ts";
export { ErasedKeys, isErased } from "./erased-keys.ts";
export { recordUndoOnEtcd } from "./etcd-undos.ts";
export { type HistoryEntry, rangeOfKey } from "./key-history.ts";
export { findMatchingKeys } from "./matching-keys.ts";
export { objectChangeText, valueText } from "./object-history.ts";
export { gapCommandError, omissionFields, reportOmissions, reportStart } from "./omissions.ts";
export { assertCanSplitAt, assertSupports } from "./past-checks.ts";
export { excludedReporter, reportLatePeriod, reportLateTimes, reportRecorder } from "./past-notices.ts";
export { isCompacted, type PastKeys, type Point, readHistory, readKeys, stampsOf } from "./past-state.ts";
export { PastStore } from "./past-store.ts";
export { StampReader } from "./stamp-reader.ts";
