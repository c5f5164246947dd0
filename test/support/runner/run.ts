/**
 * Runs the suites of `npm test`, `npm run test:fast` or `npm run test:extended` one after the other.
 *
 * Usage: test/support/runner/run.ts default|fast|extended [--only REGEX]. `--only` selects suites by name. The output ends with the duration of each suite,
 * the reasons for skips, the failures, and the line "N passed, N failed, N skipped".
 */
import { spawn } from "node:child_process";
import { delimiter } from "node:path";
import { parseArgs } from "node:util";
import { buildEtcd } from "../../compatibility/etcd-suites/programs.ts";
import { findProgram, repositoryRoot } from "../harness/programs.ts";
import { type Counts, countTests, failureExcerpt, skipReasons } from "./output.ts";
import { defaultSuites, extendedSuites, fastSuites, type Suite } from "./suites.ts";

interface Result {
  readonly name: string;
  readonly counts: Counts;
  readonly output: string;
  readonly seconds: number;
}

function runCommand([program, ...args]: Suite["command"]): Promise<{ code: number | null; output: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd: repositoryRoot, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        process.stdout.write(text);
        output += text;
      });
    }
    child.once("error", reject).once("close", (code) => resolve({ code, output }));
  });
}

async function runSuite({ name, command, requires = [], isOneTest = false }: Suite): Promise<Result> {
  console.log(`\n=== ${name}`);
  const missing = requires.filter((program) => findProgram(program) === undefined);
  if (missing.length > 0) {
    const output = `skipped: ${name}: requires ${missing.join(" and ")} on the PATH`;
    console.log(output);
    return { name, counts: { passed: 0, failed: 0, skipped: 1 }, output, seconds: 0 };
  }
  const startMs = performance.now();
  const { code, output } = await runCommand(command);
  const single = { passed: code === 0 ? 1 : 0, failed: code === 0 ? 0 : 1, skipped: 0 };
  const counts = isOneTest ? single : countTests(output, code);
  return { name, counts, output, seconds: (performance.now() - startMs) / 1_000 };
}

/** Builds the reference etcd if Go is installed, and puts it on the PATH ahead of any other version. */
function addReferenceEtcd(): void {
  if (findProgram("go") === undefined) return;
  console.log("Preparing the reference etcd. Go needs a few minutes to build it the first time.");
  process.env["PATH"] = `${buildEtcd()}${delimiter}${process.env["PATH"]}`;
}

/** Prints the summary and returns the totals. Failures come last, because CI systems often keep only the end of a log. */
function printSummary(results: readonly Result[]): Counts {
  console.log("\n=== Summary");
  for (const { name, counts, seconds } of results) {
    const verdict = counts.failed > 0 ? "FAILED" : counts.passed > 0 ? "passed" : "skipped";
    console.log(`${verdict.padEnd(8)}${seconds.toFixed(0).padStart(5)} s  ${name}`);
  }
  for (const reason of results.flatMap(({ output }) => skipReasons(output)))
    console.log(`skipped: ${reason}`);
  for (const { name, counts, output } of results) {
    if (counts.failed > 0) console.log(`\n=== Failed: ${name}\n${failureExcerpt(output)}`);
  }
  const sum = (key: keyof Counts): number => results.reduce((total, { counts }) => total + counts[key], 0);
  const total = { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped") };
  console.log(`\n${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`);
  return total;
}

function suitesOf(tier: string | undefined): readonly Suite[] {
  if (tier === "fast") return fastSuites;
  if (tier === "default") return defaultSuites;
  if (tier !== "extended") throw new Error(`expected default, fast or extended, but got ${tier}`);
  // The other tiers use a fixed seed so that they are repeatable. This one looks for new failures.
  process.env["METASTORE_SEED"] ??= String(Date.now() % 1_000_000);
  console.log(`To repeat this run, set METASTORE_SEED=${process.env["METASTORE_SEED"]}`);
  return extendedSuites(process.env["METASTORE_SEED"]);
}

const { values, positionals } = parseArgs({
  options: { only: { type: "string", default: "" } },
  allowPositionals: true,
});
const [tier] = positionals;
const suites = suitesOf(tier).filter(({ name }) => new RegExp(values.only, "i").test(name));
if (tier !== "fast") addReferenceEtcd();
const results: Result[] = [];
for (const suite of suites) results.push(await runSuite(suite));
const total = printSummary(results);
process.exitCode = total.failed === 0 && total.passed > 0 ? 0 : 1;
