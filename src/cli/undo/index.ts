/** Finds past states, and connects `log`, `undo` and `rollback` to the undo engine. See ../DESIGN.md. */

export { findAuthSets, logAuth, noAuthSets } from "./auth-list.ts";
export { startAuthUndo, undoAuth } from "./auth-undo.ts";
export { announceCaveats, caveatFields, caveatLines, printedCaveats } from "./caveat-output.ts";
export { printChangeSets } from "./change-set-list.ts";
export { pickChanges, pickNote } from "./change-set-picker.ts";
export { LogPrinter } from "./log-printer.ts";
export { LogReader } from "./log-reader.ts";
export { mergeFields, mergeHints, offerMerge } from "./merge-offer.ts";
export {
  assertNoRepetition,
  relativeFlagOf,
  sameCommandText,
  type Tokens,
  unattendedError,
} from "./relative-time.ts";
export { planRollback } from "./rollback.ts";
export { assertNoKeyFlags, type CliChoice, parseChoice, repeatCommandOf } from "./selection-arguments.ts";
