/** Runs the production server once, from its start to its stop, inside the calling process. */

import { readFileSync } from "node:fs";
import { TimeSlices } from "../lib/async/time-slices.ts";
import { type Clock, SystemClock, type Timer } from "../lib/clock.ts";
import { isError } from "../lib/errors.ts";
import type { Fs } from "../lib/fs/fs.ts";
import { decodeText } from "../lib/text/decode-text.ts";
import { loadConfig, type RunningServer, startServer } from "../server/index.ts";
import type { MemberOptions } from "./types.ts";

export interface IncarnationOptions {
  readonly flags: NonNullable<MemberOptions["flags"]>;
  readonly log: MemberOptions["log"];
  readonly fs: Fs;
  readonly segmentBytes?: number;
  readonly onPeerPorts?: (memberId: bigint, ports: readonly number[]) => void;
}

/**
 * One run of an in-process member, from its start to its stop. It corresponds to one process of `metastore
 * serve`.
 */
export class Incarnation {
  readonly name: string;
  readonly clock: MemberClock;
  /** Resolves when the member serves clients. Rejects if the start fails or `stop` cancels it. */
  readonly ready: Promise<RunningServer>;
  /** Resolves with the member's first fatal error. The member does not stop by itself, so call `stop` then. */
  readonly fatal: Promise<Error>;
  readonly #starting = new AbortController();
  #stopping: Promise<void> | undefined;

  /** Starts the member. Throws UsageError if a flag is invalid. */
  constructor({ flags, log, fs, segmentBytes, onPeerPorts = () => {} }: IncarnationOptions) {
    const config = loadConfig({
      flags: { "log-level": log === undefined ? "error" : "info", ...flags },
      env: {},
      readFile: (path) => decodeText(readFileSync(path), path),
    });
    const fatal = Promise.withResolvers<Error>();
    const fail = (error: unknown): void => fatal.resolve(toError(error));
    const write = (line: string): void => {
      try {
        log?.(line.trimEnd(), config.name);
      } catch (error) {
        fail(error);
      }
    };
    this.name = config.name;
    this.fatal = fatal.promise;
    this.clock = new MemberClock(fail);
    const embedding = { clock: this.clock, fs, logDestination: { write }, segmentBytes, onPeerPorts };
    this.ready = startServer(config, this.#starting.signal, undefined, embedding).then(
      (server) => {
        void server.fatal.then(fail);
        return server;
      },
      (error: unknown) => Promise.reject(toError(error)),
    );
  }

  /**
   * Stops the member, or cancels its start. "close" shuts down gracefully and "kill" simulates a crash. Later
   * calls return the first call's promise.
   */
  stop(how: "close" | "kill"): Promise<void> {
    this.#stopping ??= this.#stop(how);
    return this.#stopping;
  }

  async #stop(how: "close" | "kill"): Promise<void> {
    this.#starting.abort();
    this.clock.resume();
    const server = await this.ready.catch(() => undefined);
    try {
      await server?.[how]();
    } finally {
      this.clock.cancelAll();
    }
  }
}

function toError(error: unknown): Error {
  return isError(error) ? error : new Error(String(error));
}

/**
 * A system clock whose callbacks can be paused and cancelled together. An exception in a callback goes to
 * `onError`, because an uncaught exception would end the process.
 */
class MemberClock implements Clock {
  readonly timeSlices: TimeSlices = new TimeSlices(this);
  readonly #system = new SystemClock();
  readonly #timers = new Set<Timer>();
  readonly #onError: (error: unknown) => void;
  /**
   * The callbacks that became due during a pause, or undefined if the clock is not paused. A periodic timer
   * appears only once, as it does in a process that was stopped.
   */
  #overdue: Set<() => void> | undefined;

  constructor(onError: (error: unknown) => void) {
    this.#onError = onError;
  }

  nowMs(): number {
    return this.#system.nowMs();
  }

  wallMs(): number {
    return this.#system.wallMs();
  }

  idleMs(): number {
    return this.#system.idleMs();
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.#schedule("after", delayMs, fn);
  }

  every(periodMs: number, fn: () => void): Timer {
    return this.#schedule("every", periodMs, fn);
  }

  defer(fn: () => void): void {
    this.#system.defer(() => this.#run(() => fn()));
  }

  get isPaused(): boolean {
    return this.#overdue !== undefined;
  }

  /** Holds back all callbacks until `resume` is called. Time continues to pass. */
  pause(): void {
    this.#overdue ??= new Set();
  }

  resume(): void {
    const overdue = this.#overdue ?? [];
    this.#overdue = undefined;
    for (const callback of overdue) this.#system.defer(() => this.#run(callback));
  }

  /** Cancels all pending timers, which would otherwise keep a stopped member in memory. */
  cancelAll(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  #schedule(kind: "after" | "every", delayMs: number, fn: () => void): Timer {
    const callback = (): void => {
      if (!this.#timers.has(timer)) return;
      if (kind === "after") this.#timers.delete(timer);
      fn();
    };
    const pending = this.#system[kind](delayMs, () => this.#run(callback));
    const timer: Timer = {
      cancel: () => {
        pending.cancel();
        this.#timers.delete(timer);
      },
    };
    this.#timers.add(timer);
    return timer;
  }

  #run(callback: () => void): void {
    try {
      if (this.#overdue === undefined) callback();
      else this.#overdue.add(callback);
    } catch (error) {
      this.#onError(error);
    }
  }
}
