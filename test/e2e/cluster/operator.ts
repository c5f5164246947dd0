/**
 * Entry point of `npm test -- operator [--storage memory|rocksdb] [--keep]`, which runs the incident
 * drill (`operator/incident-drill.ts`). Without `--storage`, it runs once for each engine. Requires `npm run
 * build`. The last line of the output is "N passed, N failed, N skipped".
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild } from "../../support/harness/index.ts";
import { runIncidentDrill } from "./operator/incident-drill.ts";
import { report, resultFromError } from "./report.ts";
import type { ScenarioResult } from "./scenarios/scenario.ts";

const { values: flags } = parseArgs({
  options: { storage: { type: "string" }, keep: { type: "boolean", default: false } },
});

async function main(): Promise<number> {
  const engines = flags.storage === undefined ? ["memory", "rocksdb"] : [flags.storage];
  checkBuild();
  const folder = mkdtempSync(join(tmpdir(), "metastore-operator-"));
  let failed = 0;
  for (const storage of engines) {
    console.log(`\n${storage}`);
    const hasPassed = report(await runDrill(join(folder, storage), storage));
    console.log(`  ${hasPassed ? "passed" : "FAILED"}`);
    if (!hasPassed) failed++;
  }
  if (failed > 0 || flags.keep) console.log(`\ndata and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  console.log(`\n${engines.length - failed} passed, ${failed} failed, 0 skipped`);
  return failed === 0 ? 0 : 1;
}

async function runDrill(folder: string, storage: string): Promise<ScenarioResult> {
  const startMs = performance.now();
  const log = (text: string): void =>
    console.log(`  ${((performance.now() - startMs) / 1_000).toFixed(1)} s: ${text}`);
  try {
    return await runIncidentDrill({ folder, storage, log });
  } catch (error) {
    return resultFromError(error);
  }
}

process.exit(await main());
