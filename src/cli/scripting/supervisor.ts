/** Runs the command of `run`, passes signals on to it, and replaces it when its environment changes. */

import type { Environment } from "../../lib/settings.ts";
import type { Output } from "../framework/output/output.ts";
import { isHeeded, recordStop } from "../framework/signals.ts";
import type { EnvironmentFollower } from "./environment-follower.ts";
import { type CommandExit, forwardedSignals, isHangupRequested, Job, stillRunningError } from "./job.ts";
import type { CommandLine } from "./split-command.ts";
import { inputOfCommand } from "./stand-in.ts";
import { Watchdog } from "./watchdog.ts";

/** A deadline that never passes. JSON, in which the watchdog receives it, has no infinity. */
const NEVER_MS = Number.MAX_SAFE_INTEGER;

export class Supervisor implements Disposable {
  readonly #command: CommandLine;
  readonly #out: Output;
  readonly #signals = new Set([...forwardedSignals, ...(isHangupRequested() ? ["SIGHUP" as const] : [])]);
  #job: Job | undefined;
  #watchdog: Watchdog | undefined;
  /** True while the CLI terminates the command itself. */
  #isTerminating = false;
  /** True once the CLI has been told to stop, so that it must not start the command again. */
  #isStopping = false;

  constructor(command: CommandLine, out: Output) {
    this.#command = command;
    this.#out = out;
    for (const signal of this.#signals) process.on(signal, this.#onSignal);
  }

  /**
   * Starts the command synchronously, and resolves when it exits. Like `env`, it leaves background processes running.
   * @throws CommandError if the command cannot be started.
   */
  start(environment: Environment): Promise<CommandExit> {
    this.#job = new Job();
    this.#isTerminating = false;
    // The command does not wait for the watchdog, which finds the messages in its channel when it has started.
    this.#watchdog ??= this.#startWatchdog();
    this.#informWatchdog();
    const exit = this.#job.run(this.#command, environment, inputOfCommand());
    this.#informWatchdog();
    return exit;
  }

  /**
   * Runs the command until it exits by itself or because of a signal, and restarts it whenever its environment changes.
   * @throws CommandError if the command cannot be started, or if one of its processes cannot be terminated.
   */
  async keepCurrent(follower: EnvironmentFollower): Promise<CommandExit> {
    const [program] = this.#command;
    follower.start();
    for (;;) {
      const environment = follower.latest;
      const exit = this.start(environment);
      const ownExit = await Promise.race([exit, follower.differsFrom(environment)]);
      if (ownExit !== undefined || this.#isStopping) return await this.#finishAfter(exit);
      this.#out.notice(`restarting ${program}, because ${changeText(environment, follower.latest)}`);
      await this.#terminate();
      // Node reports signals and exits in order, so a signal that arrived before the exit has been handled afterwards.
      const result = await exit;
      if (this.#isStopping) return result;
    }
  }

  [Symbol.dispose](): void {
    for (const signal of this.#signals) process.off(signal, this.#onSignal);
    this.#watchdog?.kill();
    this.#watchdog = undefined;
  }

  /** Waits for the last exit, and terminates what remains, which would overlap with the copy that a service manager starts next. */
  async #finishAfter(exit: Promise<CommandExit>): Promise<CommandExit> {
    const result = await exit;
    await this.#terminate();
    if (this.#job?.wasRunning)
      this.#out.notice(`terminated the processes that ${this.#command[0]} had left running`);
    return result;
  }

  async #terminate(): Promise<void> {
    this.#isTerminating = true;
    this.#informWatchdog();
    if (!(await this.#job?.terminate())) throw stillRunningError("the command is not started again");
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    // A running command may take SIGHUP and SIGQUIT for requests to reload or to print its stacks.
    const endsRestart = signal === "SIGQUIT" || (signal === "SIGHUP" && isHeeded(signal));
    if (signal === "SIGINT" || signal === "SIGTERM" || (this.#isTerminating && endsRestart)) {
      this.#isStopping = true;
      recordStop(signal);
    }
    // A second signal would make many programs skip their cleanup.
    if (!this.#isTerminating) this.#job?.forward(signal);
  };

  #startWatchdog(): Watchdog {
    const watchdog = new Watchdog();
    void watchdog.exited.then(() => {
      if (this.#watchdog !== watchdog) return;
      this.#out.notice(
        "the watchdog process has exited; if metastore is now killed, the command keeps running",
      );
    });
    return watchdog;
  }

  #informWatchdog(): void {
    this.#watchdog?.report({
      job: this.#job!.address,
      terminateAtMs: NEVER_MS,
      killAtMs: NEVER_MS,
      isTerminating: this.#isTerminating,
    });
  }
}

const NAMES_SHOWN = 5;

/** Returns a phrase such as "DB_HOST, POOL changed". */
function changeText(before: Environment, after: Environment): string {
  const names = Object.keys({ ...before, ...after }).filter((name) => before[name] !== after[name]);
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : "";
  return `${names.slice(0, NAMES_SHOWN).join(", ")}${more} changed`;
}
