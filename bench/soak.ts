/**
 * Soak test. Measures the server's maximum put throughput, then sustains a fraction of it (`--share`) in
 * one-minute runs. Requires Go.
 *
 * Usage: `npm run bench -- soak [--minutes 60] [--share 0.7] [--clients 100] [--keys 100000] [--storage
 * memory] [--server etcd]`
 *
 * Prints resident memory per ten-minute window and its drift after the first window, and the maximum latency
 * from both the actual and the scheduled send time. For each minute with a latency above one second, it also
 * prints the CPU time per put, the machine's speed and the CPU steal time.
 *
 * MetaStore retains a fixed number of revisions. Unlimited history would grow with every put, and time-based
 * retention would grow whenever delayed puts arrive in a burst. etcd retains ten seconds instead, because its
 * revision mode compacts only every five minutes.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { ServerProcess } from "../test/support/harness/index.ts";
import { mebibytes, printResult, QUOTA_FLAGS } from "./harness/disk-load.ts";
import { LoadGenerator, type Measurement, withoutProbe } from "./harness/generator.ts";
import { cpuStealMs, hashMs } from "./harness/machine.ts";
import { quantile, type Spread, spreadOf } from "./harness/statistics.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "60" },
    share: { type: "string", default: "0.7" },
    clients: { type: "string", default: "100" },
    keys: { type: "string", default: "100000" },
    storage: { type: "string", default: "memory" },
    server: { type: "string", default: "metastore" },
  },
});

const REVISIONS_KEPT = 100_000;
const COMPACTION_FLAGS = {
  metastore: ["--auto-compaction-mode", "revision", "--auto-compaction-retention", String(REVISIONS_KEPT)],
  etcd: ["--auto-compaction-mode", "periodic", "--auto-compaction-retention", "10s"],
} as const;
const WARM_UP_SECONDS = 10;
const MAX_THROUGHPUT_SECONDS = 30;
/**
 * Latency above which a minute is reported as slow, whether counted from the actual or the scheduled send
 * time.
 */
const SLOW_US = 1_000_000;
const SAMPLE_MS = 1_000;
const SAMPLES_PER_MINUTE = 60;
/** Length of the windows in which memory is reported. The first window is treated as warm-up. */
const WINDOW_MINUTES = 10;

async function main(): Promise<void> {
  const [minutes, clients, keys] = [flags.minutes, flags.clients, flags.keys].map(Number) as [
    number,
    number,
    number,
  ];
  const folder = mkdtempSync(join(tmpdir(), "metastore-steady-"));
  const generator = new LoadGenerator(folder);
  const kind = flags.server === "etcd" ? "etcd" : "metastore";
  const storage = kind === "etcd" ? [] : ["--storage", flags.storage];
  const server = await ServerProcess.start({
    kind,
    folder,
    flags: [...storage, ...QUOTA_FLAGS, ...COMPACTION_FLAGS[kind]],
  });
  console.log(
    `${[kind, ...storage.slice(1)].join(", ")}: puts to ${keys} keys from ${clients} clients; load generator: ${generator.title}`,
  );
  try {
    const measured = withoutProbe(server);
    const load = { workload: "put", clients, keys } as const;
    await generator.preload(measured, { keys });
    await generator.measure(measured, { ...load, seconds: WARM_UP_SECONDS });
    const maximum = await generator.measure(measured, { ...load, seconds: MAX_THROUGHPUT_SECONDS });
    const rate = Math.floor(Number(flags.share) * maximum.perSecond);
    printResult("maximum puts/s", maximum.perSecond.toFixed(0));
    printResult("sustained puts/s", String(rate));
    const residents: number[] = [];
    const sampling = setInterval(() => residents.push(server.usage().residentBytes), SAMPLE_MS);
    const steady: Measurement[] = [];
    const speeds = [hashMs()];
    printResult("machine speed before the run", `100 MiB hashed in ${speeds[0]!.toFixed(0)} ms`);
    try {
      while (steady.length < minutes) {
        const stealBeforeMs = cpuStealMs();
        steady.push(await generator.measure(measured, { ...load, rate, seconds: 60 }));
        const stealAfterMs = cpuStealMs();
        const hasStealTime = stealBeforeMs !== undefined && stealAfterMs !== undefined;
        speeds.push(hashMs());
        printIfSlow(steady.length, steady.at(-1)!, {
          hashMs: speeds.at(-1)!,
          stolenMs: hasStealTime ? stealAfterMs - stealBeforeMs : undefined,
        });
      }
    } finally {
      clearInterval(sampling);
    }
    printResident(residents);
    printPuts(steady);
    const speed = spreadOf(speeds);
    const range = `${speed.min.toFixed(0)} to ${speed.max.toFixed(0)}`;
    printResult("machine speed", `100 MiB hashed in ${speed.median.toFixed(0)} ms (${range})`);
    await server.stop();
  } finally {
    await server.kill();
    rmSync(folder, { recursive: true, force: true });
  }
}

const ms = (us: number): string => `${(us / 1_000).toFixed(1)} ms`;

function printIfSlow(
  minute: number,
  { p99Us, maxUs, callMaxUs, cpuUs }: Measurement,
  machine: { readonly hashMs: number; readonly stolenMs: number | undefined },
): void {
  if (maxUs <= SLOW_US) return;
  const late = `from the scheduled send time: p99 ${ms(p99Us)}, max ${ms(maxUs)}`;
  const taken = `${late}; from the actual send time: max ${ms(callMaxUs)}; ${cpuUs.toFixed(1)} µs CPU per put`;
  const steal = machine.stolenMs === undefined ? "unknown" : `${machine.stolenMs.toFixed(0)} ms`;
  const speed = `100 MiB hashed in ${machine.hashMs.toFixed(0)} ms, CPU steal: ${steal}`;
  printResult(`minute ${minute}`, `${taken}; ${speed}`);
}

function printPuts(minutes: readonly Measurement[]): void {
  const sum = (pick: (minute: Measurement) => number): number =>
    minutes.reduce((total, minute) => total + pick(minute), 0);
  const of = (pick: (minute: Measurement) => number): Spread => spreadOf(minutes.map(pick));
  const [p50, p99, cpu] = [of((run) => run.p50Us), of((run) => run.p99Us), of((run) => run.cpuUs)];
  printResult("puts", `${sum(({ count }) => count)}, ${sum(({ errors }) => errors)} failed`);
  const overASecond = (latenciesUs: readonly number[]): string =>
    `above 1 s in ${latenciesUs.filter((us) => us > SLOW_US).length} minutes`;
  const [actualMaxUs, scheduledMaxUs] = [
    minutes.map((run) => run.callMaxUs),
    minutes.map((run) => run.maxUs),
  ];
  printResult(
    "max latency from the actual send time",
    `${ms(Math.max(...actualMaxUs))}; ${overASecond(actualMaxUs)}`,
  );
  printResult("latency from the scheduled send time:", "");
  printResult(`  p50 per minute`, `${ms(p50.median)} (${ms(p50.min)} to ${ms(p50.max)})`);
  printResult(`  p99 per minute`, `${ms(p99.median)} (${ms(p99.min)} to ${ms(p99.max)})`);
  printResult(`  max`, `${ms(Math.max(...scheduledMaxUs))}; ${overASecond(scheduledMaxUs)}`);
  const range = `${cpu.min.toFixed(1)} to ${cpu.max.toFixed(1)}`;
  printResult("server CPU", `${cpu.median.toFixed(1)} µs per put (${range})`);
}

/**
 * Prints resident memory. It rises and falls with V8's major collections several times a minute, so
 * ten-minute medians show long-term growth and one-minute medians show the fluctuation.
 */
function printResident(samples: readonly number[]): void {
  const windows = mediansOf(samples, WINDOW_MINUTES * SAMPLES_PER_MINUTE);
  for (const [span, bytes] of windows.entries()) {
    const from = span * WINDOW_MINUTES;
    printResult(`RSS, minutes ${from + 1} to ${from + WINDOW_MINUTES}`, mebibytes(bytes));
  }
  const [first] = windows.slice(1);
  if (first === undefined) return;
  const percent = (bytes: number): string => `${(100 * (bytes / first - 1)).toFixed(1)} %`;
  const range = (medians: readonly number[]): string =>
    `${percent(Math.min(...medians))} to ${percent(Math.max(...medians))}`;
  printResult(
    "drift from the second window",
    `${range(windows.slice(1))}, last window ${percent(windows.at(-1)!)}`,
  );
  printResult(`  per minute`, range(mediansOf(samples, SAMPLES_PER_MINUTE).slice(WINDOW_MINUTES)));
}

/** Returns the median of each consecutive group of `count` samples. An incomplete last group is dropped. */
function mediansOf(samples: readonly number[], count: number): number[] {
  const medians: number[] = [];
  for (let from = 0; from + count <= samples.length; from += count) {
    const part = samples.slice(from, from + count).sort((left, right) => left - right);
    medians.push(quantile(part, 0.5));
  }
  return medians;
}

await main();
