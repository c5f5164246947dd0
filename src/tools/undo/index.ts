/** Finds past states, and connects `log`, `undo` and `rollback` to the undo engine. See DESIGN.md. */

export { printChangeSets } from "./change-set-list.ts";
export { pickChanges, pickNote } from "./change-set-picker.ts";
export { changeSetRecord } from "./change-set-text.ts";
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
  redoWarnings,
  type Tokens,
} from "./moved-period.ts";
export { objectChangeText, valueText } from "./object-history.ts";
export { gapError, omissionFields, reportOmissions, reportStart, reportUnstamped } from "./omissions.ts";
export { isCompacted, type PastKeys, PastReader } from "./past-reader.ts";
export { findPeriodEdges, type PeriodEdge, periodEdgeLines } from "./period-edges.ts";
export { planRollback } from "./rollback.ts";
export { commandLineFor, parseChoice, repeatCommandOf } from "./selection-arguments.ts";
export { StampReader } from "./stamp-reader.ts";
export { acceptGaps, longerHistoryNotice, warningsOf } from "./warnings.ts";
