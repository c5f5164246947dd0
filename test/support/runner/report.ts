/** Writes the report of a run of the gate or of a long tier. It belongs to that run's logs, which the workflows keep as an artifact. */
import { writeFileSync } from "node:fs";
import { availableParallelism, totalmem } from "node:os";
import { join } from "node:path";
import type { Checkout } from "./gate.ts";
import { hasFailed, type Result } from "./step.ts";
import type { Tier } from "./tiers.ts";

export interface TierRun {
  readonly tier: Tier;
  /** The checkout when the run began. */
  readonly checkout: Checkout;
  readonly seed: number;
  /** The number of steps that the run was to make. */
  readonly stepCount: number;
  readonly minutes: number;
  readonly results: readonly Result[];
}

/** Writes the report to `folder`, and returns its headline and its path. */
export function writeReport(folder: string, run: TierRun): { headline: string; path: string } {
  const { tier, checkout, seed, stepCount, minutes, results } = run;
  const passedCount = results.filter((result) => !hasFailed(result)).length;
  const subject = `Commit ${checkout.commit}${checkout.changes === "" ? "" : " with uncommitted changes"}`;
  const verdict = passedCount === stepCount ? "passed" : "did not pass";
  const headline = `${subject} ${verdict} ${tier === "release" ? "the release gate" : `the selected steps of the ${tier} tier`}.`;
  const skips = results.flatMap(({ name, skipReasons }) =>
    skipReasons.map((reason) => `- \`${name}\`: ${reason}`),
  );
  const host = `${process.platform} ${process.arch} with ${availableParallelism()} cores and ${Math.round(totalmem() / 2 ** 30)} GiB`;
  const lines = [
    `# \`npm test -- ${tier}\``,
    "",
    `**${headline}** ${passedCount} of ${stepCount} steps ended without a failure, in one run of ${Math.round(minutes)} minutes.`,
    "",
    `The run used Node ${process.version} and seed ${seed}, on ${host}, and ended on ${new Date().toISOString().slice(0, 10)}.`,
    "",
    "| `npm test --` | Passed | Failed | Skipped | Minutes |",
    "|---|---:|---:|---:|---:|",
    ...results.map(
      ({ name, counts: { passed, failed, skipped }, seconds }) =>
        `| \`${name}\` | ${passed} | ${failed} | ${skipped} | ${(seconds / 60).toFixed(1)} |`,
    ),
    ...(skips.length === 0 ? [] : ["", "## Skipped tests", "", ...skips]),
  ];
  const path = join(folder, "report.md");
  writeFileSync(path, `${lines.join("\n")}\n`);
  return { headline, path };
}
