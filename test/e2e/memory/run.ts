/**
 * Fills members that run under an enforced memory limit until they report NOSPACE, and checks that they keep working.
 *
 *   npm test -- memory [--limit 256,2048] [--size 32,1000,100000,1000000] [--engine memory,rocksdb]
 *                          [--scenario clients,restart,backup,overwrite,snapshot,delete] [--quota MIB]
 *
 * Limits are in MiB and value sizes in bytes. Each combination fills one store, and runs the scenarios on it in the above
 * order. `snapshot` adds a second member, which misses the overwrites. By default only the memory engine runs. RocksDB needs
 * a `--quota` below its default to finish in minutes. Creating a cgroup needs Linux, and usually root.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { printSummary, skipSuite } from "../../support/harness/summary.ts";
import { Cluster, type Member } from "../cluster/harness/index.ts";
import { MemoryCgroup, missingCgroupSupport } from "./cgroup.ts";
import { FullStore, TIMEOUT_MS } from "./scenarios.ts";

const MIB = 1_048_576;
const SCENARIOS = ["clients", "restart", "backup", "overwrite", "snapshot", "delete"];
const { values: options } = parseArgs({
  options: {
    limit: { type: "string", default: "256,2048" },
    size: { type: "string", default: "32,1000,100000,1000000" },
    engine: { type: "string", default: "memory" },
    scenario: { type: "string", default: SCENARIOS.join() },
    quota: { type: "string", default: "0" },
  },
});
const chosen = new Set(options.scenario.split(","));
for (const name of chosen)
  assert.ok(SCENARIOS.includes(name), `--scenario must be one of ${SCENARIOS}, not ${name}`);

function peakMibOf({ process: { pid } }: Member): number {
  return Math.round(
    Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024,
  );
}

/** Runs the chosen scenarios, and prints for each the highest resident memory of the members since they started. */
async function runScenarios(
  cluster: Cluster,
  valueBytes: number,
  confine: (member: Member) => Promise<void>,
): Promise<string> {
  const leader = cluster.members[0] ?? assert.fail("no member");
  await confine(leader);
  await leader.ready(TIMEOUT_MS);
  // A learner can be stopped without costing the leader its quorum.
  const learner = chosen.has("snapshot") ? await cluster.add(true, 120_000) : undefined;
  if (learner !== undefined) {
    await confine(learner);
    const isServing = () =>
      fetch(`http://${learner.process.endpoint}/livez`).then(
        ({ ok }) => ok,
        () => false,
      );
    await until(isServing, "the learner serves clients", TIMEOUT_MS);
  }
  const store = new FullStore(leader.process, valueBytes);
  const step = async (name: string, run: () => Promise<void>): Promise<void> => {
    const startMs = performance.now();
    await run();
    const peaks = cluster.members.map(peakMibOf).join(" and ");
    console.log(`        ${name}: peak ${peaks} MiB, ${Math.round((performance.now() - startMs) / 1_000)} s`);
  };
  await step("fill", () => store.fill());
  // A learner that lags would get a snapshot now. The leader would then keep the log for it, and send none in the scenario.
  if (learner !== undefined) await store.untilCopiedTo(learner);
  const summary = `quota ${(await store.quotaBytes()) / MIB} MiB, ${store.keys} keys`;
  if (chosen.has("clients")) await step("clients use all their memory", () => store.exhaustClientMemory());
  if (chosen.has("restart")) await step("restart", () => store.restart());
  if (chosen.has("backup")) await step("backup", () => store.saveBackup());
  const overwrite = () => step("overwrites with compaction near the quota", () => store.overwriteNearQuota());
  if (learner !== undefined)
    await step("snapshot installation into a full member", () => store.installInto(learner, overwrite));
  else if (chosen.has("overwrite")) await overwrite();
  if (chosen.has("delete")) await step("delete all keys, restart and compact", () => store.deleteAll());
  return summary;
}

const counts = { passed: 0, failed: 0 };

/** Runs one combination and prints its row. The files of a failed run are kept. */
async function runOne(engine: string, limitMib: number, valueBytes: number): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "metastore-memory-"));
  const cgroups: MemoryCgroup[] = [];
  /** Restarts a member in a cgroup of its own. */
  const confine = async (member: Member): Promise<void> => {
    const cgroup = new MemoryCgroup(limitMib * MIB);
    cgroups.push(cgroup);
    await member.kill();
    member.process.wrapper = cgroup.wrapper;
    member.spawn();
  };
  // The long election timeout also lengthens the time that a request may take on a busy machine.
  const flags = [
    `--storage=${engine}`,
    `--quota-backend-bytes=${Number(options.quota) * MIB}`,
    "--auto-compaction-retention=0",
    "--election-timeout=10000",
    "--snapshot-catchup-entries=1",
  ];
  const name = `${engine}, limit ${limitMib} MiB, values of ${valueBytes} B`;
  const startMs = performance.now();
  try {
    const cluster = await Cluster.start({ kind: "metastore", size: 1, folder, flags, isProxied: false });
    const summary = await runScenarios(cluster, valueBytes, confine).finally(() => cluster.close());
    console.log(`ok      ${name}: ${summary}, ${Math.round((performance.now() - startMs) / 1_000)} s`);
    rmSync(folder, { recursive: true });
    counts.passed++;
  } catch (error) {
    console.log(`FAILED  ${name} (files in ${folder}):`, error);
    counts.failed++;
  } finally {
    for (const cgroup of cgroups) cgroup.remove();
  }
}

const skipReason = missingCgroupSupport();
if (skipReason !== undefined) process.exit(skipSuite("memory", skipReason));
checkBuild();
for (const engine of options.engine.split(",")) {
  for (const limit of options.limit.split(",")) {
    for (const size of options.size.split(",")) await runOne(engine, Number(limit), Number(size));
  }
}
process.exitCode = printSummary(counts);
