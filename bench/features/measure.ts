/** Times one row of the table of features, and checks its results. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { medianOf } from "../harness/statistics.ts";
import type { Feature, Work } from "./rows.ts";
import type { Side } from "./side.ts";

/** A time in ms for each measure. */
export type Times = Partial<Record<NonNullable<Feature["measure"]> | "elapsed", number>>;

/** A row ends after this many turns, or with the turn in which it reaches this time. */
const LIMITS = { plain: { turns: 4, ms: 1_500 }, withTarget: { turns: 10, ms: 5_000 } } as const;
const TIMEOUT_MS = 180_000;

/** Lets the sides take turns, and returns the median times of each. The first turn counts only if it is the only one. */
export async function measure(
  feature: Feature,
  sides: readonly (readonly [Side, Work])[],
  isQuick: boolean,
): Promise<Times[]> {
  const limit = feature.target === undefined ? LIMITS.plain : LIMITS.withTarget;
  const turns: Times[][] = [];
  const endMs = performance.now() + limit.ms;
  do {
    const turn: Times[] = [];
    for (const [side, work] of sides) turn.push(await runOnce(feature, side, work));
    turns.push(turn);
  } while (!isQuick && turns.length < limit.turns && performance.now() < endMs);
  const counted = turns.length > 1 ? turns.slice(1) : turns;
  return turns[0]!.map((times, index) =>
    Object.fromEntries(
      (Object.keys(times) as (keyof Times)[]).map((name) => [
        name,
        medianOf(counted.map((turn) => turn[index]![name]!)),
      ]),
    ),
  );
}

async function runOnce(feature: Feature, side: Side, work: Work): Promise<Times> {
  const { count, times } = await (typeof work === "string" ? runLine(feature, side, work) : call(side, work));
  const expected = feature.count === 1 ? 1 : side[feature.count];
  assert.equal(count, expected, `${side.title} has ${count} results instead of ${expected}`);
  return times;
}

async function call(side: Side, work: Exclude<Work, string>): Promise<{ count: number; times: Times }> {
  const startMs = performance.now();
  const result = await work(side);
  const { count, ms } =
    typeof result === "number" ? { count: result, ms: performance.now() - startMs } : result;
  return { count, times: { elapsed: ms } };
}

/** Lets bash time the line, so that the start of bash is not included. */
async function runLine(feature: Feature, side: Side, line: string): Promise<{ count: number; times: Times }> {
  const { before = ":", after, result = /key-\d+/g } = feature;
  const memberTicks = `$(($(cut -d' ' -f14,15 /proc/${side.member.pid}/stat | tr ' ' +)))`;
  const script = `set -e; TIMEFORMAT='times %3R %3U %3S'; { ${before}; } > /dev/null; ticks=${memberTicks}
    time { ${line}; } ${after === undefined ? "" : "> /dev/null"}
    echo "ticks $((${memberTicks} - ticks))" >&2; ${after ?? ""}`;
  const other = feature.needsOther ? (await side.startMember()).member : undefined;
  const env = { ...side.env, OTHER: other?.endpoint };
  const bash = spawn("bash", ["-c", script], {
    cwd: side.member.folder,
    env,
    stdio: ["ignore", "pipe", "pipe"],
    detached: true,
    timeout: TIMEOUT_MS,
  });
  const outputs = Promise.all([text(bash.stdout), text(bash.stderr)]);
  const [code] = await once(bash, "exit");
  try {
    // A watch outlives the line that reads its first events.
    process.kill(-bash.pid!);
  } catch {
    // The line has left no process behind.
  }
  await other?.kill();
  const [stdout, stderr] = await outputs;
  assert.equal(code, 0, `${side.title} failed to run ${line}\n${stderr.slice(-2_000)}`);
  const [, elapsed, user, system] = /times (\S+) (\S+) (\S+)/.exec(stderr)!.map(Number);
  const cliMs = 1_000 * (user! + system!);
  const times: Times = {
    elapsed: 1_000 * elapsed!,
    "CPU of the CLI": cliMs,
    "CPU of the CLI and the member": cliMs + 10 * Number(/ticks (\d+)/.exec(stderr)![1]),
  };
  return { count: stdout.match(result)?.length ?? 0, times };
}
