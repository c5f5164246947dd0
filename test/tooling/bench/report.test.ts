import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Result } from "../../../bench/harness/comparison.ts";
import { readFlags } from "../../../bench/harness/flags.ts";
import type { Measurement } from "../../../bench/harness/generator.ts";
import type { Point } from "../../../bench/harness/plan.ts";
import { chartOf } from "../../../bench/report/chart.ts";
import { reportOf } from "../../../bench/report/document.ts";
import { type Outcome, ResultsFile, type Run, titleOfOutcome } from "../../../bench/report/results.ts";

const measurement = (changes: Partial<Measurement> = {}): Measurement => ({
  perSecond: 1_000,
  cpuUs: 100,
  p50Us: 1_000,
  p99Us: 2_000,
  maxUs: 1,
  callMaxUs: 1,
  generatorCpuUs: 1,
  residentBytes: 2 ** 20,
  residentBytesMax: 2 ** 20,
  count: 1_000,
  seconds: 1,
  errors: 0,
  runtimeStats: { mainThreadMs: 25, lagP999Ms: 1, lagMaxMs: 1, gcMs: 1, gcMaxMs: 1 },
  ...changes,
});

/** Returns a result with one repetition for each element of `changes`, in which MetaStore differs from etcd. */
const resultOf = (point: Partial<Point>, ...changes: Partial<Measurement>[]): Result => ({
  point: { workload: "put", clients: 100, members: 1, ...point },
  runs: { MetaStore: changes.map((each) => measurement(each)), etcd: changes.map(() => measurement()) },
});

const runOf = (...outcomes: Outcome[]): Run => ({
  conditions: {
    date: "2026-01-01",
    commit: "abc",
    cores: 2,
    machine: "a machine",
    versions: "etcd 3",
    seconds: 1,
    repeat: 1,
    groups: 1,
    warmUpSeconds: 20,
    memoryLimitMib: 2_048,
    planned: outcomes.map(titleOfOutcome),
  },
  outcomes,
});

const lossesIn = (run: Run): string[] => reportOf(run).match(/^- \*\*.*\*\*: .*/gm) ?? [];

describe("The benchmark report", () => {
  it("lists every measure on which MetaStore is worse than etcd and no other, with the largest loss first", () => {
    const run = runOf(
      resultOf({ workload: "production-put", members: 3 }, { residentBytesMax: 2 ** 21 }),
      resultOf({ workload: "txn" }, { residentBytes: 2 ** 21 }),
      resultOf({ workload: "range" }, { perSecond: 2_000, cpuUs: 50 }),
      resultOf({ workload: "put" }, { perSecond: 990, cpuUs: 50, p99Us: 3_000 }),
      resultOf({ workload: "kubernetes" }, { cpuUs: 150, p50Us: 1_500, residentBytes: 2 ** 21 }),
      resultOf({ workload: "during-backup" }, { perSecond: 500 }),
      resultOf({ workload: "zones-range", clients: 1, members: 3 }, { p50Us: 1_100, cpuUs: 200 }),
      {
        keys: 0,
        loads: {},
        restarts: {
          "MetaStore on RocksDB": [{ ms: 2_000, residentBytes: 2 ** 21 }],
          etcd: [{ ms: 1_000, residentBytes: 2 ** 20 }],
        },
      },
    );
    assert.deepEqual(lossesIn(run), [
      "- **gets during a backup**: time",
      "- **restart, empty store (RocksDB)**: time, memory",
      "- **put, 100 clients**: throughput, p99",
      "- **Kubernetes mix, 100 clients**: p50, CPU, memory",
      "- **get on a follower, 1 ms delay, 1 client**: p50",
      "- **Only in memory use**: put, production, 100 clients; txn, 100 clients",
    ]);
  });

  it("marks a loss that did not occur in every repetition", () => {
    const run = runOf(resultOf({}, { cpuUs: 90 }, { cpuUs: 110 }, { cpuUs: 120 }));
    assert.deepEqual(lossesIn(run), ["- **put, 100 clients**: CPU†"]);
  });

  it("lists a loss if MetaStore's mean is worse, even if MetaStore won most repetitions", () => {
    const runsOf = (...values: number[]): Measurement[] => values.map((cpuUs) => measurement({ cpuUs }));
    const runs = { MetaStore: runsOf(100, 200, 300), etcd: runsOf(110, 150, 310) };
    assert.deepEqual(lossesIn(runOf({ ...resultOf({}), runs })), ["- **put, 100 clients**: CPU†"]);
  });

  it("starts with the production cluster", () => {
    const run = runOf(resultOf({}, {}), resultOf({ workload: "production-put", members: 3 }, {}));
    const headings = reportOf(run).match(/^## .*/gm);
    assert.deepEqual(headings?.slice(0, 2), ["## The production cluster", "## Where MetaStore loses"]);
  });

  it("names the rows that are missing and the rows in which requests failed", () => {
    const complete = runOf(resultOf({}, { errors: 1 }), resultOf({ workload: "txn" }, {}));
    const report = reportOf({ ...complete, outcomes: complete.outcomes.slice(0, 1) });
    assert.match(report, /Missing: txn, 100 clients\./);
    assert.match(report, /requests failed\*\* in: put, 100 clients \(MetaStore\)\./);
  });

  it("has a chart of production figures only, whose bars are proportional to the values", () => {
    const production = resultOf({ workload: "production-put-rounds", members: 3 }, { perSecond: 2_000 });
    const chart = chartOf(runOf(production, resultOf({}, { perSecond: 3_000 })));
    const bars = [...chart.matchAll(/ width="(\d+)".*\n.*>(\S+) ops\/s</g)];
    assert.deepEqual(
      bars.map(([, width, value]) => `${value}: ${width}`),
      ["2,000: 260", "1,000: 130"],
    );
  });

  it("cannot be written from a partial run", () => {
    assert.throws(() => readFlags(["--write", "--only", "put"]), /cannot be combined with --only/);
  });
});

describe("The saved benchmark results", () => {
  it("can be resumed on a later day, but not at another commit", () => {
    const folder = mkdtempSync(join(tmpdir(), "metastore-results-"));
    try {
      const file = new ResultsFile(join(folder, "results.jsonl"));
      const { conditions, outcomes } = runOf(resultOf({}, {}), resultOf({ workload: "txn" }, {}));
      file.start(conditions);
      for (const outcome of outcomes) file.append(outcome);
      assert.deepEqual(file.resume({ ...conditions, date: "2026-01-02" }), outcomes);
      assert.throws(() => file.resume({ ...conditions, commit: "def" }), /differs in commit/);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
