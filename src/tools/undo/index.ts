/** Finds past changes and states in the cluster and in its archive, and plans how to undo them. See DESIGN.md. */

export type { Gap, PastKeys } from "./change-source.ts";
export {
  differenceRecord,
  differencesOf,
  diffText,
  type KeyDifference,
  type LastChange,
  withLastChanges,
} from "./differences.ts";
export { type KeyChange, keyHistory } from "./key-history.ts";
export { LogPrinter, totalOf } from "./log-printer.ts";
export { LogReader } from "./log-reader.ts";
export { PastReader } from "./past-reader.ts";
export { planRevert } from "./revert.ts";
export { planRollback } from "./rollback.ts";
export { keySetOf, rangeOfKey, Selection } from "./selection.ts";
export { StampReader } from "./stamp-reader.ts";
