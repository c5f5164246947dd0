/** Shows, saves, writes and reports the plans of `import`, `undo`, `rollback`, `resume` and `mirror`. See ../DESIGN.md. */

export { addCandidate, type Candidate, contentOf, type KeyContent } from "./candidate.ts";
export { controllerFlags } from "./controller-manager.ts";
export { HeldSignals } from "./held-signals.ts";
export { inputError, type Origin, originText } from "./origin.ts";
export { namespaceOf, PlanCommand, type PlanRun, planFlags, planHelp } from "./plan-command.ts";
export { listPlans, PlanFile, type PrintedCaveat, planPaths } from "./plan-file.ts";
export { readBase, readKeyValues } from "./reads.ts";
export { countsText, keysWith, LINE_COLUMNS, printPlan, questionFor, stoppedError } from "./report.ts";
export { type Extent, SortedList, SpilledList, SpillFile } from "./spill-file.ts";
export { writePlan } from "./write-plan.ts";
