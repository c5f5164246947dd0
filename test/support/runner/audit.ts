/** Audits the dependencies, or reports a skip if the registry has no audit endpoint. Any other error fails. */
import { spawnSync } from "node:child_process";

// The bundled packages are development dependencies, so those must be audited too. The log level overrides the
// inherited one of `npm test --silent`, which hides the findings and the registry's status.
const args = ["audit", "--include=dev", "--loglevel=warn"];
const { status, stdout, stderr, error } = spawnSync("npm", args, { encoding: "utf8" });
if (error !== undefined) throw error;
console.log(stdout + stderr);
const rejection = /^npm warn audit (404|405|501) /im.exec(stderr)?.[1];
if (status === 0) console.log("1 passed, 0 failed");
else if (rejection === undefined) process.exitCode = status ?? 1;
else
  console.log(
    `skipped: the registry offers no audit (HTTP status ${rejection})\n0 passed, 0 failed, 1 skipped`,
  );
