/** The logic of `metastore doctor`, which examines a cluster and reports its problems with their fixes. See ../DESIGN.md. */

export { type CommandLines, commandLines } from "./command-lines.ts";
export { diagnose } from "./diagnose.ts";
export type { Finding, Outcome } from "./finding.ts";
export type { Source } from "./recovery.ts";
export { exitCodeOf, type Report, reportRecord, reportText } from "./report.ts";
