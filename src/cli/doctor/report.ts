/** Collects the outcomes of the checks of `metastore doctor` into a report, as text or JSON. */

import { Chalk } from "chalk";
import { countText, wrap } from "../../lib/text/format.ts";
import { type ExitCode, exitCode } from "../framework/errors/exit-codes.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import { type Finding, listText, type Outcome, severities } from "./finding.ts";

export interface CheckResult {
  readonly name: string;
  /**
   * The result of one `doctor` check. "incomplete" means that it found no problem, but could not examine
   * everything.
   */
  readonly result: "passed" | "failed" | "incomplete" | "not-applicable";
  /** The parts of the cluster that this `doctor` check could not examine, each with the reason. */
  readonly notChecked: readonly string[];
  readonly notApplicable: string | undefined;
}

export interface Report {
  /** The findings, most severe first. */
  readonly findings: readonly Finding[];
  readonly checks: readonly CheckResult[];
}

/** Builds the report from the name and the outcomes of each check. */
export function toReport(results: readonly (readonly [string, readonly Outcome[]])[]): Report {
  const order = Object.keys(severities);
  const findings = results
    .flatMap(([, outcomes]) => outcomes.filter((outcome) => "id" in outcome))
    .sort(
      (left, right) =>
        order.indexOf(left.id) - order.indexOf(right.id) ||
        (left.member ?? "").localeCompare(right.member ?? ""),
    );
  const checks = results.map(([name, outcomes]): CheckResult => {
    const notChecked = outcomes.flatMap((outcome) => ("notChecked" in outcome ? [outcome.notChecked] : []));
    const notApplicable = outcomes.find((outcome) => "notApplicable" in outcome)?.notApplicable;
    const check = { name, notChecked, notApplicable };
    if (outcomes.some((outcome) => "id" in outcome)) return { ...check, result: "failed" };
    if (notChecked.length > 0) return { ...check, result: "incomplete" };
    return { ...check, result: notApplicable === undefined ? "passed" : "not-applicable" };
  });
  return { findings, checks };
}

/**
 * Returns the exit code of `doctor`: 4 if the cluster is unreachable or has no quorum, 9 for any other
 * critical problem or warning or if the quorum could not be checked, and otherwise 0.
 */
export function exitCodeOf({ findings, checks }: Report): ExitCode {
  if (findings.some(({ id }) => id === "cluster-unreachable" || id === "no-quorum"))
    return exitCode.unavailable;
  const isUnknown = checks.some(({ name, result }) => name === "quorum" && result === "incomplete");
  return isUnknown || findings.some(({ id }) => severities[id] !== "notice") ? exitCode.partial : exitCode.ok;
}

export function reportRecord(report: Report): JsonRecord {
  return {
    healthy: exitCodeOf(report) === exitCode.ok,
    complete: report.checks.every(({ notChecked }) => notChecked.length === 0),
    findings: report.findings.map(({ id, member, message, fix }) => ({
      id,
      severity: severities[id],
      member,
      message,
      fix,
    })),
    checks: report.checks,
  };
}

/**
 * Formats the report for a reader.
 * @param columns - The width at which sentences are wrapped. Commands are never wrapped, so that they can be copied.
 */
export function reportText(
  { findings, checks }: Report,
  isColored: boolean,
  columns = Number.POSITIVE_INFINITY,
): string {
  const chalk = new Chalk({ level: isColored ? 1 : 0 });
  const colors = { critical: chalk.red.bold, warning: chalk.yellow.bold, notice: chalk.cyan.bold };
  const blocks = findings.map(({ id, message, fix }) => {
    const steps = fix.flatMap(({ text, command }, index) => [
      wrap(text, fix.length === 1 ? "  Fix: " : `  ${index + 1}. `, columns),
      ...(command === undefined ? [] : [`       ${chalk.bold(command)}`]),
    ]);
    const heading = `${colors[severities[id]](severities[id].toUpperCase())} ${id}`;
    return [heading, wrap(message, "  ", columns), ...steps].join("\n");
  });
  const namesOf = (matches: (check: CheckResult) => boolean): string[] =>
    checks.filter(matches).map(({ name }) => name);
  const gaps = [...new Set(checks.flatMap(({ notChecked }) => notChecked))].map((reason) =>
    wrap(
      `${namesOf(({ notChecked }) => notChecked.includes(reason)).join(", ")}: ${reason}`,
      "  - ",
      columns,
    ),
  );
  if (gaps.length > 0) blocks.push([chalk.bold("NOT CHECKED"), ...gaps].join("\n"));
  const passed = namesOf(({ result }) => result === "passed");
  const inapplicable = checks
    .filter(({ result }) => result === "not-applicable")
    .map(({ name, notApplicable }) => `${name} (${notApplicable})`);
  const summary = [
    ...(passed.length > 0 ? [`Passed: ${passed.join(", ")}.`] : []),
    ...(inapplicable.length > 0 ? [`Not applicable: ${inapplicable.join(", ")}.`] : []),
    summaryText(findings, namesOf(({ notChecked }) => notChecked.length > 0).length),
  ];
  return `${[...blocks, summary.map((line) => wrap(line, "", columns)).join("\n")].join("\n\n")}\n`;
}

function summaryText(findings: readonly Finding[], incomplete: number): string {
  const counts = Object.entries({
    critical: "critical problem",
    warning: "warning",
    notice: "notice",
  }).flatMap(([severity, noun]) => {
    const count = findings.filter(({ id }) => severities[id] === severity).length;
    return count === 0 ? [] : [countText(count, noun)];
  });
  const found = `Found ${counts.length === 0 ? "no problems" : listText(counts)}.`;
  return incomplete === 0 ? found : `${found} ${countText(incomplete, "check")} could not be completed.`;
}
