/** Support for tests that run a process in its own PID namespace, as a container does. */

import { spawnSync } from "node:child_process";

/**
 * Command prefix that starts a program in a new PID namespace. Killing the prefix process also kills the
 * program.
 */
export const inPidNamespace = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"] as const;

/** The reason to skip tests that need a PID namespace, or undefined if this host allows one. */
export const pidNamespaceSkipReason: string | undefined = canUnshare()
  ? undefined
  : "PID namespaces are not available (unshare requires Linux and root)";

function canUnshare(): boolean {
  const [command, ...args] = inPidNamespace;
  return spawnSync(command, [...args, "true"]).status === 0;
}
