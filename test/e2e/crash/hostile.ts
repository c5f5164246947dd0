/**
 * Entry point of `npm test -- hostile [--only <part of a name>]`, which runs the attacks of
 * `hostile-cases.ts` against a real server.
 *
 * Each attack must result in a clear error or a bounded queue. The server must serve other clients during and
 * after the attack, and its resident memory must return to within 20 % of its earlier level.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { RawClient, ServerProcess } from "../../support/harness/index.ts";
import { printSummary } from "../../support/harness/summary.ts";
import { type HostileCase, hostileCases, writeEvents } from "./hostile-cases.ts";

const { values: flags } = parseArgs({
  options: { only: { type: "string", default: "" }, server: { type: "string", default: "metastore" } },
});

/**
 * Maximum resident memory after an attack, relative to before it. Memory may take `RELEASE_LIMIT_MS` to fall,
 * because garbage collection runs at unpredictable times.
 */
const RESIDENT_RATIO_MAX = 1.2;
const RELEASE_LIMIT_MS = 60_000;
const SAMPLE_MS = 50;
/** Number of batches of ordinary puts between two memory samples. */
const SETTLE_BATCHES = 20;
const SETTLE_BATCH_PUTS = 100;
const SETTLE_VALUE = "v".repeat(1_000);
/** Maximum latency of a well-behaved client's put, during or after an attack. */
const RESPONSE_LIMIT_MS = 5_000;

const megabytes = (bytes: number): string => `${(bytes / 1_048_576).toFixed(0)} MB`;

async function main(): Promise<number> {
  // The server inherits this setting. Without it, glibc retains freed memory (65 MB after 500 connections),
  // which would count as resident.
  process.env.MALLOC_MMAP_THRESHOLD_ = "65536";
  const folder = mkdtempSync(join(tmpdir(), "metastore-hostile-"));
  const server = await ServerProcess.start({ kind: flags.server === "etcd" ? "etcd" : "metastore", folder });
  const cases = hostileCases.filter((entry) => entry.name.includes(flags.only));
  let failed = 0;
  try {
    // Warm up with the same write load from a well-behaved client, so that the memory this load needs is not
    // attributed to an attack.
    for (let round = 0; round < 3; round++) await writeEvents(server.endpoint, "warm/", 100_000);
    const atStart = await settledResidentBytes(server, Number.POSITIVE_INFINITY);
    for (const entry of cases) if (!(await runCase(server, entry, atStart))) failed += 1;
  } finally {
    await server.kill();
    if (failed === 0) rmSync(folder, { recursive: true, force: true });
    else console.log(`data and log are kept in ${folder}`);
  }
  return printSummary({ passed: cases.length - failed, failed });
}

/**
 * Runs one attack, prints its result and returns whether the server passed.
 *
 * `atStart` is the resident memory before any attack. It is the lower bound of the baseline, because a
 * garbage collection sometimes takes memory far below that level, and growing back is not a leak.
 */
async function runCase(server: ServerProcess, entry: HostileCase, atStart: number): Promise<boolean> {
  const before = await settledResidentBytes(server, Number.POSITIVE_INFINITY);
  let peak = before;
  const sampler = setInterval(() => {
    peak = Math.max(peak, server.usage().residentBytes);
  }, SAMPLE_MS);
  const problems: string[] = [];
  let outcome = "";
  try {
    const attack = await entry.run(server.endpoint);
    outcome = attack.outcome;
    await checkResponsive(server, "during the attack", problems);
    attack.release();
  } catch (error) {
    problems.push(error instanceof Error ? error.message : String(error));
  }
  await checkResponsive(server, "after the attack", problems);
  clearInterval(sampler);
  const limit = Math.max(before, atStart) * RESIDENT_RATIO_MAX;
  const after = await settledResidentBytes(server, limit);
  if (after > limit) problems.push(`resident memory is ${megabytes(after)}, was ${megabytes(before)}`);
  const memory = `${megabytes(before)} before, ${megabytes(peak)} at peak, ${megabytes(after)} after`;
  console.log(`${problems.length === 0 ? "ok  " : "FAIL"} ${entry.name}: ${outcome}; ${memory}`);
  for (const problem of problems) console.log(`     ${problem}`);
  return problems.length === 0;
}

async function checkResponsive(server: ServerProcess, when: string, problems: string[]): Promise<void> {
  const client = new RawClient(server.endpoint);
  const begin = performance.now();
  try {
    await client.put("well-behaved", "v");
    const tookMs = performance.now() - begin;
    if (tookMs > RESPONSE_LIMIT_MS)
      problems.push(`a well-behaved client's put took ${tookMs.toFixed(0)} ms ${when}`);
  } catch (error) {
    problems.push(`a well-behaved client's put failed ${when}: ${error}`);
  } finally {
    client.close();
  }
}

/**
 * Returns the lowest resident memory seen until it falls to `limit` or the time is up. With an infinite
 * `limit`, samples for five seconds.
 *
 * Garbage is freed only by a major collection, which runs once enough objects have reached the old
 * generation. This function triggers that with ordinary puts, whose values live until they are compacted.
 */
async function settledResidentBytes(server: ServerProcess, limit: number): Promise<number> {
  const client = new RawClient(server.endpoint);
  try {
    const deadline = performance.now() + (limit === Number.POSITIVE_INFINITY ? 5_000 : RELEASE_LIMIT_MS);
    let lowest = Number.POSITIVE_INFINITY;
    while (performance.now() < deadline) {
      let revision = 0;
      for (let batch = 0; batch < SETTLE_BATCHES; batch++) {
        const puts = Array.from({ length: SETTLE_BATCH_PUTS }, () => client.put("settle", SETTLE_VALUE));
        revision = Math.max(...(await Promise.all(puts)));
      }
      await client.compact(revision);
      await sleep(100);
      lowest = Math.min(lowest, server.usage().residentBytes);
      if (lowest <= limit && limit !== Number.POSITIVE_INFINITY) break;
    }
    return lowest;
  } finally {
    client.close();
  }
}

process.exitCode = await main();
