/**
 * Measures what `metastore record` costs on etcd under the Kubernetes mix: its CPU time, peak memory and bytes per write, and
 * etcd's throughput with and without it.
 *
 * Usage: `npm run bench -- record [--seconds 30] [--repeat 3] [--compact]`
 *
 * Kubernetes compacts only revisions that are five minutes old, so by default this short run does not compact, and the recorder keeps
 * up if its lag stays low. With `--compact`, the mix compacts its newest revision every 1,000 updates, as in the other benchmarks.
 * A lag of a fraction of a second then causes gaps.
 * Requires Linux, Go, etcd and `npm run build`.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { connect } from "../src/client/index.ts";
import { checkBuild, ServerProcess } from "../test/support/harness/index.ts";
import { RecorderProcess } from "../test/support/harness/recorder-process.ts";
import { inOrderOf } from "./harness/comparison.ts";
import { mebibytes, printResult, QUOTA_FLAGS } from "./harness/disk-load.ts";
import { LoadGenerator, withoutProbe } from "./harness/generator.ts";
import { medianOf } from "./harness/statistics.ts";

const { values: flags } = parseArgs({
  options: {
    seconds: { type: "string", default: "30" },
    repeat: { type: "string", default: "3" },
    compact: { type: "boolean", default: false },
  },
});
const load = { workload: "kubernetes", clients: 50, keys: 0, seconds: Number(flags.seconds) };

checkBuild();
const root = mkdtempSync(join(tmpdir(), "metastore-record-"));
const generator = new LoadGenerator(root);
const rates = { without: [] as number[], with: [] as number[] };

async function runMix(etcd: ServerProcess): Promise<number> {
  const server = { ...withoutProbe(etcd), clientFlags: flags.compact ? [] : ["--keep-history"] };
  return (await generator.measure(server, load)).perSecond;
}

async function revisionOf({ endpoint }: ServerProcess): Promise<number> {
  const client = connect({ endpoints: endpoint });
  return (await client.kv.range("a").finally(() => client.destroy())).header.revision;
}

/** Runs the mix while a recorder runs, and prints the recorder's costs. They include the creation of the objects. */
async function measureRecorder(etcd: ServerProcess): Promise<number> {
  const recorder = await RecorderProcess.start(join(etcd.folder, "changes"), ["--endpoints", etcd.endpoint]);
  try {
    await recorder.caughtUp();
    const startCpuMs = recorder.usage().cpuMs;
    const lags: Promise<number>[] = [];
    const sampler = setInterval(() => lags.push(recorder.metric("lag_seconds")), 1_000);
    const perSecond = await runMix(etcd).finally(() => clearInterval(sampler));
    printResult("recorder's highest lag", `${Math.max(0, ...(await Promise.all(lags))).toFixed(1)} s`);
    await recorder.caughtUp();
    const { cpuMs, residentBytesMax } = recorder.usage();
    const writes = (await revisionOf(etcd)) - 1;
    const gaps = [...recorder.program.stderr.matchAll(/has a gap.*"from":(\d+),"to":(\d+)/g)];
    const recorded = gaps.reduce((rest, [, from, to]) => rest - (Number(to) - Number(from) + 1), writes);
    printResult("recorded writes", `${recorded} of ${writes}`);
    printResult("recorder's CPU per write", `${((1_000 * (cpuMs - startCpuMs)) / recorded).toFixed(0)} µs`);
    printResult("recorder's peak memory", mebibytes(residentBytesMax));
    printResult("bytes per write", ((await recorder.metric("bytes")) / recorded).toFixed(0));
    return perSecond;
  } finally {
    await recorder.program.kill();
  }
}

try {
  for (let round = 0; round < Number(flags.repeat); round++) {
    for (const variant of inOrderOf(round, ["without", "with"] as const)) {
      const folder = join(root, variant);
      const etcd = await ServerProcess.start({
        kind: "etcd",
        folder,
        flags: [...QUOTA_FLAGS, "--log-level=error"],
      });
      rates[variant].push(
        await (variant === "with" ? measureRecorder(etcd) : runMix(etcd)).finally(() => etcd.kill()),
      );
      rmSync(folder, { recursive: true });
    }
  }
  for (const [variant, each] of Object.entries(rates))
    printResult(
      `etcd ${variant} the recorder`,
      `${medianOf(each).toFixed(0)} updates/s (${each.map(Math.round).join(", ")})`,
    );
} finally {
  rmSync(root, { recursive: true, force: true });
}
