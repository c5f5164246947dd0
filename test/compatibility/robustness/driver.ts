/** Builds and starts the Go driver, which executes one run of etcd's robustness suite. */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { closeSync, existsSync, openSync, readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/index.ts";
import { buildFolder, go } from "../etcd-suites/programs.ts";
import type { Run } from "./plan.ts";
import type { Outcome, Result } from "./verdict.ts";

/** Compiles the Go driver with the module of test/compatibility/etcd-suites, unless it is cached, and returns its path. */
export function buildDriver(): string {
  const folder = join(repositoryRoot, "test/compatibility/robustness");
  const sources = readdirSync(folder)
    .filter((name) => name.endsWith(".go"))
    .map((name) => join(folder, name));
  const hash = createHash("sha256");
  for (const source of sources) hash.update(readFileSync(source));
  const path = join(buildFolder(), `robustness-${hash.digest("hex").slice(0, 12)}.test`);
  if (!existsSync(path)) {
    go("test", "-c", "-o", `${path}.${process.pid}`, ...sources);
    renameSync(`${path}.${process.pid}`, path);
  }
  return path;
}

/** Executes one run against `program`. The members' data, the report and driver.log are written to `dir`. */
export async function runDriver(driver: string, program: string, run: Run, dir: string): Promise<Outcome> {
  const { electionMs, ...others } = run;
  const flags = Object.entries({ ...others, "election-ms": electionMs, program, dir });
  const log = openSync(join(dir, "driver.log"), "w");
  const child = spawn(
    driver,
    ["-test.v", "-test.timeout=10m", ...flags.map(([name, value]) => `-${name}=${value}`)],
    {
      cwd: dir,
      env: { ...process.env, GODEBUG: "randseednop=0" },
      stdio: ["ignore", log, log],
    },
  );
  closeSync(log);
  const [exitCode] = (await once(child, "exit")) as [number | null];
  const path = join(dir, "result.json");
  return {
    exitCode,
    result: existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Result) : undefined,
  };
}
