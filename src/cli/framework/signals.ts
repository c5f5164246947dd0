/** Decides which signals stop a command. */

import { isatty } from "node:tty";

/**
 * Whether SIGHUP is ignored. `nohup` asks for that, but Node resets ignored signals before any script runs. `nohup` also
 * redirects stdout and stderr if they are a terminal, which remains visible. Only GNU's `nohup` redirects stdin.
 */
const isHangupIgnored = !isatty(1) && !isatty(2);

/** Returns whether a command may react to a signal, or pass it on. */
export function isHeeded(signal: NodeJS.Signals): boolean {
  return signal !== "SIGHUP" || !isHangupIgnored;
}

let requestedStop: NodeJS.Signals | undefined;

/** Records that the process has to end even if its output is never read, and the signal that ends it in that case. */
export function recordStop(signal: NodeJS.Signals): void {
  requestedStop ??= signal;
}

/** Returns the signal of the first {@link recordStop}. */
export function stopSignal(): NodeJS.Signals | undefined {
  return requestedStop;
}

/**
 * Resolves on the first SIGTERM or SIGINT. Repeating the signal then terminates the process immediately. Like etcd, a
 * service ignores SIGUSR2 and SIGALRM, which would terminate Node.
 */
export function stopRequested(): Promise<undefined> {
  for (const signal of ["SIGUSR2", "SIGALRM"]) process.on(signal, () => {});
  return new Promise((resolve) => {
    const stop = (signal: NodeJS.Signals): void => {
      recordStop(signal);
      resolve(undefined);
    };
    process.once("SIGTERM", stop).once("SIGINT", stop);
  });
}
