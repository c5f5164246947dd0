/**
 * Entry point of `npm test -- cluster`, which runs the scenarios in `scenarios/` on clusters of real
 * processes. Requires `npm run build`. The last line of the output is "N passed, N failed, N skipped".
 *
 * Options: `[--only kill-leader,catch-up] [--short] [--seed 1] [--server etcd] [--storage
 * memory|rocksdb|mixed] [--keep]`. `CATCH_UP_ENTRIES` sets the number of entries in the catch-up scenario.
 *
 * Each member advertises a TCP proxy as its peer URL, so a test can stall, drop, reset or slow down any directed link. The clients
 * never retry, so each recorded outcome belongs to exactly one attempt. After the faults, the members must have equal hashes and
 * histories, and the recorded history must pass the checkers in test/support/checkers.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { storageOf } from "../../support/harness/storages.ts";
import { report, resultFromError } from "./report.ts";
import { scenarios } from "./scenarios/index.ts";
import type { ScenarioOptions, ScenarioResult } from "./scenarios/scenario.ts";

const { values: flags } = parseArgs({
  options: {
    only: { type: "string" },
    short: { type: "boolean", default: false },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    server: { type: "string", default: "metastore" },
    program: { type: "string" },
    storage: { type: "string" },
    keep: { type: "boolean", default: false },
  },
});

async function main(): Promise<number> {
  const kind = flags.server === "etcd" ? "etcd" : "metastore";
  const wanted = flags.only?.split(",");
  const chosen = scenarios.filter(({ name }) => wanted?.includes(name) ?? true);
  const unknown = wanted?.filter((name) => scenarios.every((scenario) => scenario.name !== name)) ?? [];
  if (unknown.length > 0) throw new Error(`unknown scenario: ${unknown.join(", ")}`);
  const folder = mkdtempSync(join(tmpdir(), "metastore-cluster-"));
  let failed = 0;
  console.log(`${kind}, seed ${flags.seed}${flags.short ? ", short" : ""}`);
  for (const { name, guarantee, run } of chosen) {
    console.log(`\n${name}: ${guarantee}`);
    const beganMs = performance.now();
    const scenarioFolder = join(folder, name);
    mkdirSync(scenarioFolder);
    let result: ScenarioResult;
    try {
      const options: ScenarioOptions = {
        kind,
        folder: scenarioFolder,
        seed: Number(flags.seed),
        ...(flags.program === undefined ? {} : { program: flags.program }),
        ...(flags.storage === undefined ? {} : { storage: storageOf(flags.storage) }),
        log: (text: string) => console.log(`  ${text}`),
      };
      result = await run(options, flags.short);
    } catch (error) {
      result = resultFromError(error);
    }
    const hasFailed = !report(result);
    if (hasFailed) failed += 1;
    else if (!flags.keep) rmSync(scenarioFolder, { recursive: true, force: true });
    const seconds = ((performance.now() - beganMs) / 1_000).toFixed(0);
    console.log(`  ${hasFailed ? "FAILED" : "passed"} after ${seconds} s`);
  }
  if (failed > 0 || flags.keep) console.log(`\ndata and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  console.log(`\n${chosen.length - failed} passed, ${failed} failed, 0 skipped`);
  return failed === 0 ? 0 : 1;
}

process.exit(await main());
