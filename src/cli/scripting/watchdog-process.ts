/**
 * The program of the watchdog, a child process of `lock` and `elect` (see watchdog.ts). If the CLI disconnects or lets
 * the deadline that it last sent pass, the watchdog terminates the user's command and exits with `exitCode.lockLost`. It
 * exits with 0 if the CLI requests that, or disconnects before it has sent any deadline.
 */

import { setImmediate as nextLoopIteration, setTimeout as sleep } from "node:timers/promises";
import { exitCode } from "../framework/errors/exit-codes.ts";
import { Job, monotonicMs } from "./job.ts";
import type { WatchdogReport } from "./watchdog.ts";

const pollIntervalMs = 50;

async function guardCommand(): Promise<number> {
  let latest: WatchdogReport | undefined;
  let isDue = false;
  process.on("message", (message: WatchdogReport | "dismiss") => {
    if (message !== "dismiss") latest = message;
    else if (!isDue) process.exit(exitCode.ok);
  });
  process.send?.("ready", () => undefined);
  while (!isDue) {
    await sleep(pollIntervalMs);
    // Timers run before I/O, so a report that postpones the deadline may not have been read yet.
    await nextLoopIteration();
    isDue = !process.connected || (latest !== undefined && monotonicMs() >= latest.terminateAtMs);
  }
  if (latest === undefined) return exitCode.ok;
  const { job, killAtMs, isTerminating } = latest;
  await new Job(job).terminate(() => killAtMs, !isTerminating);
  return exitCode.lockLost;
}

// A service manager signals all processes of a service, but the watchdog must outlive the others. SIGUSR1 would open
// Node's debugger.
for (const signal of ["SIGHUP", "SIGINT", "SIGTERM", "SIGUSR1"]) process.on(signal, () => {});
void guardCommand().then((code) => process.exit(code));
