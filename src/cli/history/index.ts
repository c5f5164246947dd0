/** The logic of the commands that read past states: `history`, `get --at` and `diff`. */

export { differenceRecord, diffText } from "./differences.ts";
export {
  currentRevision,
  explainCompacted,
  parseRevision,
  parseRevisionRange,
  parseTime,
  revisionSince,
} from "./points.ts";
