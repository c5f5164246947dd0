/**
 * Audits the dependencies. It lists every advisory, but fails only for those in code that a release contains. It reports a skip if the
 * registry has no audit endpoint. Any other error fails.
 */
import { spawnSync } from "node:child_process";
import { printSummary } from "../harness/summary.ts";
import { shippedPackages } from "./shipped-packages.ts";

/** An entry in the report of `npm audit --json`. */
interface Vulnerability {
  /** The package's own advisories, and the names of its vulnerable dependencies, which have entries of their own. */
  readonly via: readonly (string | { readonly title: string; readonly url: string })[];
  /** The folders of the affected copies. */
  readonly nodes: readonly string[];
}

/** Prints the advisories, and returns the number of those in shipped packages. */
function printAdvisories(vulnerabilities: Record<string, Vulnerability>): number {
  const shipped = shippedPackages();
  let count = 0;
  for (const [name, { via, nodes }] of Object.entries(vulnerabilities)) {
    const isShipped = nodes.some((folder) => shipped.has(folder));
    for (const { title, url } of via.filter((each) => typeof each !== "string")) {
      console.log(`${name} (${isShipped ? "shipped" : "not shipped"}): ${title} ${url}`);
      if (isShipped) count++;
    }
  }
  return count;
}

// The log level overrides the inherited one of `npm test --silent`, which hides the findings and the registry's status.
const args = ["audit", "--json", "--include=dev", "--loglevel=warn"];
const { stdout, stderr, error } = spawnSync("npm", args, { encoding: "utf8" });
if (error !== undefined) throw error;
const rejection = /^npm warn audit (404|405|501) /im.exec(stderr)?.[1];
if (rejection === undefined) {
  const { vulnerabilities } = JSON.parse(stdout || "{}");
  if (vulnerabilities === undefined) throw new Error(`npm audit failed:\n${stdout}${stderr}`);
  const failed = printAdvisories(vulnerabilities);
  process.exitCode = printSummary({ passed: failed === 0 ? 1 : 0, failed, skipped: 0 });
} else {
  console.log(
    `skipped: the registry offers no audit (HTTP status ${rejection})\n0 passed, 0 failed, 1 skipped`,
  );
}
