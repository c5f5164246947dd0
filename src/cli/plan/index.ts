/** The planner and the writer that `import`, `rollback`, `revert`, `resume` and `mirror` share. See ../DESIGN.md. */

export { HeldSignals } from "./held-signals.ts";
export type { Plan } from "./plan.ts";
export { namespaceOf, PlanCommand, planFlags, planHelp } from "./plan-command.ts";
export { listPlans, PlanFile } from "./plan-file.ts";
export { countsText, printPlan, questionFor } from "./report.ts";
export { Spool } from "./spool.ts";
