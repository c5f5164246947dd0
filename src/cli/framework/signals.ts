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

/**
 * Resolves on the first SIGTERM or SIGINT. Repeating the signal then terminates the process immediately. Like etcd, a
 * service ignores SIGUSR2 and SIGALRM, which would terminate Node.
 */
export function stopRequested(): Promise<undefined> {
  for (const signal of ["SIGUSR2", "SIGALRM"]) process.on(signal, () => {});
  return new Promise((resolve) => {
    process.once("SIGTERM", () => resolve(undefined));
    process.once("SIGINT", () => resolve(undefined));
  });
}
