/** Runs a command while a lock is held, and terminates its processes before the lock can pass on. */

import { once } from "node:events";
import type { Lock } from "../../client/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import type { Output } from "../framework/output/output.ts";
import {
  type CommandExit,
  describeExit,
  forwardedSignals,
  Job,
  monotonicMs,
  stillRunningError,
} from "./job.ts";
import type { CommandLine } from "./split-command.ts";
import { inputOfCommand } from "./stand-in.ts";
import type { Watchdog, WatchdogReport } from "./watchdog.ts";

/**
 * When the command that runs under a lock is terminated if the lock's lease is not renewed, as the fraction
 * of the TTL that remains. First the CLI sends SIGTERM. If it does not, for example because it is suspended,
 * a separate watchdog process does. SIGKILL comes last. Normally the lease is renewed with two thirds of the
 * TTL left, so none of this happens.
 */
export const ttlLeftAt = { sigterm: 1 / 3, watchdogSigterm: 1 / 4, sigkill: 1 / 10 } as const;

const reportIntervalMs = 100;

/**
 * The inputs for running the user's command while a lock is held. The watchdog process, which terminates the
 * command if the CLI dies, must already be ready.
 */
export interface LockedRun {
  readonly lock: Lock;
  readonly ttlMs: number;
  readonly command: CommandLine;
  readonly environment: NodeJS.ProcessEnv;
  readonly watchdog: Watchdog;
  readonly out: Output;
}

/**
 * Runs the command, terminates the processes that it leaves behind, and returns how the command ended. A daemon
 * that starts its own session can escape termination. Does not release the lock.
 * @throws CommandError if the command cannot be started, if the lock is lost (code LOCK_LOST), or if a process
 *   cannot be terminated (code STILL_RUNNING).
 */
export async function runLocked({
  lock,
  ttlMs,
  command,
  environment,
  watchdog,
  out,
}: LockedRun): Promise<CommandExit> {
  const job = new Job();
  let sendsSigterm = false;
  let isOver = false;
  const timeWhenLeft = (fraction: number): number => monotonicMs() + lock.remainingMs - ttlMs * fraction;
  const report = (): WatchdogReport => ({
    job: job.address,
    terminateAtMs: timeWhenLeft(sendsSigterm ? ttlLeftAt.sigkill : ttlLeftAt.watchdogSigterm),
    killAtMs: timeWhenLeft(ttlLeftAt.sigkill),
    isTerminating: sendsSigterm,
  });
  void watchdog.exited.then((hasTerminatedJob) => {
    if (isOver || hasTerminatedJob) return;
    out.notice(
      "the watchdog process has exited; if metastore is now killed, nothing will stop the command, and it will keep running without the lock",
    );
  });
  if (lock.signal.aborted) throw lockLostError(lock, "the command was not started");
  const lost = once(lock.signal, "abort");
  const forward = (signal: NodeJS.Signals): void => job.forward(signal);
  for (const signal of forwardedSignals) process.on(signal, forward);
  const timer = setInterval(() => watchdog.report(report(), { isPeriodic: true }), reportIntervalMs);
  try {
    watchdog.report(report());
    const exit = job.run(command, { ...environment, ...lockVariables(lock) }, inputOfCommand());
    watchdog.report(report());
    await Promise.race([exit, lost]);
    const wasLost = lock.signal.aborted;
    // A second SIGTERM would make many programs skip their cleanup, so a CLI that is late leaves it to the watchdog.
    sendsSigterm = !watchdog.isDue;
    watchdog.report(report());
    if (!(await job.terminate(() => timeWhenLeft(ttlLeftAt.sigkill), sendsSigterm)))
      throw stillRunningError("the lock will expire with its lease");
    isOver = true;
    const wasTerminatedByWatchdog = await watchdog.dismiss();
    if (wasLost || wasTerminatedByWatchdog)
      throw lockLostError(lock, `the command ${describeExit(await exit)}`);
    if (job.wasRunning)
      out.notice(
        `terminated the processes that ${command[0]} had left running, because they must not outlive the lock`,
      );
    return await exit;
  } finally {
    isOver = true;
    clearInterval(timer);
    for (const signal of forwardedSignals) process.off(signal, forward);
  }
}

function lockVariables({ key, token }: Lock): NodeJS.ProcessEnv {
  return { METASTORE_FENCE: String(token), ETCD_LOCK_KEY: key, ETCD_LOCK_REV: String(token) };
}

/** Returns the error for a lost lock. `consequence` says what has happened to the command, if there is one. */
export function lockLostError({ signal }: Lock, consequence?: string): CommandError {
  const cause = signal.aborted
    ? (signal.reason as Error).message
    : "the lock was given up because this process was suspended for too long";
  return new CommandError(
    "LOCK_LOST",
    exitCode.lockLost,
    consequence === undefined ? cause : `${cause}; ${consequence}`,
    "check whether the protected work was completed; a longer --ttl tolerates longer outages",
  );
}
