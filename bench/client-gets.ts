/**
 * Compares the CPU time that this project's client and the npm package etcd3 need for a get, against MetaStore and
 * against etcd. Each loop awaits one get after the other. The clients take turns in this process, and each returns
 * the value as a string.
 *
 * Usage: `npm run bench -- client [--server metastore|etcd|both] [--loops 1,100] [--seconds 1] [--repeat 5]`
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { Etcd3 } from "etcd3";
import { checkBuild, ServerProcess } from "../test/support/harness/index.ts";
import { repositoryRoot } from "../test/support/harness/programs.ts";
import { cpuMsOf } from "../test/support/harness/test-clock.ts";
import { printResult } from "./harness/disk-load.ts";
import { meanOf, ratioOf, ratioText } from "./harness/statistics.ts";

const { values: flags } = parseArgs({
  options: {
    server: { type: "string", default: "both" },
    loops: { type: "string", default: "1,100" },
    seconds: { type: "string", default: "1" },
    repeat: { type: "string", default: "5" },
  },
});

const keys = Array.from({ length: 100 }, (_, index) => `bench/${index}`);
const value = "v".repeat(256);
/** Number of gets with which each client warms up. V8 needs thousands of calls to optimize grpc-js. */
const WARM_UP_GETS = 5_000;
/** Length of a turn. Turns are short, so that a change in the machine's speed affects both clients. */
const TURN_MS = 100;

type Get = (key: string) => Promise<string | null | undefined>;

interface Run {
  count: number;
  cpuMs: number;
  elapsedMs: number;
}

const emptyRun = (): Run => ({ count: 0, cpuMs: 0, elapsedMs: 0 });

/** Runs the loops for one turn, and adds the measurements to `run`. */
async function takeTurn(get: Get, loops: number, run: Run): Promise<void> {
  const startMs = performance.now();
  const loop = async (): Promise<void> => {
    while (performance.now() < startMs + TURN_MS)
      assert.equal(await get(keys[run.count++ % keys.length]!), value);
  };
  const cpuMs = await cpuMsOf(() => Promise.all(Array.from({ length: loops }, loop)));
  run.cpuMs += cpuMs;
  run.elapsedMs += performance.now() - startMs;
}

async function compare(title: string, ours: Get, theirs: Get, loops: number): Promise<void> {
  const sides = [ours, theirs].map((get) => ({ get, runs: [] as Run[] }));
  const warmUps = sides.map(emptyRun);
  while (warmUps.some(({ count }) => count < WARM_UP_GETS))
    for (const [index, { get }] of sides.entries()) await takeTurn(get, loops, warmUps[index]!);
  for (let round = 0; round < Number(flags.repeat); round++) {
    for (const { runs } of sides) runs.push(emptyRun());
    for (let spentMs = 0; spentMs < Number(flags.seconds) * 1_000; spentMs += TURN_MS)
      for (const { get, runs } of sides) await takeTurn(get, loops, runs[round]!);
  }
  console.log(`${title}, ${loops} in flight`);
  for (const [label, pick] of [
    ["gets per CPU second of the client", (run: Run) => (1_000 * run.count) / run.cpuMs],
    ["gets per second", (run: Run) => (1_000 * run.count) / run.elapsedMs],
  ] as const) {
    const [own, other] = sides.map(({ runs }) => Math.round(meanOf(runs.map(pick))));
    const ratio = ratioText(ratioOf(sides[0]!.runs.map(pick), sides[1]!.runs.map(pick)));
    printResult(`  ${label}`, `${own}, etcd3 ${other}, ratio ${ratio}`);
  }
}

checkBuild();
// The built library is what users run.
const { connect }: typeof import("../src/index.ts") = await import(
  pathToFileURL(join(repositoryRoot, "dist/index.js")).href
);
for (const kind of ["metastore", "etcd"] as const) {
  if (flags.server !== kind && flags.server !== "both") continue;
  const folder = mkdtempSync(join(tmpdir(), "metastore-client-gets-"));
  const server = await ServerProcess.start({ kind, folder });
  const client = connect(server.endpoint);
  const etcd3 = new Etcd3({ hosts: server.endpoint });
  try {
    await Promise.all(keys.map((key) => client.put(key, value)));
    const ours: Get = async (key) => (await client.get(key))?.string();
    const theirs: Get = (key) => etcd3.get(key).string();
    for (const loops of flags.loops.split(",")) await compare(kind, ours, theirs, Number(loops));
  } finally {
    client.destroy();
    etcd3.close();
    await server.kill();
    rmSync(folder, { recursive: true, force: true });
  }
}
