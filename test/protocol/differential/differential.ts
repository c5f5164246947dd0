/**
 * `npm test -- differential` makes the same random calls on two transports and compares everything that the
 * client and the handler observe.
 *
 * - `--transport NAME`: the transport under test (default `wire`). `grpc-js` compares the reference with
 *   itself, which validates the test.
 * - `--reference NAME`: the reference transport (default `grpc-js`).
 * - `--calls N`: the number of calls (default 2000).
 * - `--seed S`: the random seed (default 1). A failure prints its seed and call number.
 * - `--injected-bugs`: wraps the transport with each injected bug in turn, and checks that every bug is detected.
 *
 * A call depends only on the seed and its number, so `--seed S --calls N+1` reproduces call N. Each intended difference has an
 * entry in `known-differences.ts`.
 */
import { parseArgs } from "node:util";
import { printSummary, printVerdict } from "../../support/harness/summary.ts";
import { injectedBugs } from "../injected-bugs.ts";
import { transportNamed, transports } from "../transports.ts";
import { printedPlan } from "./call-plan.ts";
import { type ComparisonReport, compareTransports, type UnequalCall } from "./comparison.ts";
import { knownDifferences } from "./known-differences.ts";

const SHOWN_MAX = 20;
const last = Object.keys(transports).at(-1) ?? "grpc-js";

const { values: flags } = parseArgs({
  options: {
    transport: { type: "string", default: last },
    reference: { type: "string", default: "grpc-js" },
    calls: { type: "string", default: "2000" },
    seed: { type: "string", default: "1" },
    "injected-bugs": { type: "boolean", default: false },
  },
});
const seed = Number(flags.seed);
const calls = Number(flags.calls);

async function main(): Promise<number> {
  const [reference, underTest] = [transportNamed(flags.reference), transportNamed(flags.transport)];
  if (flags["injected-bugs"]) return checkInjectedBugs();
  const startedAt = performance.now();
  const options = { seed, calls, unequalKept: SHOWN_MAX, unequalMax: Number.POSITIVE_INFINITY };
  const report = await compareTransports(reference, underTest, options);
  for (const unequal of report.unequal) show(unequal);
  showCounts(report);
  const seconds = (performance.now() - startedAt) / 1_000;
  console.log(
    `${flags.transport} compared with ${flags.reference}, seed ${seed}: ${(report.calls / seconds).toFixed(0)} calls/s`,
  );
  if (report.timedOut > 0) console.log(`${report.timedOut} calls timed out on the reference transport`);
  console.log(`${report.unequalCount} of ${report.calls} calls differed`);
  return printVerdict(report.calls > 0 && report.unequalCount === 0);
}

async function checkInjectedBugs(): Promise<number> {
  let missed = 0;
  const entries = Object.entries(injectedBugs);
  for (const [name, injectBug] of entries) {
    const report = await compareTransports(
      transportNamed(flags.reference),
      injectBug(transportNamed(flags.transport)),
      { seed, calls, unequalKept: 1, unequalMax: 1 },
    );
    const found = report.unequal[0];
    if (found === undefined) missed++;
    console.log(
      found === undefined
        ? `not ok  ${name}: not found in ${report.calls} calls of seed ${seed}`
        : `ok  ${name}: found by call ${found.number} (${found.plan.name}: ${found.differences[0]?.field})`,
    );
  }
  return printSummary({ passed: entries.length - missed, failed: missed });
}

function show({ number, plan, differences, left, right }: UnequalCall): void {
  console.log(`call ${number} of seed ${seed}: ${plan.name}`);
  console.log(`  ${printedPlan(plan)}`);
  for (const difference of differences) {
    console.log(
      `  ${difference.field}: ${flags.reference} ${short(difference.left)}, ${flags.transport} ${short(difference.right)}`,
    );
  }
  console.log(`  ${flags.reference}: ${short(JSON.stringify(left))}`);
  console.log(`  ${flags.transport}: ${short(JSON.stringify(right))}`);
  console.log(
    `  repeat: npm test -- differential --transport ${flags.transport} --seed ${seed} --calls ${number + 1}`,
  );
}

function short(text: string): string {
  return text.length > 1_500 ? `${text.slice(0, 1_500)}…` : text;
}

function showCounts(report: ComparisonReport): void {
  const names = [...report.names].sort(([, a], [, b]) => b - a).map(([name, count]) => `${name} ${count}`);
  console.log(`calls by kind: ${names.join(", ")}`);
  for (const entry of knownDifferences) {
    const count = report.covered.get(entry) ?? 0;
    console.log(`known difference, ${count} times: ${entry.field} of ${entry.plan}: ${entry.reason}`);
  }
}

process.exitCode = await main();
