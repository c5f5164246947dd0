/** Runs a member whose history is written under a stepped wall clock, and measures the CPU time of commands against it. */

import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { FILE_SUFFIX } from "../../src/history/change-files/file-format.ts";
import { checkBuild, noUserConfig, ServerProcess } from "../../test/support/harness/index.ts";
import { metastoreCommand, Program } from "../../test/support/harness/program.ts";
import { repositoryRoot } from "../../test/support/harness/programs.ts";
import { inOrderOf } from "./comparison.ts";
import { mebibytes, printResult } from "./disk-load.ts";
import { medianOf } from "./statistics.ts";

export const WAIT_MS = 600_000;
/** Time without a change of the log's files after which the merges count as finished. */
const SETTLED_MS = 5_000;

const CLOCK_HOOK = `const fs = require("node:fs"), path = __dirname + "/clock";
  let timeMs = 0, endMs = 0;
  const read = () => {
    const [fromMs, toMs] = JSON.parse(fs.readFileSync(path, "utf8"));
    [timeMs, endMs] = [Math.max(timeMs, fromMs), toMs];
  };
  read();
  fs.watch(path, read).unref();
  Date.now = () => (timeMs = Math.min(timeMs + 1000, endMs));`;
/** A search ends after some seconds, so it would do less work on a busy host. The command's clock therefore counts its CPU time. */
const USAGE_HOOK = `performance.now = ({ user, system } = process.cpuUsage()) => (user + system) / 1000;
  if (require("node:worker_threads").isMainThread)
    process.on("exit", () => require("node:fs").writeFileSync(__dirname + "/usage", JSON.stringify(process.cpuUsage())));`;

export interface Query {
  readonly label: string;
  readonly args: readonly string[];
  /** Runs the command line, and checks its result. It may return a cleanup, which is not measured. */
  run(command: readonly string[]): Promise<undefined | (() => Promise<unknown>)>;
}

export interface Scenario {
  /** Keeps the data after the run. Existing data is measured again. */
  readonly folder: string | undefined;
  readonly flags: readonly string[];
  readonly startMs: number;
  build(server: ServerProcess): Promise<void>;
  measure(server: ServerProcess): Promise<void>;
}

/** Builds the history, and then measures a member with the real clock on a copy of it. */
export async function runScenario(scenario: Scenario): Promise<void> {
  checkBuild();
  const folder = scenario.folder ?? mkdtempSync(join(tmpdir(), "metastore-change-log-"));
  mkdirSync(folder, { recursive: true });
  // In a clone, every command first checks whether the build is current. That would lower the ratios.
  for (const name of ["bin", "dist", "package.json", "oclif.manifest.json"])
    cpSync(join(repositoryRoot, name), join(folder, "package", name), { recursive: true });
  writeFileSync(join(folder, "usage.cjs"), USAGE_HOOK);
  const withMember = async (nodeFlags: string[], use: (server: ServerProcess) => Promise<void>) => {
    const server = await ServerProcess.prepare({
      kind: "metastore",
      folder,
      flags: scenario.flags,
      nodeFlags,
    });
    try {
      server.spawn();
      await server.ready(WAIT_MS);
      await use(server);
      await server.stop();
    } finally {
      await server.kill();
    }
  };
  try {
    const [data, built] = [join(folder, "data"), join(folder, "built")];
    rmSync(data, { recursive: true, force: true });
    if (existsSync(built)) cpSync(built, data, { recursive: true });
    else {
      await withMember(installClock(folder, scenario.startMs), async (server) => {
        await scenario.build(server);
        await settledFiles(server);
        printResult("member's CPU time to build the log", `${(server.usage().cpuMs / 1_000).toFixed(0)} s`);
      });
      cpSync(data, built, { recursive: true });
    }
    await withMember([], scenario.measure);
  } finally {
    if (scenario.folder === undefined) rmSync(folder, { recursive: true, force: true });
  }
}

/** Returns the flags of Node with which the member in `folder` takes its wall clock from `setClock`. */
export function installClock(folder: string, startMs: number): string[] {
  writeFileSync(join(folder, "clock.cjs"), CLOCK_HOOK);
  writeFileSync(join(folder, "clock"), JSON.stringify([startMs, startMs]));
  return ["--require", join(folder, "clock.cjs")];
}

/** Steps the member's clock to `fromMs`. Each reading then advances it by a second, until it reaches `toMs`. */
export function setClock({ folder }: ServerProcess, fromMs: number, toMs = fromMs): void {
  // The text keeps its length. It is overwritten in place, so that the member never reads an empty file.
  writeFileSync(join(folder, "clock"), JSON.stringify([fromMs, toMs].map(Math.round)), { flag: "r+" });
}

/** Runs a command that must succeed, and returns its stdout. */
export async function outputOf(command: readonly string[]): Promise<string> {
  const program = new Program(command, { env: { ...process.env, ...noUserConfig } });
  assert.equal(await program.exited, 0, program.stderr);
  return program.stdout;
}

export function commandFor({ endpoint, folder }: ServerProcess, args: readonly string[]): string[] {
  return metastoreCommand([...args, "--endpoints", endpoint, "--timeout", "1m"], join(folder, "package"));
}

export async function printLogSize(server: ServerProcess, writes: number): Promise<void> {
  const files = await settledFiles(server);
  const logBytes = files.reduce((sum, path) => sum + statSync(path).size, 0);
  printResult(
    "size of the log",
    `${mebibytes(logBytes)} in ${files.length} files, ${(logBytes / writes).toFixed(1)} bytes per write`,
  );
}

/** Prints the median CPU time of each query, for both processes together. Returns the ratios to the first query. */
export async function compareQueries(
  server: ServerProcess,
  queries: readonly Query[],
  rounds: number,
): Promise<number[]> {
  const rows = queries.map((query) => ({ query, costs: [] as Awaited<ReturnType<typeof costOf>>[] }));
  // This round is not measured. It fills the code cache of the CLI, and the member opens its log.
  for (const query of queries) await costOf(server, query);
  await settledFiles(server);
  for (let round = 0; round < rounds; round++)
    for (const { query, costs } of inOrderOf(round, rows)) costs.push(await costOf(server, query));
  const totalsMs = rows.map(({ costs }) => medianOf(costs.map((cost) => cost.clientMs + cost.memberMs)));
  return rows.map(({ query, costs }, i) => {
    const memberMs = medianOf(costs.map((cost) => cost.memberMs));
    const ratio = totalsMs[i]! / totalsMs[0]!;
    printResult(
      query.label,
      `${totalsMs[i]!.toFixed(0)} ms of CPU (member ${memberMs} ms), ${ratio.toFixed(2)} times ${queries[0]!.label}`,
    );
    return ratio;
  });
}

async function costOf(server: ServerProcess, query: Query): Promise<{ clientMs: number; memberMs: number }> {
  const usageFile = join(server.folder, "usage");
  const startMs = server.usage().cpuMs;
  const cleanUp = await query.run(
    commandFor(server, query.args).toSpliced(1, 0, "--require", `${usageFile}.cjs`),
  );
  const memberMs = server.usage().cpuMs - startMs;
  const { user, system } = JSON.parse(readFileSync(usageFile, "utf8"));
  rmSync(usageFile);
  await cleanUp?.();
  return { clientMs: (user + system) / 1_000, memberMs };
}

/** Waits until the merges have finished, because their CPU time would count as that of the queries. Returns the paths of the files. */
async function settledFiles({ folder }: ServerProcess): Promise<string[]> {
  const directory = join(folder, "data", "member", "changes");
  for (let last: string | undefined; ; await sleep(SETTLED_MS)) {
    const names = readdirSync(directory);
    const isSettled = names.join() === last && names.every((name) => name.endsWith(FILE_SUFFIX));
    if (isSettled) return names.map((name) => join(directory, name));
    last = names.join();
  }
}
