/**
 * npm run test:hostile-frames: frames that no sound client sends, over raw sockets, against a transport in a process of its
 * own, while a well-behaved client is served.
 *   --transport NAME  wire or grpc-js
 *   --only TEXT       the cases whose name has it; may be given several times
 *   --skip TEXT       all but those
 *   --flood-ms N      how long one flood may last (5000)
 *   --repeat-ms N     each attack again and again for so long, to see how the others are served meanwhile (0: once)
 *   --passes N        all of it so often (1): of the others' times, with and without an attack, the medians count, and none
 *                     for which the host of a virtual machine kept the processors; an attack that lacks times for that
 *                     reason, and for no other, comes again in up to as many passes more
 * A case passes when the server lives, every call of the well-behaved client succeeds, memory rises and stays within the
 * bounds that are printed, no call is left open, and the connection ends as the case says. Times are printed only.
 */
import { type ChildProcess, execFileSync, fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setPriority } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { stolenMs } from "../../bench/harness/machine.ts";
import { medianOf, quantile } from "../../bench/harness/statistics.ts";
import { PATIENCE_MS } from "../timeout.ts";
import { transports } from "../transports.ts";
import type { HonestLap } from "./baseline-client.ts";
import { HostileConnection } from "./hostile-connection.ts";
import { type Arena, type FrameCase, frameCases } from "./hostile-frame-cases.ts";
import type { ServerNumbers, ServerPorts, ServerQuestion } from "./hostile-server.ts";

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
/** What may stay of a case's memory when it is over: an allocator gives back when it will. */
const STAYS_BYTES_MAX = 64 * MB;
const SAMPLE_MS = 25;
/** The honest client is compiled while it runs: its first calls are slower than it will ever see again. */
const WARM_UP_MS = 5_000;
/** How long the others are watched before each attack. */
const CALM_MS = Math.max(1_000, repeatMs);
/** The share of the time that the host may keep while calls are timed; a p99 leaves out twice as much of the calls. */
const STOLEN_MAX = 0.005;
/** Of nice(1), where chrt(1) is missing or forbidden. */
const ATTACKER_NICENESS = 19;

const gone: ServerNumbers = { openCalls: 0, openedCalls: 0 };
/** The others' p99 while nobody attacked, once for each attack that came after, where it is ours and not the host's. */
const calmP99sMs: number[] = [];
/** The others' p99 by attack, once for each pass in which the host let them make their calls. */
const ladenP99sMs = new Map<string, number[]>();

class Attack {
  readonly #server: ChildProcess;
  readonly #honest: ChildProcess;
  readonly #ports: ServerPorts;
  #isServerGone = false;

  private constructor(server: ChildProcess, honest: ChildProcess, ports: ServerPorts) {
    this.#server = server;
    this.#honest = honest;
    this.#ports = ports;
    server.once("exit", () => {
      this.#isServerGone = true;
    });
  }

  static async start(): Promise<Attack> {
    const program = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
    const server = fork(program("./hostile-server.ts"), [flags.transport], { stdio: "inherit" });
    const [ports] = (await once(server, "message")) as [ServerPorts];
    const honest = fork(program("./baseline-client.ts"), [String(ports.plain)], { stdio: "inherit" });
    if (repeatMs > 0) {
      rank(server, honest);
      await sleep(WARM_UP_MS);
    }
    return new Attack(server, honest, ports);
  }

  get isServerGone(): boolean {
    return this.#isServerGone;
  }

  stop(): void {
    this.#honest.kill("SIGKILL");
    this.#server.kill("SIGKILL");
  }

  async run(entry: FrameCase): Promise<boolean> {
    const problems: string[] = [];
    await this.#collect();
    const before = this.#resident();
    await this.#lap();
    const isCalmOurs = watchHost();
    await sleep(CALM_MS);
    const calm = await this.#lap();
    if (isCalmOurs()) calmP99sMs.push(p99Of(calm.timesMs));
    let peak = before;
    const sampler = setInterval(() => {
      peak = Math.max(peak, this.#resident());
    }, SAMPLE_MS);
    let seen = "";
    const connections: HostileConnection[] = [];
    const arena: Arena = {
      ports: this.#ports,
      isStrict: flags.transport !== "grpc-js",
      floodMs: Number(flags["flood-ms"]),
      numbers: () => this.#numbers(),
      open: async (options = {}) => {
        const port = options.isTls === true ? this.#ports.tls : this.#ports.plain;
        const connection = await HostileConnection.open(port, options);
        connections.push(connection);
        return connection;
      },
    };
    const untilMs = performance.now() + repeatMs;
    const isLadenOurs = watchHost();
    try {
      seen = await entry.run(arena);
      while (performance.now() < untilMs && !this.#isServerGone) {
        for (const connection of connections.splice(0)) connection.destroy();
        await entry.run(arena);
      }
    } catch (error) {
      problems.push(error instanceof Error ? error.message : String(error));
    }
    const laden = await this.#lap();
    const isTelling = isLadenOurs();
    for (const connection of connections) connection.destroy();
    clearInterval(sampler);
    if (!(await this.#isLeft())) problems.push("calls are still open after their connections are gone");
    const after = await this.#settled(before + STAYS_BYTES_MAX);
    if (this.#isServerGone) problems.push("the server process has ended");
    if (laden.failures.length > 0) {
      problems.push(`${laden.failures.length} honest calls failed: ${laden.failures[0]}`);
    }
    const rise = peak - before;
    if (rise > entry.riseBytesMax)
      problems.push(`memory rose by ${mb(rise)}, ${mb(entry.riseBytesMax)} are allowed`);
    if (after > before + STAYS_BYTES_MAX)
      problems.push(`memory stays ${mb(after - before)} above what it was`);
    console.log(`${problems.length === 0 ? "ok" : "not ok"} ${entry.name}: ${seen}`);
    console.log(
      `     memory ${mb(before)}, peak ${mb(peak)} (bound ${mb(before + entry.riseBytesMax)}), after ${mb(after)} (bound ${mb(before + STAYS_BYTES_MAX)}); others: p99 ${ms(p99Of(calm.timesMs))} before, ${ms(p99Of(laden.timesMs))} during (${laden.timesMs.length} calls)`,
    );
    for (const problem of problems) console.log(`     ${problem}`);
    if (isTelling) {
      ladenP99sMs.set(entry.name, [...(ladenP99sMs.get(entry.name) ?? []), p99Of(laden.timesMs)]);
    }
    return problems.length === 0;
  }

  /** Whether the calls of the attack are over; one or two of the honest client may be open at any time. */
  async #isLeft(): Promise<boolean> {
    const deadline = performance.now() + PATIENCE_MS;
    while (performance.now() < deadline && !this.#isServerGone) {
      if ((await this.#numbers()).openCalls <= 2) return true;
      await sleep(50);
    }
    // A server that has ended is a problem of its own.
    return this.#isServerGone;
  }

  /** Memory once it is below `limit`, or what it has come to. */
  async #settled(limit: number): Promise<number> {
    const deadline = performance.now() + PATIENCE_MS;
    let lowest = Number.POSITIVE_INFINITY;
    while (performance.now() < deadline && lowest > limit && !this.#isServerGone) {
      await this.#collect();
      lowest = Math.min(lowest, this.#resident());
      await sleep(100);
    }
    return this.#isServerGone ? 0 : lowest;
  }

  async #lap(): Promise<HonestLap> {
    this.#honest.send("lap");
    const [lap] = (await once(this.#honest, "message")) as [HonestLap];
    return lap;
  }

  /** Has the server collect its garbage: never while the others are watched, who would wait for it. */
  async #collect(): Promise<void> {
    await this.#ask("collect");
  }

  #numbers(): Promise<ServerNumbers> {
    return this.#ask("numbers");
  }

  /** A server that is busy answers late. */
  async #ask(question: ServerQuestion): Promise<ServerNumbers> {
    if (this.#isServerGone) return gone;
    this.#server.send(question);
    return new Promise((resolve) => {
      const settle = (numbers: ServerNumbers): void => {
        this.#server.off("message", settle);
        this.#server.off("exit", leave);
        resolve(numbers);
      };
      const leave = (): void => settle(gone);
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
/** Without a call that came back the others were not served at all. */
function p99Of(timesMs: readonly number[]): number {
  if (timesMs.length === 0) return Number.POSITIVE_INFINITY;
  const sorted = timesMs.toSorted((left, right) => left - right);
  return quantile(sorted, 0.99);
}
const ms = (value: number): string => `${value.toFixed(1)} ms`;

/** Returns what tells whether the host has left us the processors since. */
function watchHost(): () => boolean {
  const [fromMs, stolenBeforeMs] = [performance.now(), stolenMs() ?? 0];
  return () => (stolenMs() ?? 0) - stolenBeforeMs <= STOLEN_MAX * (performance.now() - fromMs);
}

/**
 * In life attacker, server and client have a machine each. Here the client gets a processor whenever it wants one, the server
 * whenever the client leaves it one, and the attacker what remains: between equals a process that wakes waits for the kernel's
 * next tick, four milliseconds at worst, and those would be taken for the server's.
 */
function rank(server: ChildProcess, honest: ChildProcess): void {
  const schedule = (pid: number | undefined, policy: string, priority: number): void => {
    const task = ["--pid", String(priority), String(pid)];
    execFileSync("chrt", ["--all-tasks", policy, ...task], { stdio: "ignore" });
  };
  try {
    schedule(process.pid, "--idle", 0);
    schedule(server.pid, "--rr", 1);
    schedule(honest.pid, "--rr", 2);
  } catch {
    console.log("chrt(1) is missing or forbidden: the others' times hold waits for a processor too");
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
  const isTimed = ({ name }: FrameCase): boolean => (ladenP99sMs.get(name)?.length ?? 0) >= passes;
  // Pass by pass, not attack by attack: an uneven minute of the machine spoils one measurement of an attack, not all of them.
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
  // Without repetition the attacker has taken processors from the others.
  if (repeatMs > 0) printSlowdowns(chosen);
  console.log(
    `${chosen.length - failed.size} passed, ${failed.size} failed, ${frameCases.length - chosen.length} skipped`,
  );
  return failed.size === 0 ? 0 : 1;
}

function printSlowdowns(chosen: readonly FrameCase[]): void {
  const usualMs = medianOf(calmP99sMs);
  const slowdowns = [...ladenP99sMs].map(([name, p99sMs]) => ({
    name,
    p99sMs,
    times: medianOf(p99sMs) / usualMs,
  }));
  const above = slowdowns.filter(({ times }) => times > 2);
  console.log(`the host left us the processors for ${calmP99sMs.length} of the times without an attack`);
  console.log(
    `others served within twice their usual p99, ${ms(usualMs)}, under ${slowdowns.length - above.length} of ${slowdowns.length} attacks that tell`,
  );
  const worst = slowdowns.toSorted((left, right) => right.times - left.times);
  for (const { name, p99sMs, times } of worst.slice(0, Math.max(5, above.length)))
    console.log(`     ${times.toFixed(1)} times under: ${name} (${p99sMs.map(ms).join(", ")})`);
  for (const { name } of chosen) if (!ladenP99sMs.has(name)) console.log(`     nothing told under: ${name}`);
}

process.exitCode = await main();
