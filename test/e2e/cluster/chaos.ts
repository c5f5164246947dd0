/**
 * Entry point of `npm test -- chaos`, which runs rounds of randomly mixed faults, each on a new cluster of
 * real processes (`scenarios/chaos-round.ts`). Round n of a run with seed s uses seed s + n.
 *
 * Options: `[--minutes 5] [--seed 1] [--server etcd] [--storage mixed] [--rounds 1] [--seconds 50] [--size 3]
 * [--clients 12] [--only kill,partition] [--canary] [--quiet]`. With `--rounds`, there is no default time limit.
 *
 * `--rounds 1 --seed N` repeats a round. `--canary` injects stale reads, and succeeds only if the checks detect them.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { storageOf } from "../../support/harness/storages.ts";
import { printVerdict } from "../../support/harness/summary.ts";
import { ChaosTotals } from "./chaos-totals.ts";
import { type ChaosReport, chaosRound } from "./scenarios/chaos-round.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    rounds: { type: "string" },
    seconds: { type: "string", default: "50" },
    size: { type: "string" },
    clients: { type: "string" },
    only: { type: "string" },
    server: { type: "string", default: "metastore" },
    program: { type: "string" },
    storage: { type: "string" },
    "acknowledged-min": { type: "string" },
    canary: { type: "boolean", default: false },
    keep: { type: "boolean", default: false },
    quiet: { type: "boolean", default: false },
  },
});

async function main(): Promise<number> {
  const folder = mkdtempSync(join(tmpdir(), "metastore-chaos-"));
  const kind = flags.server === "etcd" ? "etcd" : "metastore";
  const minutes = Number(flags.minutes ?? (flags.rounds === undefined ? 5 : Number.POSITIVE_INFINITY));
  const endMs = performance.now() + minutes * 60_000;
  const rounds = flags.rounds === undefined ? Number.POSITIVE_INFINITY : Number(flags.rounds);
  if (!(minutes > 0 && rounds > 0)) throw new Error("--minutes and --rounds must be positive numbers");
  const totals = new ChaosTotals();
  // The command that reproduces a round appends to these arguments. If an option is repeated, the last value
  // wins.
  const originalArgs = process.argv.slice(2);
  let isKept = flags.keep;
  let hasAborted = false;
  const log = (text: string): void => {
    if (!flags.quiet) console.log(text);
  };
  for (let round = 0; round < rounds && performance.now() < endMs; round++) {
    const seed = Number(flags.seed) + round;
    const roundFolder = join(folder, `seed-${seed}`);
    mkdirSync(roundFolder);
    let report: ChaosReport | undefined;
    try {
      report = await chaosRound({
        kind,
        folder: roundFolder,
        seed,
        log,
        areReadsStale: flags.canary,
        seconds: Math.min(Number(flags.seconds), Math.max(5, (endMs - performance.now()) / 1_000)),
        ...(flags["acknowledged-min"] === undefined
          ? {}
          : { acknowledgedPerSecondMin: Number(flags["acknowledged-min"]) }),
        ...(flags.program === undefined ? {} : { program: flags.program }),
        ...(flags.storage === undefined ? {} : { storage: storageOf(flags.storage) }),
        ...(flags.size === undefined ? {} : { size: Number(flags.size) }),
        ...(flags.clients === undefined ? {} : { clients: Number(flags.clients) }),
        ...(flags.only === undefined ? {} : { only: flags.only.split(",") }),
      });
    } catch (error) {
      totals.addAborted(seed, error);
      hasAborted = true;
      isKept = true;
      console.log(`ERROR seed ${seed}: ${error instanceof Error ? error.stack : error}`);
      continue;
    }
    totals.add(report);
    console.log(totals.formatRound(report));
    for (const violation of report.violations.slice(0, 10))
      console.log(`VIOLATION seed ${seed}: ${violation}`);
    if (report.violations.length === 0) rmSync(roundFolder, { recursive: true, force: true });
    else {
      isKept = true;
      console.log(
        `to reproduce: npm test -- chaos ${[...originalArgs, "--rounds", "1", "--seed", String(seed)].join(" ")}`,
      );
    }
  }
  if (isKept) console.log(`data, logs and histories are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  console.log(totals.summary().join("\n"));
  // With `--canary`, the run succeeds only if the injected stale reads made a round fail. A round that threw
  // does not show that.
  return printVerdict(!hasAborted && totals.failedRounds > 0 === flags.canary);
}

// Exit explicitly, because the clients of a round that threw may still be trying to connect.
process.exit(await main());
