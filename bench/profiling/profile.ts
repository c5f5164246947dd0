/**
 * Profiles the built server under a benchmark workload. Prints self time by stage and by function for the
 * measured period, and writes a flame graph and a .cpuprofile file. In a cluster it does so for the leader
 * and then for each follower.
 *
 * Usage: `npm run bench -- profile put [--clients 100] [--seconds 5] [--storage memory|rocksdb] [--tls] [--members
 * 1] [--keys 10000] [--rate N] [--out FILE.html]`
 *
 * `--rate` sends N evenly spaced requests per second.
 */
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild } from "../../test/support/harness/build.ts";
import { deployFor, type LoadSettings, loadOf } from "../harness/comparison.ts";
import { LoadGenerator, type Measurement, withoutProbe } from "../harness/generator.ts";
import { defaultMembersOf, type WorkloadName, workloadNames, workloads } from "../harness/plan.ts";
import { metaStore } from "../harness/server-under-test.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { type Frame, readProfile, selfTimes } from "./cpu-profile.ts";
import { flameGraph } from "./flame-graph.ts";
import { IDLE } from "./stages.ts";

const FUNCTIONS_SHOWN = 25;
/** Without `--clients`, a profile uses the workload's highest client count, up to this number. */
const CLIENTS_MAX = 100;
/** Unmeasured period in which the JIT compiles the hot code. */
const WARM_UP_SECONDS = 3;

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    clients: { type: "string" },
    seconds: { type: "string", default: "5" },
    keys: { type: "string", default: "10000" },
    storage: { type: "string", default: "memory" },
    members: { type: "string" },
    rate: { type: "string" },
    tls: { type: "boolean", default: false },
    out: { type: "string" },
  },
});

function workloadOf(name: string | undefined): WorkloadName {
  const workload = workloadNames.find((known) => known === name);
  if (workload !== undefined) return workload;
  throw new Error(`specify a workload to profile: npm run bench -- profile ${workloadNames.join(" | ")}`);
}

/** Runs the workload. The paths of the CPU profiles are in the result's `runtimeStats`. */
async function run(workload: WorkloadName, folder: string): Promise<Measurement> {
  const server = metaStore({
    engine: flags.storage === "rocksdb" ? "rocksdb" : "memory",
  });
  const generator = new LoadGenerator(folder);
  const point = { workload, clients, members: Number(flags.members ?? defaultMembersOf(workload)) };
  const settings: LoadSettings = {
    generator,
    folder: join(folder, "server"),
    to: "all",
    isTls: flags.tls,
    isProfiled: true,
    seconds: Number(flags.seconds),
    keys: Number(flags.keys),
  };
  const deployment = await deployFor(server, point, settings);
  try {
    const fixedRate = flags.rate === undefined ? {} : { rate: Number(flags.rate) };
    const load = { ...loadOf(server, point, settings), ...fixedRate };
    await generator.measure(withoutProbe(deployment), { ...load, seconds: WARM_UP_SECONDS });
    const measured = await generator.measure(deployment, load);
    if (measured.runtimeStats?.profiles === undefined) throw new Error("the server wrote no profile");
    return measured;
  } finally {
    await deployment.kill();
  }
}

function print(root: Frame, { count, cpuUs, perSecond, runtimeStats }: Measurement): void {
  const idleUs = selfTimes(root, ({ stage }) => stage).find(([stage]) => stage === IDLE)?.[1] ?? 0;
  const busyUs = root.totalUs - idleUs;
  const share = (us: number): string => `${((100 * us) / busyUs).toFixed(1)} %`;
  const perCall = (us: number): string => (us / count).toFixed(2);
  const stages = selfTimes(root, ({ stage }) => stage).filter(([stage]) => stage !== IDLE);
  const withNode = new Map(selfTimes(root, ({ caller }) => caller));
  const functions = selfTimes(root, ({ name, place, stage }) => `${name}\t${place}\t${stage}`)
    .filter(([key]) => !key.endsWith(`\t${IDLE}`))
    .slice(0, FUNCTIONS_SHOWN);
  const lines = [
    `${formatNumber(perSecond)} requests/s; per request ${formatNumber(cpuUs)} µs of process CPU (including profiling) and ${perCall(busyUs)} µs on the main thread, which was ${((100 * idleUs) / root.totalUs).toFixed(1)} % idle`,
    `event-loop lag: p99.9 ${runtimeStats?.lagP999Ms.toFixed(1)} ms, max ${runtimeStats?.lagMaxMs.toFixed(1)} ms; GC pauses: total ${runtimeStats?.gcMs.toFixed(0)} ms, max ${runtimeStats?.gcMaxMs.toFixed(1)} ms`,
    "",
    ...markdownTable(
      ["stage", "µs per request", "share", "µs including calls into Node"],
      [
        ...stages.map(([stage, us]) => [stage, perCall(us), share(us), perCall(withNode.get(stage) ?? 0)]),
        ["total", perCall(busyUs), share(busyUs), perCall(busyUs)],
      ],
    ),
    "",
    ...markdownTable(
      ["function, self time", "µs per request", "share", "stage", "location"],
      functions.map(([key, us]) => {
        const [name = "", place = "", stage = ""] = key.split("\t");
        return [name, perCall(us), share(us), stage, place];
      }),
    ),
    "",
  ];
  console.log(lines.join("\n"));
}

const workload = workloadOf(positionals[0]);
const clients = Number(flags.clients ?? Math.min(CLIENTS_MAX, Math.max(...workloads[workload].clients)));
checkBuild();
const out = flags.out ?? join(tmpdir(), `metastore-profile-${workload}.html`);
const folder = mkdtempSync(join(tmpdir(), "metastore-profile-"));
try {
  const measured = await run(workload, folder);
  const files = measured.runtimeStats?.profiles ?? [];
  for (const [i, file] of files.entries()) {
    const member = i === 0 ? "leader" : `follower-${i}`;
    const name = `${out.replace(/\.html$/, "")}${files.length > 1 ? `-${member}` : ""}`;
    const root = readProfile(file);
    const title = `${workload}, ${clients} clients, ${flags.storage}: ${formatNumber(measured.perSecond)} requests/s`;
    if (files.length > 1) console.log(`\n### ${member}\n`);
    print(root, measured);
    writeFileSync(`${name}.html`, flameGraph(root, title, measured.count));
    copyFileSync(file, `${name}.cpuprofile`);
    console.log(`flame graph: ${name}.html\nCPU profile: ${name}.cpuprofile`);
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
