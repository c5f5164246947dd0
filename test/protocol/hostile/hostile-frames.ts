/**
 * `npm test -- hostile-frames` attacks a transport in a separate process with malicious frames over raw
 * sockets, while a well-behaved baseline client keeps making calls.
 *
 * An attack passes if the server survives, every baseline call succeeds, memory stays within the printed
 * bounds, no call is left open, and the connection ends as the attack expects. Latencies are only reported.
 *
 * - `--transport NAME`: `wire` (default) or `grpc-js`.
 * - `--only TEXT`: runs only the attacks whose name contains the text. May be repeated.
 * - `--skip TEXT`: leaves out the attacks whose name contains the text.
 * - `--flood-ms N`: the maximum duration of one flood (default 5000).
 * - `--repeat-ms N`: repeats each attack for this long to measure the baseline client's latency (default 0:
 *   once).
 * - `--passes N`: runs all attacks this many times (default 1) and reports median latencies. Measurements
 *   with too much CPU steal are discarded, and those attacks are retried in up to N extra passes.
 *
 * The server's timers run ten times as fast. GOAWAY must carry the code of RFC 9113, except with grpc-js, where Node often sends
 * INTERNAL_ERROR. The processes get scheduling priorities through chrt(1), which needs root. Without them, the baseline client can
 * wait for a CPU for up to one scheduler tick.
 */
import { type ChildProcess, execFileSync, fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setPriority } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { cpuStealMs } from "../../../bench/harness/machine.ts";
import { medianOf, quantile } from "../../../bench/harness/statistics.ts";
import { printSummary } from "../../support/harness/summary.ts";
import { TIMEOUT_MS } from "../timeout.ts";
import { transports } from "../transports.ts";
import type { AttackContext, FrameCase } from "./attacks.ts";
import type { BaselineLap } from "./baseline-client.ts";
import { HostileConnection } from "./hostile-connection.ts";
import { frameCases } from "./hostile-frame-cases.ts";
import type { CallCounts, ServerPorts, ServerRequest } from "./hostile-server.ts";

const { values: flags } = parseArgs({
  options: {
    transport: { type: "string", default: Object.keys(transports).at(-1) ?? "grpc-js" },
    only: { type: "string", multiple: true, default: [""] },
    skip: { type: "string" },
    "flood-ms": { type: "string", default: "5000" },
    "repeat-ms": { type: "string", default: "0" },
    passes: { type: "string", default: "1" },
  },
});

const repeatMs = Number(flags["repeat-ms"]);
const MB = 1_048_576;
/** Memory growth that may remain after an attack, because the allocator returns memory at its own pace. */
const STAYS_BYTES_MAX = 64 * MB;
const SAMPLE_MS = 25;
/**
 * Warm-up time for the baseline client, whose first calls are slow until the JIT compiler has optimized it.
 */
const WARM_UP_MS = 5_000;
/** How long the baseline latency is measured before each attack. */
const CALM_MS = Math.max(1_000, repeatMs);
/** Maximum fraction of CPU steal time in a valid measurement. It is half of the 1 % that a p99 ignores. */
const STOLEN_MAX = 0.005;
/** The attacker's nice(1) value if chrt(1) is missing or not permitted. */
const ATTACKER_NICENESS = 19;

const noCalls: CallCounts = { openCalls: 0, openedCalls: 0 };
/**
 * The baseline client's p99 latency before each attack, without the measurements that had too much CPU steal.
 */
const calmP99sMs: number[] = [];
/** The baseline client's p99 latency during each attack, for each pass without too much CPU steal. */
const attackedP99sMs = new Map<string, number[]>();

class Attack {
  readonly #server: ChildProcess;
  readonly #baseline: ChildProcess;
  readonly #ports: ServerPorts;
  #isServerGone = false;

  private constructor(server: ChildProcess, baseline: ChildProcess, ports: ServerPorts) {
    this.#server = server;
    this.#baseline = baseline;
    this.#ports = ports;
    server.once("exit", () => {
      this.#isServerGone = true;
    });
  }

  static async start(): Promise<Attack> {
    const program = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
    const server = fork(program("./hostile-server.ts"), [flags.transport], { stdio: "inherit" });
    const [ports] = (await once(server, "message")) as [ServerPorts];
    const baseline = fork(program("./baseline-client.ts"), [String(ports.plain)], { stdio: "inherit" });
    if (repeatMs > 0) {
      setPriorities(server, baseline);
      await sleep(WARM_UP_MS);
    }
    return new Attack(server, baseline, ports);
  }

  get isServerGone(): boolean {
    return this.#isServerGone;
  }

  stop(): void {
    this.#baseline.kill("SIGKILL");
    this.#server.kill("SIGKILL");
  }

  async run(entry: FrameCase): Promise<boolean> {
    const problems: string[] = [];
    await this.#collect();
    const before = this.#resident();
    await this.#lap();
    const isCalmValid = watchCpuSteal();
    await sleep(CALM_MS);
    const calm = await this.#lap();
    if (isCalmValid()) calmP99sMs.push(p99Of(calm.timesMs));
    let peak = before;
    const sampler = setInterval(() => {
      peak = Math.max(peak, this.#resident());
    }, SAMPLE_MS);
    let seen = "";
    const connections: HostileConnection[] = [];
    const context: AttackContext = {
      ports: this.#ports,
      isStrict: flags.transport !== "grpc-js",
      floodMs: Number(flags["flood-ms"]),
      callCounts: () => this.#callCounts(),
      open: async (options = {}) => {
        const port = options.isTls === true ? this.#ports.tls : this.#ports.plain;
        const connection = await HostileConnection.open(port, options);
        connections.push(connection);
        return connection;
      },
    };
    const untilMs = performance.now() + repeatMs;
    const isAttackValid = watchCpuSteal();
    try {
      seen = await entry.run(context);
      while (performance.now() < untilMs && !this.#isServerGone) {
        for (const connection of connections.splice(0)) connection.destroy();
        await entry.run(context);
      }
    } catch (error) {
      problems.push(error instanceof Error ? error.message : String(error));
    }
    const attacked = await this.#lap();
    const isValid = isAttackValid();
    for (const connection of connections) connection.destroy();
    clearInterval(sampler);
    if (!(await this.#waitForCallsToEnd()))
      problems.push("calls are still open after their connections have closed");
    const after = await this.#settled(before + STAYS_BYTES_MAX);
    if (this.#isServerGone) problems.push("the server process has exited");
    if (attacked.failures.length > 0) {
      problems.push(`${attacked.failures.length} baseline calls failed: ${attacked.failures[0]}`);
    }
    const rise = peak - before;
    if (rise > entry.riseBytesMax)
      problems.push(`memory grew by ${mb(rise)}, but only ${mb(entry.riseBytesMax)} is allowed`);
    if (after > before + STAYS_BYTES_MAX)
      problems.push(`memory remains ${mb(after - before)} above its level before the attack`);
    console.log(`${problems.length === 0 ? "ok" : "not ok"} ${entry.name}: ${seen}`);
    console.log(
      `     memory ${mb(before)}, peak ${mb(peak)} (bound ${mb(before + entry.riseBytesMax)}), after ${mb(after)} (bound ${mb(before + STAYS_BYTES_MAX)}); baseline p99 ${ms(p99Of(calm.timesMs))} before, ${ms(p99Of(attacked.timesMs))} during (${attacked.timesMs.length} calls)`,
    );
    for (const problem of problems) console.log(`     ${problem}`);
    if (isValid) {
      attackedP99sMs.set(entry.name, [...(attackedP99sMs.get(entry.name) ?? []), p99Of(attacked.timesMs)]);
    }
    return problems.length === 0;
  }

  /**
   * Waits for the attack's calls to end, and returns whether they did. The baseline client may have two calls
   * open at any time.
   */
  async #waitForCallsToEnd(): Promise<boolean> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (performance.now() < deadline && !this.#isServerGone) {
      if ((await this.#callCounts()).openCalls <= 2) return true;
      await sleep(50);
    }
    // A server that has exited is reported separately.
    return this.#isServerGone;
  }

  /** Waits for the resident memory to fall to `limit`, and returns the lowest value seen. */
  async #settled(limit: number): Promise<number> {
    const deadline = performance.now() + TIMEOUT_MS;
    let lowest = Number.POSITIVE_INFINITY;
    while (performance.now() < deadline && lowest > limit && !this.#isServerGone) {
      await this.#collect();
      lowest = Math.min(lowest, this.#resident());
      await sleep(100);
    }
    return this.#isServerGone ? 0 : lowest;
  }

  async #lap(): Promise<BaselineLap> {
    this.#baseline.send("lap");
    const [lap] = (await once(this.#baseline, "message")) as [BaselineLap];
    return lap;
  }

  /** Makes the server run a garbage collection. This must not happen during a latency measurement. */
  async #collect(): Promise<void> {
    await this.#query("collect");
  }

  #callCounts(): Promise<CallCounts> {
    return this.#query("numbers");
  }

  /** Sends an IPC request to the server and waits, without a timeout, for its reply or its exit. */
  async #query(request: ServerRequest): Promise<CallCounts> {
    if (this.#isServerGone) return noCalls;
    this.#server.send(request);
    return new Promise((resolve) => {
      const settle = (numbers: CallCounts): void => {
        this.#server.off("message", settle);
        this.#server.off("exit", leave);
        resolve(numbers);
      };
      const leave = (): void => settle(noCalls);
      this.#server.on("message", settle);
      this.#server.on("exit", leave);
    });
  }

  #resident(): number {
    if (this.#isServerGone) return 0;
    try {
      const status = readFileSync(`/proc/${this.#server.pid}/status`, "utf8");
      return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1] ?? 0) * 1_024;
    } catch {
      return 0;
    }
  }
}

const mb = (bytes: number): string => `${(bytes / MB).toFixed(0)} MB`;
/** Returns the p99 latency, or infinity if no call completed. */
function p99Of(timesMs: readonly number[]): number {
  if (timesMs.length === 0) return Number.POSITIVE_INFINITY;
  const sorted = timesMs.toSorted((left, right) => left - right);
  return quantile(sorted, 0.99);
}
const ms = (value: number): string => `${value.toFixed(1)} ms`;

/** Returns a function that checks whether the CPU steal time since this call has stayed within STOLEN_MAX. */
function watchCpuSteal(): () => boolean {
  const [fromMs, stolenBeforeMs] = [performance.now(), cpuStealMs() ?? 0];
  return () => (cpuStealMs() ?? 0) - stolenBeforeMs <= STOLEN_MAX * (performance.now() - fromMs);
}

/**
 * Sets scheduling priorities: the baseline client first, then the server, then the attacker.
 *
 * In production each would have its own machine. With equal priorities, a process that wakes up can wait up
 * to 4 ms for the kernel's next tick, and that delay would be attributed to the server.
 */
function setPriorities(server: ChildProcess, baseline: ChildProcess): void {
  const schedule = (pid: number | undefined, policy: string, priority: number): void => {
    const task = ["--pid", String(priority), String(pid)];
    execFileSync("chrt", ["--all-tasks", policy, ...task], { stdio: "ignore" });
  };
  try {
    schedule(process.pid, "--idle", 0);
    schedule(server.pid, "--rr", 1);
    schedule(baseline.pid, "--rr", 2);
  } catch {
    console.log(
      "chrt(1) is missing or not permitted; baseline latencies include time spent waiting for a CPU",
    );
    setPriority(ATTACKER_NICENESS);
  }
}

async function main(): Promise<number> {
  const isChosen = ({ name }: FrameCase): boolean =>
    flags.only.some((text) => name.includes(text)) &&
    (flags.skip === undefined || !name.includes(flags.skip));
  const chosen = frameCases.filter(isChosen);
  const failed = new Set<FrameCase>();
  let attack = await Attack.start();
  const passes = Number(flags.passes);
  const passesMax = repeatMs > 0 ? 2 * passes : passes;
  const isTimed = ({ name }: FrameCase): boolean => (attackedP99sMs.get(name)?.length ?? 0) >= passes;
  // Interleave the attacks, so that a noisy minute on the host spoils only one measurement of each.
  for (let pass = 1; pass <= passesMax; pass++) {
    for (const entry of chosen) {
      if (pass > passes && isTimed(entry)) continue;
      if (!(await attack.run(entry))) failed.add(entry);
      if (!attack.isServerGone) continue;
      attack.stop();
      attack = await Attack.start();
    }
  }
  attack.stop();
  // Without --repeat-ms no priorities were set, so the attacker competed with the baseline client for CPUs.
  if (repeatMs > 0) printSlowdowns(chosen);
  return printSummary({ passed: chosen.length - failed.size, failed: failed.size });
}

function printSlowdowns(chosen: readonly FrameCase[]): void {
  const usualMs = medianOf(calmP99sMs);
  const slowdowns = [...attackedP99sMs].map(([name, p99sMs]) => ({
    name,
    p99sMs,
    times: medianOf(p99sMs) / usualMs,
  }));
  const above = slowdowns.filter(({ times }) => times > 2);
  console.log(`${calmP99sMs.length} measurements without an attack had acceptable CPU steal`);
  console.log(
    `baseline p99 stayed within twice its usual ${ms(usualMs)} in ${slowdowns.length - above.length} of ${slowdowns.length} measured attacks`,
  );
  const worst = slowdowns.toSorted((left, right) => right.times - left.times);
  for (const { name, p99sMs, times } of worst.slice(0, Math.max(5, above.length)))
    console.log(
      `     ${times.toFixed(1)} times the usual p99 during: ${name} (${p99sMs.map(ms).join(", ")})`,
    );
  for (const { name } of chosen)
    if (!attackedP99sMs.has(name)) console.log(`     no valid measurement for: ${name}`);
}

process.exitCode = await main();
