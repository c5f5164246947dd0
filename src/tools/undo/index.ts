/** Finds past changes and states, and plans how to undo them. See DESIGN.md. */

export type { PastKeys } from "./change.ts";
export {
  differenceRecord,
  differencesOf,
  diffText,
  type KeyDifference,
  type LastChange,
  withLastChanges,
} from "./differences.ts";
export { LogPrinter, totalOf } from "./log-printer.ts";
export { LogReader } from "./log-reader.ts";
export { gapError, isCompacted, PastReader } from "./past-reader.ts";
export { planRevert } from "./revert.ts";
export { planRollback } from "./rollback.ts";
export { keySetOf, rangeOfKey, Selection } from "./selection.ts";
export { StampReader } from "./stamp-reader.ts";
