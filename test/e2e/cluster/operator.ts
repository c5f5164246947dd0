/**
 * One cluster goes through everything that goes wrong by the book, one after the other, while clients write:
 * npm run test:operator [-- --storage memory|rocksdb] [--keep]. Without --storage on one engine after the other. Needs
 * `npm run build`. Ends with "N passed, N failed, N skipped".
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild } from "../../support/harness/index.ts";
import { runIncidentDrill } from "./operator/incident-drill.ts";
import { broken, report } from "./report.ts";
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
    const isSound = report(await live(join(folder, storage), storage));
    console.log(`  ${isSound ? "passed" : "FAILED"}`);
    if (!isSound) failed++;
  }
  if (failed > 0 || flags.keep) console.log(`\ndata and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  console.log(`\n${engines.length - failed} passed, ${failed} failed, 0 skipped`);
  return failed === 0 ? 0 : 1;
}

async function live(folder: string, storage: string): Promise<ScenarioResult> {
  const beganMs = performance.now();
  const say = (text: string): void =>
    console.log(`  ${((performance.now() - beganMs) / 1_000).toFixed(1)} s: ${text}`);
  try {
    return await runIncidentDrill({ folder, storage, log: say });
  } catch (error) {
    return broken(error);
  }
}

// Not by running out of work: Node 20 then waits at times, spinning, for a request that it has lost.
process.exit(await main());
