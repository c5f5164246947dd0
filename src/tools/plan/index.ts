/** The planner and the writer that `import`, `rollback`, `revert`, `resume` and `mirror` share. See DESIGN.md. */

export { BATCH_BYTES, inBatches } from "./batches.ts";
export { describeDiscontinuity } from "./discontinuity.ts";
export { HeldSignals } from "./held-signals.ts";
export { Journal } from "./journal.ts";
export { inputError, type Origin, originText } from "./origin.ts";
export {
  type Candidate,
  contentOf,
  isWrite,
  type KeyContent,
  Plan,
  type PlanBase,
  type Step,
  sizeBytesOf,
} from "./plan.ts";
export { namespaceOf, PlanCommand, planFlags, planHelp } from "./plan-command.ts";
export { listPlans, PlanFile } from "./plan-file.ts";
export { baseOf, findDeletions, readBase, readKeys } from "./reads.ts";
export { countsText, keysWith, printPlan, questionFor, stoppedError, writesOf } from "./report.ts";
export { type Extent, merged, SortedList, SpilledList, SpillFile } from "./spill-file.ts";
export { writePlan } from "./writer.ts";
