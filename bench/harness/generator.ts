/**
 * Builds and runs the load generator as a child process, and combines its result with the server's CPU time
 * over the measured period.
 */

import { type ChildProcessByStdio, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { findProgram, repositoryRoot, versionOf } from "../../test/support/harness/index.ts";
import type { Deployment, Usage } from "./deployment.ts";
import type { RuntimeStats } from "./probe-client.ts";

/** The result of one run of the load generator, or of one group of slices. */
export interface Measurement {
  readonly perSecond: number;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly maxUs: number;
  /**
   * Maximum latency from the actual send time. In a fixed-rate workload the other latencies count from the
   * scheduled send time, so they include any delay in sending.
   */
  readonly callMaxUs: number;
  /** Server CPU time per request (per event for `watch`), summed over all members. */
  readonly cpuUs: number;
  /** CPU time of the load generator per request or event. */
  readonly generatorCpuUs: number;
  /** Resident memory of the largest member after the run. */
  readonly residentBytes: number;
  /** In a cluster, the peak resident memory of the largest member since it started. */
  readonly residentBytesMax?: number | undefined;
  /** CPU time of the archiver per request, if one runs. It is not part of `cpuUs`. */
  readonly archiverCpuUs?: number | undefined;
  /** The one-way delay between the members, if they have one. */
  readonly peerDelayUs?: number | undefined;
  readonly count: number;
  readonly seconds: number;
  readonly errors: number;
  readonly runtimeStats: RuntimeStats | undefined;
}

interface LoadResult {
  readonly count: number;
  readonly errors: number;
  readonly seconds: number;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly maxUs: number;
  readonly callMaxUs?: number;
  readonly ownCpuMs: number;
  readonly firstError?: string;
}

/** The part of a deployment that the load generator needs. */
export type MeasuredServer = Pick<Deployment, "endpoint" | "clientFlags" | "usage" | "begin" | "end">;

/** Wraps a server so that it is measured without the in-process probe. */
export function withoutProbe(
  server: Pick<MeasuredServer, "endpoint" | "usage"> & Partial<Pick<MeasuredServer, "clientFlags">>,
): MeasuredServer {
  const nothing = async (): Promise<undefined> => undefined;
  return {
    endpoint: server.endpoint,
    clientFlags: server.clientFlags ?? [],
    usage: () => server.usage(),
    begin: nothing,
    end: nothing,
  };
}

/** The keys that a workload accesses. */
export interface Data {
  readonly keys: number;
  /** Size of a value. Defaults to 256. */
  readonly valueBytes?: number;
  /** Number of digits that follow "bench/" in a key. */
  readonly keyDigits?: number;
}

export interface Load extends Data {
  /** A workload of the load generator, as named in loadgen/main.go and loadgen/workloads.go. */
  readonly workload: string;
  readonly clients: number;
  /** Number of connections. By default, 20 clients share one. */
  readonly connections?: number;
  readonly seconds: number;
  /**
   * Requests to start per second (open loop). If absent, each client waits for a response before its next
   * request.
   */
  readonly rate?: number;
  /** Pause between a response and the same client's next request. Ignored if `rate` is set. */
  readonly pauseMs?: number;
}

const PRELOAD_CLIENTS = 8;
/** Maximum duration of the load that precedes the measured period of a run. */
const RAMP_UP_SECONDS_MAX = 0.5;

/** Builds a package of the Go module in bench/NAME, and returns the path of the program, which is in `folder`. */
export function buildGoProgram(name: string, goPackage: string, folder: string): string {
  if (findProgram("go") === undefined) throw new Error("the load generator needs Go: add go to the PATH");
  const program = join(folder, name);
  const cwd = join(repositoryRoot, "bench", name);
  const built = spawnSync("go", ["build", "-o", program, goPackage], { cwd, encoding: "utf8" });
  if (built.status !== 0) throw new Error(`failed to build bench/${name}:\n${built.stderr}`);
  return program;
}

/** Returns what `count` requests have cost the server, from its usage before and after them. */
export function costsOf(
  before: Usage,
  after: Usage,
  count: number,
): Pick<Measurement, "cpuUs" | "archiverCpuUs" | "residentBytes" | "residentBytesMax"> {
  const perRequestUs = (startMs = 0, endMs = 0): number => ((endMs - startMs) * 1_000) / count;
  return {
    cpuUs: perRequestUs(before.cpuMs, after.cpuMs),
    archiverCpuUs: after.archiverCpuMs && perRequestUs(before.archiverCpuMs, after.archiverCpuMs),
    residentBytes: after.residentBytes,
    residentBytesMax: after.residentBytesMax,
  };
}

/** A process of the load generator that reads commands from stdin, and exits when stdin closes. */
class Conversation {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string>;
  readonly #closed: Promise<unknown>;

  constructor(program: string, args: readonly string[]) {
    this.#child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
    this.#closed = once(this.#child, "close");
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
    // `ask` reports a process that has exited.
    this.#child.stdin.on("error", () => {});
  }

  /** Sends a command, if there is one, and returns the next line of output. */
  async ask(command?: string): Promise<string> {
    if (command !== undefined) this.#child.stdin.write(`${command}\n`);
    const { value, done } = await this.#lines.next();
    if (done === true) throw new Error(`the load generator has exited (${this.#child.spawnargs.join(" ")})`);
    return value;
  }

  async close(): Promise<void> {
    this.#child.stdin.end();
    await this.#closed;
  }
}

/** A TCP relay that delays both directions. */
export interface Relay {
  readonly port: number;
  /** The one-way delay that the relay measured through itself when it started. */
  readonly delayUs: number;
  close(): Promise<void>;
}

/** Clients that keep their connections to one server open, and send requests only during a slice. */
export interface SlicedLoad {
  /** Starts a group of slices. */
  begin(): Promise<void>;
  /** Sends requests for at least `seconds` and at least `requests` times, and waits for the responses. */
  slice(seconds: number, requests: number): Promise<void>;
  /** Ends the group. Its CPU time includes the time between the slices, in which a server does deferred work. */
  end(): Promise<Measurement>;
  close(): Promise<void>;
}

/** The load generator, which is the Go program in loadgen/. */
export class LoadGenerator {
  readonly title: string;
  readonly #program: string;

  /** Builds the load generator into `folder`. */
  constructor(folder: string) {
    this.#program = buildGoProgram("loadgen", ".", folder);
    this.title = `grpc-go on ${versionOf("go", "version").split(" ")[2]}`;
  }

  async preload(server: MeasuredServer, data: Data): Promise<void> {
    await this.#run(server, [
      "--workload",
      "preload",
      "--clients",
      String(PRELOAD_CLIENTS),
      ...dataFlags(data),
    ]);
  }

  /** Enables authentication, with a user for the client certificate that may access the preloaded keys, or is root. */
  async enableAuthentication(server: MeasuredServer, isRoot: boolean): Promise<void> {
    await this.#run(server, ["--workload", "enable-auth", "--clients", "1", `--root=${isRoot}`]);
  }

  async startRelay(targetPort: number, delayMs: number): Promise<Relay> {
    const args = [`--endpoint=127.0.0.1:${targetPort}`, `--delay=${delayMs / 1_000}`];
    const relay = new Conversation(this.#program, args);
    const [port, delayUs] = (await relay.ask()).split(" ").map(Number) as [number, number];
    return { port, delayUs, close: () => relay.close() };
  }

  /** Measures one uninterrupted run. */
  async measure(server: MeasuredServer, load: Load): Promise<Measurement> {
    const { result, usages, runtimeStats } = await this.#run(server, loadFlags(load));
    if (result === undefined) throw new Error("the load generator printed no result");
    return measurementOf(result, usages[0]!, usages[1]!, runtimeStats);
  }

  /** Connects the clients of a closed loop. */
  async connect(server: Deployment, load: Load): Promise<SlicedLoad> {
    const args = ["--slices", "--endpoint", server.endpoint, ...server.clientFlags, ...loadFlags(load)];
    const clients = new Conversation(this.#program, args);
    const takeResult = async (): Promise<LoadResult> => JSON.parse(await clients.ask("0 0"));
    // The first response shows that all connections are ready.
    await takeResult();
    let [before, afterSlice] = [server.usage(), server.usage()];
    return {
      async begin() {
        before = server.usage();
        await server.begin();
      },
      async slice(seconds, requests) {
        await clients.ask(`${seconds} ${requests}`);
        afterSlice = server.usage();
      },
      async end() {
        // A server can release memory while it waits for the others.
        const after = { ...server.usage(), residentBytes: afterSlice.residentBytes };
        const runtimeStats = await server.end();
        const measurement = measurementOf(await takeResult(), before, after, runtimeStats);
        return { ...measurement, peerDelayUs: server.peerDelayUs };
      },
      close: () => clients.close(),
    };
  }

  async #run(
    server: MeasuredServer,
    args: readonly string[],
  ): Promise<{ result: LoadResult | undefined; usages: Usage[]; runtimeStats: RuntimeStats | undefined }> {
    const child = spawn(this.#program, ["--endpoint", server.endpoint, ...server.clientFlags, ...args], {
      stdio: ["ignore", "pipe", "inherit"],
      cwd: repositoryRoot,
    });
    const exit = new Promise<number | null>((resolve, reject) => {
      child.once("error", reject);
      child.once("close", resolve);
    });
    const usages: Usage[] = [];
    let runtimeStats: RuntimeStats | undefined;
    let result: LoadResult | undefined;
    for await (const line of createInterface({ input: child.stdout })) {
      if (line === "begin") {
        usages.push(server.usage());
        await server.begin();
      } else if (line === "end") {
        usages.push(server.usage());
        runtimeStats = await server.end();
      } else if (line.startsWith("{")) result = JSON.parse(line) as LoadResult;
    }
    const code = await exit;
    if (code !== 0) throw new Error(`the load generator exited with code ${code} (${args.join(" ")})`);
    return { result, usages, runtimeStats };
  }
}

function measurementOf(
  result: LoadResult,
  before: Usage,
  after: Usage,
  runtimeStats: RuntimeStats | undefined,
): Measurement {
  const { count, seconds, errors, p50Us, p99Us, maxUs, callMaxUs = maxUs } = result;
  if (errors > 0) console.log(`  ${errors} requests failed; first error: ${result.firstError}`);
  return {
    perSecond: count / seconds,
    p50Us,
    p99Us,
    maxUs,
    callMaxUs,
    generatorCpuUs: (result.ownCpuMs * 1_000) / count,
    ...costsOf(before, after, count),
    count,
    seconds,
    errors,
    runtimeStats,
  };
}

function loadFlags(load: Load): string[] {
  const isWatch = load.workload === "watch";
  return [
    `--workload=${load.workload}`,
    ...flag("--clients", isWatch ? 1 : load.clients),
    ...flag("--watchers", isWatch ? load.clients : 1),
    ...flag("--seconds", load.seconds),
    ...flag("--warmup", Math.min(RAMP_UP_SECONDS_MAX, load.seconds / 2)),
    ...dataFlags(load),
    ...flag("--connections", load.connections),
    ...flag("--rate", load.rate),
    ...flag("--pause", load.pauseMs === undefined ? undefined : load.pauseMs / 1_000),
  ];
}

function dataFlags({ keys, valueBytes, keyDigits }: Data): string[] {
  return ["--keys", String(keys), ...flag("--value-size", valueBytes), ...flag("--key-digits", keyDigits)];
}

function flag(name: string, value: number | undefined): string[] {
  return value === undefined ? [] : [name, String(value)];
}
