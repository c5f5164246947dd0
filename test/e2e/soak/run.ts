/**
 * The soak test: `npm test -- soak [--minutes 120] [--seed N]`. It checks that a cluster under a steady load loses no acknowledged
 * write, and that its resource use and latency end within limits (`growth.ts`). It needs Linux, and a host that does nothing else.
 * A much shorter run can fail because the members are still warming up.
 *
 * A restart would hide a leak, so only the third member is ever killed. One member of each engine and the archiver live for the
 * whole run. Samples alternate with faults, so the latencies exclude the faults. A garbage collection is forced before each sample
 * of the heap, which keeps resident memory lower than it is in production.
 *
 * The test writes a report with plots to a temporary folder, and prints its path. A failed run also keeps the logs and the
 * samples.
 */
import assert from "node:assert/strict";
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { createPrng } from "../../../src/lib/prng.ts";
import { checkBuild, repositoryRoot, versionOf } from "../../support/harness/index.ts";
import { printSummary, skipSuite } from "../../support/harness/summary.ts";
import { sampleIn } from "../../support/metrics.ts";
import { converge } from "../cluster/checks/convergence.ts";
import {
  archiverFlags,
  type Contents,
  Deployment,
  LIMIT_MS,
  memberFlags,
  readContents,
} from "./deployment.ts";
import { faultsOf } from "./faults.ts";
import type { Sample } from "./measures.ts";
import { type Check, markdownOf, type Run, seriesOf, svgOf } from "./report.ts";
import { operations, rates, Workload } from "./workload.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "120" },
    seed: { type: "string", default: process.env["METASTORE_SEED"] ?? "1" },
  },
});
const [minutes, seed] = [Number(flags.minutes), Number(flags.seed)];

const SAMPLE_MS = 10_000;
const SAMPLES_PER_FAULT = 3;
/** The share of each kind of operation that must succeed. A member without load would not grow either. */
const SUCCESS_SHARE_MIN = 0.75;
/** The subjects of the members' samples, in the order of `Cluster.members`. */
const memberSubjects = ["m1, memory", "m2, RocksDB", "m3, memory, restarted"];

/** Alternates between samples and faults until the time is over or `signal` is aborted. Returns the count of each fault. */
async function sampleBetweenFaults(
  deployment: Deployment,
  workloads: readonly Workload[],
  signal: AbortSignal,
  record: (sample: Sample) => void,
): Promise<Map<string, number>> {
  const faults = faultsOf(deployment, createPrng(seed));
  const counts = new Map(faults.map(({ name }) => [name, 0]));
  const startMs = performance.now();
  const minuteNow = () => (performance.now() - startMs) / 60_000;
  for (let count = 1; minuteNow() < minutes && !signal.aborted; count++) {
    const latencies = await Promise.all(workloads.map((workload) => workload.readLatencies(SAMPLE_MS)));
    const minute = minuteNow();
    for (const [at, member] of deployment.cluster.members.entries())
      record({
        minute,
        subject: memberSubjects[at]!,
        ...latencies[at],
        ...(await deployment.readMember(member)),
      });
    record({ minute, subject: "archiver", ...(await deployment.readArchiver()) });
    if (count % SAMPLES_PER_FAULT !== 0) continue;
    const { name, apply } = faults[(count / SAMPLES_PER_FAULT - 1) % faults.length]!;
    console.log(`minute ${minute.toFixed(1)}: ${name}`);
    if (await apply()) counts.set(name, counts.get(name)! + 1);
  }
  return counts;
}

/** Throws unless each member and a restore from the archive have every acknowledged write. Returns the checked revision. */
async function assertNoLoss(deployment: Deployment, workloads: readonly Workload[]): Promise<number> {
  const { cluster } = deployment;
  const { revision } = await converge(cluster, LIMIT_MS);
  const copies = await Promise.all(cluster.members.map(({ endpoint }) => readContents(endpoint, revision)));
  copies.push(await deployment.restore(revision));
  const messagesOf = (contents: Contents) => [...contents.values()].map((kv) => JSON.stringify(kv));
  for (const [at, contents] of copies.entries()) {
    const name = cluster.names[at] ?? "the restored server";
    console.log(`checking the ${contents.size} keys of ${name}`);
    for (const entry of workloads.flatMap(({ entries }) => entries)) entry.observe(contents.get(entry.key));
    assert.deepEqual(
      messagesOf(contents),
      messagesOf(copies[0]!),
      `${name} differs from ${cluster.names[0]}`,
    );
  }
  return revision;
}

/** The members' resource use covers the change log only if it has saved changes, filled its gaps and deleted expired files. */
async function checkChangeLogs({ cluster }: Deployment): Promise<Check> {
  const allMetrics = await Promise.all(cluster.members.map(({ process }) => process.metrics()));
  const spans = allMetrics.map((metrics) => ({
    from: sampleIn(metrics, "metastore_undo_oldest_revision"),
    to: sampleIn(metrics, "etcd_debugging_mvcc_compact_revision"),
    gaps: sampleIn(metrics, "metastore_change_log_gaps"),
  }));
  const revisions = spans.map(({ from, to }) => `${from} to ${to}`).join(", ");
  return {
    title: `each member's change log has no gap, and holds only the recent compacted revisions (${revisions}).`,
    hasPassed: spans.every(({ from, to, gaps }) => gaps === 0 && 1 < from && from < to),
  };
}

function checkLoad(workloads: readonly Workload[]): Check[] {
  return operations.map((name) => {
    const counts = workloads.map(({ succeeded }) => succeeded[name]);
    const countMin = Math.ceil(SUCCESS_SHARE_MIN * rates[name] * minutes * 60);
    return {
      title: `each member completed at least ${countMin} operations of the kind \`${name}\` (${counts.join(", ")}).`,
      hasPassed: counts.every((count) => count >= countMin),
    };
  });
}

async function soak(folder: string): Promise<Run> {
  const commit = versionOf("git", "-C", repositoryRoot, "describe", "--always", "--abbrev=12", "--exclude=*");
  const isChanged = versionOf("git", "-C", repositoryRoot, "status", "--porcelain", "--", ":!docs") !== "";
  const conditions = [
    `Commit ${commit}${isChanged ? " with local changes" : ""}, ${new Date().toISOString().slice(0, 10)}, seed ${seed}.`,
    `Node ${process.version} on ${process.platform} ${process.arch}. All processes shared ${availableParallelism()} cores.`,
    `Members: mutual TLS, passwords, two prefix quotas, and \`${memberFlags.join(" ")}\`.`,
    `Archiver: an encrypted archive in a directory, and \`${archiverFlags.join(" ")}\`.`,
    `Operations per second on each member: ${operations.map((name) => `${name} ${rates[name]}`).join(", ")}.`,
  ];
  const deployment = await Deployment.start(folder, seed);
  try {
    const workloads = deployment.cluster.members.map(
      (member, at) => new Workload(member.name, deployment.optionsFor(member), createPrng(seed + 1 + at)),
    );
    const stop = new AbortController();
    const running = Promise.all(workloads.map((workload) => workload.run(stop)));
    const samples: Sample[] = [];
    const faultCounts = await sampleBetweenFaults(deployment, workloads, stop.signal, (sample) => {
      samples.push(sample);
      appendFileSync(join(folder, "samples.jsonl"), `${JSON.stringify(sample)}\n`);
    });
    stop.abort();
    await running;
    for (const [at, { failed }] of workloads.entries())
      console.log(`failed operations on ${memberSubjects[at]}: ${JSON.stringify(failed)}`);
    const errors = workloads.flatMap(({ errors }) => errors);
    if (errors.length > 0) throw errors[0];
    const revision = await assertNoLoss(deployment, workloads);
    const checks = [
      {
        title: `each member and a restore from the archive have every acknowledged write, up to revision ${revision}.`,
        hasPassed: true,
      },
      {
        title: `every fault took place: ${[...faultCounts].map(([name, count]) => `${name} (${count})`).join("; ")}.`,
        hasPassed: [...faultCounts.values()].every((count) => count > 0),
      },
      await checkChangeLogs(deployment),
      ...checkLoad(workloads),
    ];
    return { minutes, conditions, checks, series: seriesOf(samples, minutes) };
  } finally {
    await deployment.close();
  }
}

function writeReport(run: Run): void {
  // The Nightly workflow keeps every folder with this prefix as an artifact.
  const folder = mkdtempSync(join(tmpdir(), "metastore-test-logs-soak-"));
  writeFileSync(join(folder, "soak.md"), markdownOf(run));
  writeFileSync(join(folder, "soak.svg"), svgOf(run));
  console.log(`the report is in ${folder}`);
}

async function main(): Promise<number> {
  assert.ok(
    minutes > 0 && Number.isInteger(seed),
    "--minutes must be above 0, and --seed must be an integer",
  );
  if (process.platform !== "linux") return skipSuite("soak", "requires Linux, because it reads /proc");
  checkBuild();
  const folder = mkdtempSync(join(tmpdir(), "metastore-soak-"));
  console.log(`seed ${seed}; the logs and samples are in ${folder}, which is kept if the test fails`);
  const run = await soak(folder);
  writeReport(run);
  const results = [
    ...run.checks,
    ...run.series.map(({ measure, subject, levels, limit, verdict }) => ({
      title: `${measure.title} of ${subject}: ${verdict} (${levels.map((value) => value.toFixed(1)).join(", ")}; limit ${limit.toFixed(1)} ${measure.unit})`,
      hasPassed: verdict === "within limit",
    })),
  ];
  for (const { title, hasPassed } of results) console.log(`${hasPassed ? "ok" : "FAILED"}: ${title}`);
  const failed = results.filter(({ hasPassed }) => !hasPassed).length;
  if (failed === 0) rmSync(folder, { recursive: true, force: true });
  return printSummary({ passed: results.length - failed, failed });
}

// Exiting runs the handler that kills the child processes.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
process.exit(await main());
