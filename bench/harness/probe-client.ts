/**
 * The benchmark's side of the probe (probe.js), which collects runtime statistics inside a server process.
 */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";
import { repositoryRoot } from "../../test/support/harness/index.ts";

/** Statistics that the probe collected during the measured period. */
export interface RuntimeStats {
  /** CPU time of the main thread. */
  readonly mainThreadMs: number;
  /** Event-loop lag at p99.9. */
  readonly lagP999Ms: number;
  readonly lagMaxMs: number;
  /** Total duration of garbage collection pauses. */
  readonly gcMs: number;
  readonly gcMaxMs: number;
  /** Paths of the CPU profiles, one per process, if profiling was requested. */
  readonly profiles?: readonly string[];
}

/** Returns the Node flags that load the probe into a server. */
export function probeFlags(folder: string): string[] {
  const script = pathToFileURL(join(repositoryRoot, "bench/harness/probe.js"));
  script.searchParams.set("folder", folder);
  return ["--import", script.href];
}

/** A connection to the probe in one server process. */
export class Probe {
  readonly #socket: Socket;
  readonly #lines: AsyncIterator<string>;

  private constructor(socket: Socket) {
    this.#socket = socket;
    this.#lines = createInterface({ input: socket })[Symbol.asyncIterator]();
  }

  static async connect(folder: string, pid: number): Promise<Probe> {
    const socket = connect(join(folder, `${pid}.sock`));
    await once(socket, "connect");
    // The server may be killed while this socket is open.
    socket.on("error", () => {});
    return new Probe(socket);
  }

  async begin(isProfiled: boolean): Promise<void> {
    await this.#request(isProfiled ? "begin profile" : "begin");
  }

  async end(): Promise<RuntimeStats> {
    const { profile, ...stats } = (await this.#request("end")) as RuntimeStats & {
      readonly profile?: string;
    };
    return profile === undefined ? stats : { ...stats, profiles: [profile] };
  }

  /** Collects all garbage in the server, and returns the memory that it then uses. */
  async collect(): Promise<NodeJS.MemoryUsage> {
    return (await this.#request("collect")) as NodeJS.MemoryUsage;
  }

  close(): void {
    this.#socket.destroy();
  }

  async #request(line: string): Promise<unknown> {
    this.#socket.write(`${line}\n`);
    const { value, done } = await this.#lines.next();
    if (done === true) throw new Error("the server closed the probe connection");
    return JSON.parse(value);
  }
}

/**
 * Merges the statistics of several members: the maximum main-thread time, lag and pause, the total pause time, and all
 * profiles.
 */
export function mergeStats(parts: readonly RuntimeStats[]): RuntimeStats | undefined {
  const [first] = parts;
  if (first === undefined) return undefined;
  const profiles = parts.flatMap((part) => part.profiles ?? []);
  return {
    ...(profiles.length > 0 ? { profiles } : {}),
    mainThreadMs: Math.max(...parts.map((part) => part.mainThreadMs)),
    lagP999Ms: Math.max(...parts.map((part) => part.lagP999Ms)),
    lagMaxMs: Math.max(...parts.map((part) => part.lagMaxMs)),
    gcMs: parts.reduce((sum, part) => sum + part.gcMs, 0),
    gcMaxMs: Math.max(...parts.map((part) => part.gcMaxMs)),
  };
}
