/**
 * Measures gets with etcd's own `tools/benchmark`. It uses etcd's Go client, so it needs more CPU time than the
 * generator in loadgen/. It sends a fixed number of requests, and its time includes connecting.
 */

import { readFileSync } from "node:fs";
import { Program } from "../../test/support/harness/program.ts";
import { buildGoProgram, costsOf, type Load, type MeasuredServer, type Measurement } from "./generator.ts";

/** Requests per second of `--seconds`, for up to 1, up to 10 and more clients. etcd serves about these on two cores. */
const NOMINAL_RATES = [1_000, 4_000, 8_000] as const;
const CLIENTS_PER_CONNECTION = 20;
const CLOCK_TICK_US = 10_000;

/** etcd's load generator. It is built on first use. */
export class EtcdBenchmark {
  readonly #folder: string;
  #program: string | undefined;

  constructor(folder: string) {
    this.#folder = folder;
  }

  async measure(server: MeasuredServer, load: Load): Promise<Measurement> {
    this.#program ??= buildGoProgram("etcd-benchmark", "go.etcd.io/etcd/v3/tools/benchmark", this.#folder);
    const { clients } = load;
    const total = Math.ceil(NOMINAL_RATES[clients <= 1 ? 0 : clients <= 10 ? 1 : 2] * load.seconds);
    const endpoints = server.endpoint.split(",");
    // Each of the benchmark's "conns" connects to every endpoint, and sends to them in turn.
    const conns = Math.ceil((load.connections ?? clients / CLIENTS_PER_CONNECTION) / endpoints.length);
    const command = [
      this.#program,
      ...["range", "bench/00000000"],
      ...[`--endpoints=${endpoints}`, `--clients=${clients}`, `--conns=${conns}`, `--total=${total}`],
      ...["--precise", ...server.clientFlags],
    ];
    const [before, childrenBeforeUs] = [server.usage(), childrenCpuUs()];
    await server.begin();
    const program = new Program(command);
    if ((await program.exited) !== 0) throw new Error(`etcd's benchmark failed: ${program.describe()}`);
    const [after, runtimeStats] = [server.usage(), await server.end()];
    const [report = "", errorLines = ""] = program.stdout.split("Error distribution:");
    if (errorLines !== "") console.log(`  requests failed:${errorLines}`);
    const errors = [...errorLines.matchAll(/^\s*\[(\d+)\]/gm)].reduce((sum, [, n]) => sum + Number(n), 0);
    const secondsOf = (label: string): number =>
      Number(new RegExp(`${label}\\s+(\\S+) secs`).exec(report)?.[1]);
    const [count, seconds, maxUs] = [total - errors, secondsOf("Total:"), secondsOf("Slowest:") * 1e6];
    return {
      perSecond: count / seconds,
      p50Us: secondsOf("50% in") * 1e6,
      p99Us: secondsOf("99% in") * 1e6,
      maxUs,
      callMaxUs: maxUs,
      generatorCpuUs: (childrenCpuUs() - childrenBeforeUs) / count,
      ...costsOf(before, after, count),
      count,
      seconds,
      errors,
      runtimeStats,
    };
  }
}

/** Returns the user and system time of this process's children that have exited, which are fields 16 and 17 of its stat file. */
function childrenCpuUs(): number {
  const stat = readFileSync("/proc/self/stat", "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[13]) + Number(fields[14])) * CLOCK_TICK_US;
}
