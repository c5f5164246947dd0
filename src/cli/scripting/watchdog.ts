/**
 * Starts and controls the watchdog, a second process that terminates a lock holder's command if the CLI has been killed or stopped.
 * It runs in its own session, so that signals to the CLI's process group do not reach it.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { standaloneUrl } from "../../lib/standalone-url.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { type JobAddress, monotonicMs } from "./job.ts";

/** Maximum time for which the CLI waits for its watchdog to exit, in milliseconds. */
const exitWaitMsMax = 5_000;

/**
 * A message from the CLI to its watchdog process. It says which command runs under the lock and when to
 * terminate that command. The times are those of `monotonicMs()`.
 */
export interface WatchdogReport {
  readonly job: JobAddress;
  /**
   * The time at which the watchdog process starts to terminate the command that runs under the lock, unless a
   * later message from the CLI postpones it.
   */
  readonly terminateAtMs: number;
  /** The latest time at which the watchdog process sends SIGKILL to what remains of the user's command. */
  readonly killAtMs: number;
  /** True if the CLI sends SIGTERM itself, so that the watchdog process must not send a second one. */
  readonly isTerminating: boolean;
}

/** The CLI's handle of its watchdog process. */
export class Watchdog {
  /**
   * Resolves when the watchdog process is ready for messages from the CLI. Rejects if it cannot be started.
   */
  readonly ready: Promise<void>;
  /** Resolves when the watchdog process has exited, to true if it has terminated the user's command. */
  readonly exited: Promise<boolean>;
  readonly #child: ChildProcess;
  #isSending = false;
  #terminateAtMs = Number.POSITIVE_INFINITY;

  constructor() {
    const args = [...process.execArgv, fileURLToPath(standaloneUrl("cli/scripting/watchdog-process"))];
    const child = spawn(process.execPath, args, {
      stdio: ["ignore", "ignore", "ignore", "ipc"],
      detached: true,
      windowsHide: true,
    });
    this.#child = child;
    this.exited = new Promise((resolve) => {
      child.once("exit", (code) => resolve(code === exitCode.lockLost)).on("error", () => resolve(false));
    });
    this.ready = new Promise((resolve, reject) => {
      const fail = (reason: string): void => {
        const message = `cannot start the watchdog process (${reason}), so the command was not run`;
        reject(
          new CommandError(
            "WATCHDOG",
            exitCode.runtime,
            message,
            "check that the host has free memory and that the limit on processes (ulimit -u) is not reached",
          ),
        );
      };
      child.once("message", () => resolve());
      child.once("error", (error) => fail(error.message));
      child.once("exit", (code, signal) => fail(signal ?? `exit code ${code}`));
    });
    // The caller awaits `ready` only after it has acquired the lock.
    this.ready.catch(() => undefined);
  }

  /** True if the last deadline has passed, so that the watchdog process has sent SIGTERM or is about to. */
  get isDue(): boolean {
    return this.#child.signalCode === null && monotonicMs() >= this.#terminateAtMs;
  }

  /**
   * Sends the watchdog process the deadline for terminating the user's command. A periodic message is dropped if the
   * previous message is still being sent.
   */
  report(report: WatchdogReport, { isPeriodic = false } = {}): void {
    if (isPeriodic && this.#isSending) return;
    this.#isSending = true;
    this.#terminateAtMs = report.terminateAtMs;
    this.#child.send(report, () => {
      this.#isSending = false;
    });
  }

  /**
   * Requests that the watchdog process exit, after the user's command has ended. Returns true if it was the
   * watchdog that terminated the command.
   */
  async dismiss(): Promise<boolean> {
    const timer = setTimeout(() => this.kill(), exitWaitMsMax);
    this.#child.send("dismiss", () => undefined);
    return this.exited.finally(() => clearTimeout(timer));
  }

  kill(): void {
    this.#child.kill("SIGKILL");
  }
}
