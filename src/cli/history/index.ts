/** The logic of the commands that read or restore past states: `history`, `get --at`, `diff` and `rollback`. */

export { differenceRecord, diffText } from "./differences.ts";
export {
  currentRevision,
  explainCompacted,
  parseRevision,
  parseRevisionRange,
  parseTime,
  revisionSince,
} from "./points.ts";
export { Rollback, stepsPerTxnDefault } from "./rollback.ts";
export { previewRollback, runRollback } from "./rollback-report.ts";
