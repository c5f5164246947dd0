/** Finds past changes and states, and plans how to undo them. See DESIGN.md. */

export type { PastKeys } from "./change.ts";
export { findWholeSet } from "./change-set-bounds.ts";
export { printChangeSets, repetitionFilterFor } from "./change-set-list.ts";
export { pickChangeSet } from "./change-set-picker.ts";
export { ChangeSetReader } from "./change-set-reader.ts";
export {
  differenceRecord,
  differencesOf,
  diffText,
  type KeyDifference,
  type LastChange,
  withLastChanges,
} from "./differences.ts";
export type { HistoryEntry } from "./key-history.ts";
export { keySetOf, rangeOfKey } from "./key-set.ts";
export { LogPrinter } from "./log-printer.ts";
export { LogReader } from "./log-reader.ts";
export { gapError, omissionFields, reportOmissions, reportStart } from "./omissions.ts";
export { isCompacted, PastReader } from "./past-reader.ts";
export { planRevert } from "./revert.ts";
export { planRollback } from "./rollback.ts";
export { Selection } from "./selection.ts";
export {
  assertSelective,
  commandLineFor,
  parseSelectionArguments,
  resolveSelection,
  type SelectionArguments,
} from "./selection-arguments.ts";
export { StampReader } from "./stamp-reader.ts";
