/**
 * Keeps one member busy with overwrites and compactions while 80 % of its quota is live data, then restarts it and
 * saves a backup. Fails if a write fails, an alarm is raised, data is missing, or the event loop pauses for more than
 * half the election timeout. Requires Go, and about four times the quota in disk space.
 *
 * Usage: `npm test -- capacity [--quota 8192] [--minutes 10] [--value-bytes 5000] [--storage memory] [--restore]`
 *
 * `--quota` is in MiB. `--restore` also restores the backup and starts a member from it.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs, promisify } from "node:util";
import { mebibytes, printResult } from "../../../bench/harness/disk-load.ts";
import { LoadGenerator, withoutProbe } from "../../../bench/harness/generator.ts";
import { defaultConfig } from "../../../src/server/config/index.ts";
import { RECORD_OVERHEAD_BYTES } from "../../../src/server/storage/record-cost.ts";
import { repositoryRoot, ServerProcess } from "../../support/harness/index.ts";
import { runAsOneTest } from "../../support/harness/summary.ts";
import { sampleIn } from "../../support/metrics.ts";

const { values: flags } = parseArgs({
  options: {
    quota: { type: "string", default: "8192" },
    minutes: { type: "string", default: "10" },
    "value-bytes": { type: "string", default: "5000" },
    storage: { type: "string", default: "memory" },
    restore: { type: "boolean", default: false },
  },
});

const LIVE_SHARE = 0.8;
const WRITERS = 100;
const KEY_PREFIX = "bench/";
const KEY_DIGITS = 10;
const STARTUP_MS_MAX = 1_800_000;
const pauseMsMax = defaultConfig().electionTimeoutMs / 2;

const quotaBytes = Number(flags.quota) * 1_048_576;
const valueBytes = Number(flags["value-bytes"]);
const recordBytes = KEY_PREFIX.length + KEY_DIGITS + valueBytes + RECORD_OVERHEAD_BYTES;
const data = { keys: Math.ceil((LIVE_SHARE * quotaBytes) / recordBytes), valueBytes, keyDigits: KEY_DIGITS };

async function timed<T>(label: string, work: () => Promise<T>): Promise<T> {
  const beganMs = performance.now();
  const result = await work();
  printResult(label, `${((performance.now() - beganMs) / 1_000).toFixed(1)} s`);
  return result;
}

async function metastore(...args: string[]): Promise<string> {
  const program = join(repositoryRoot, "bin/run.js");
  return (await promisify(execFile)(process.execPath, [program, ...args])).stdout;
}

/** Runs `work`, and prints and returns the longest pause of the member's event loop in that time, in milliseconds. */
async function longestPauseMs(server: ServerProcess, work: () => Promise<unknown>): Promise<number> {
  let pauseMs = 0;
  let isOver = false;
  const poll = async (): Promise<void> => {
    const seconds = sampleIn(await server.metrics(), 'metastore_event_loop_lag_seconds{quantile="1"}');
    pauseMs = Math.max(pauseMs, seconds * 1_000);
  };
  const polling = async (): Promise<void> => {
    for (; !isOver; await sleep(1_000)) await poll();
    await poll();
  };
  const working = work().finally(() => {
    isOver = true;
  });
  await Promise.all([working, polling()]);
  printResult("  longest event-loop pause", `${pauseMs.toFixed(0)} ms`);
  const peakKib = /^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${server.pid}/status`, "utf8"))?.[1];
  printResult("  peak RSS", mebibytes(Number(peakKib) * 1_024));
  return pauseMs;
}

async function start(server: ServerProcess, label: string): Promise<void> {
  server.spawn();
  await timed(label, () => server.ready(STARTUP_MS_MAX));
}

/** Returns the revision, after checking that all keys exist and no alarm is active. */
async function checkedRevision(server: ServerProcess): Promise<number> {
  assert.equal(await metastore("alarm", "list", "--endpoints", server.endpoint), "");
  const metrics = await server.metrics();
  assert.equal(sampleIn(metrics, "etcd_debugging_mvcc_keys_total"), data.keys);
  return sampleIn(metrics, "etcd_debugging_mvcc_current_revision");
}

async function overwrite(server: ServerProcess, generator: LoadGenerator): Promise<void> {
  const load = { ...data, workload: "put-compacting", clients: WRITERS, seconds: 60 * Number(flags.minutes) };
  const { count, perSecond, p50Us, p99Us, maxUs, errors } = await generator.measure(
    withoutProbe(server),
    load,
  );
  const metrics = await server.metrics();
  const ms = (us: number): string => `${(us / 1_000).toFixed(0)} ms`;
  const throttled = sampleIn(metrics, "metastore_writes_throttled_total");
  printResult("overwrites", `${count} (${perSecond.toFixed(0)}/s), ${throttled} throttled, ${errors} failed`);
  printResult("  latency", `p50 ${ms(p50Us)}, p99 ${ms(p99Us)}, max ${ms(maxUs)}`);
  for (const [label, name, secondsPerUnit] of [
    ["  compactions", "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", 0.001],
    ["  snapshots", "etcd_debugging_snap_save_total_duration_seconds", 1],
  ] as const) {
    const seconds = sampleIn(metrics, `${name}_sum`) * secondsPerUnit;
    printResult(label, `${sampleIn(metrics, `${name}_count`)}, ${seconds.toFixed(1)} s in total`);
  }
  assert.equal(errors, 0, "overwrites failed");
}

async function main(): Promise<void> {
  delete process.env["NODE_OPTIONS"];
  const folder = mkdtempSync(join(tmpdir(), "metastore-capacity-"));
  const [dataPath, backupPath] = [join(folder, "data"), join(folder, "backup.db")];
  const serverFlags = [
    "--storage",
    flags.storage,
    "--quota-backend-bytes",
    String(quotaBytes),
    "--auto-compaction-retention=0",
  ];
  const server = await ServerProcess.prepare({ kind: "metastore", folder, flags: serverFlags });
  console.log(`${data.keys} values of ${valueBytes} bytes, quota ${mebibytes(quotaBytes)}, ${flags.storage}`);
  try {
    const generator = new LoadGenerator(folder);
    await start(server, "first start");
    const pausesMs = [
      await longestPauseMs(server, () => timed("load", () => generator.preload(withoutProbe(server), data))),
      await longestPauseMs(server, () => overwrite(server, generator)),
    ];
    const revision = await checkedRevision(server);
    process.kill(server.pid, "SIGTERM");
    await timed("shutdown", () => server.exited);
    await start(server, "restart");
    // The load generator cancels its last writes, which may have been applied since the revision was read.
    assert.ok((await checkedRevision(server)) >= revision, "the restart lost writes");
    await longestPauseMs(server, () =>
      timed("backup", () => metastore("snapshot", "save", backupPath, "--endpoints", server.endpoint)),
    );
    printResult("  size", mebibytes(statSync(backupPath).size));
    await server.kill();
    await timed("verification of the backup", () => metastore("snapshot", "status", backupPath));
    if (flags.restore) {
      rmSync(dataPath, { recursive: true });
      await timed("restore", () => metastore("snapshot", "restore", backupPath, "--data-dir", dataPath));
      await start(server, "start after the restore");
      await checkedRevision(server);
    }
    assert.ok(Math.max(...pausesMs) <= pauseMsMax, `the event loop paused for more than ${pauseMsMax} ms`);
  } catch (error) {
    console.error(server.logTail());
    throw error;
  } finally {
    await server.kill();
    rmSync(folder, { recursive: true, force: true });
  }
}

process.exitCode = await runAsOneTest(main);
