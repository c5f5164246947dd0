/** Finds past states, and connects `log`, `undo` and `rollback` to the undo engine. See DESIGN.md. */

export { announceCaveats, caveatFields, caveatLines, printedCaveats } from "./caveat-output.ts";
export { printChangeSets } from "./change-set-list.ts";
export { pickChanges, pickNote } from "./change-set-picker.ts";
export {
  differenceRecord,
  differencesOf,
  diffText,
  type KeyDifference,
  type LastChange,
  withLastChanges,
} from "./differences.ts";
export { type HistoryEntry, rangeOfKey } from "./key-history.ts";
export { LogPrinter } from "./log-printer.ts";
export { LogReader } from "./log-reader.ts";
export {
  assertNoRedoByAge,
  findRedoneOnEtcd,
  recordUndoOnEtcd,
  type Tokens,
} from "./moved-period.ts";
export { objectChangeText, valueText } from "./object-history.ts";
export { gapError, omissionFields, reportOmissions, reportStart } from "./omissions.ts";
export { assertCanSplitAt, assertSupports } from "./past-checks.ts";
export { excludedReporter, reportLatePeriod, reportLateTimes, reportRecorder } from "./past-notices.ts";
export { isCompacted, type PastKeys, readHistory, readKeys, stampsOf } from "./past-state.ts";
export { PastStore } from "./past-store.ts";
export { findPeriodEdges } from "./period-edges.ts";
export { planRollback } from "./rollback.ts";
export { parseChoice, repeatCommandOf } from "./selection-arguments.ts";
export { StampReader } from "./stamp-reader.ts";
