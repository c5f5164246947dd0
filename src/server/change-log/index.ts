/** A member's change log, which keeps on disk what compactions remove from the store, and the queries over both. See DESIGN.md. */

export { copyFiles, readParts, restoredSpanOf } from "./backup-files.ts";
export { ChangeLog, type ChangeLogOptions } from "./change-log.ts";
export { type ChangeResult, queryChanges } from "./change-query.ts";
export { readErasureCount, writeErasureCount } from "./erasure-record.ts";
export { changeLogMethods } from "./gap-filler.ts";
export {
  MissingChangesError,
  type PastRange,
  type PastRangeQuery,
  readPastRange,
  recordsOf,
} from "./past-range.ts";
export { Upkeep } from "./upkeep.ts";
