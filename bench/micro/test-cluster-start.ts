/**
 * Measures how long `startCluster` takes after the import, using the built package. Each round is a new process,
 * so its first cluster runs code that has not been compiled yet.
 *
 *     npm run build && node bench/micro/test-cluster-start.ts [ROUNDS]
 */

import { execFileSync } from "node:child_process";
import { checkBuild, repositoryRoot } from "../../test/support/harness/index.ts";

const rounds = Number(process.argv[2] ?? 15);
const targets = [
  { members: 1, targetMs: 100 },
  { members: 3, targetMs: 500 },
];
const phases = ["import", "first start", "first close", "second start", "second close"];

/** Returns the duration of each phase in a new process, in milliseconds. */
function measure(members: number): number[] {
  const program = `
    const durations = [];
    const timed = async (work) => {
      const startMs = performance.now();
      const result = await work();
      durations.push(performance.now() - startMs);
      return result;
    };
    const { startCluster } = await timed(() => import("metastore-kv/testing"));
    for (let i = 0; i < 2; i++) {
      const cluster = await timed(() => startCluster({ members: ${members} }));
      await timed(() => cluster.close());
    }
    console.log(JSON.stringify(durations));`;
  const args = ["--input-type=module", "--eval", program];
  return JSON.parse(execFileSync(process.execPath, args, { cwd: repositoryRoot, encoding: "utf8" }));
}

checkBuild();
for (const { members, targetMs } of targets) {
  const samples = Array.from({ length: rounds }, () => measure(members));
  console.log(`members: ${members}, rounds: ${rounds}, target for the first start: ${targetMs} ms`);
  for (const [i, phase] of phases.entries()) {
    const sorted = samples.map((sample) => Math.round(sample[i] as number)).sort((a, b) => a - b);
    console.log(
      `  ${phase.padEnd(12)} median ${sorted[rounds >> 1]} ms, range ${sorted[0]} to ${sorted.at(-1)} ms`,
    );
  }
}
