/** Plans that change many keys, and the conditional writer that undo, rollback, import and mirror share. See DESIGN.md. */

export { BATCH_BYTES, inBatches } from "./batches.ts";
export { describeDiscontinuity } from "./discontinuity.ts";
export {
  isRestored,
  Journal,
  type JournalEntry,
  type Outcome,
  unknownOutcomeText,
  writesOf,
} from "./journal.ts";
export { filter, type Keyed, type List, type Lists, listsInMemory, mergeSorted } from "./lists.ts";
export {
  type ConsentNeed,
  type ControllerManagerNeed,
  isHarmful,
  isMerge,
  isWrite,
  type KeyAction,
  mergeRemark,
  type NumberedStep,
  Plan,
  type Step,
  type StepRemarks,
  sizeBytesOf,
} from "./plan.ts";
export { findDeletions, readVersions } from "./reads.ts";
export {
  OversizedStepError,
  type StepPolicy,
  type WriteGuard,
  type WriterOptions,
  writeSteps,
} from "./writer.ts";
export { undoIdOf, type Writes, withRevision } from "./writes.ts";
