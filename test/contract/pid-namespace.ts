import { spawnSync } from "node:child_process";

/** What begins a command whose processes have pids of their own, as in a container. Killed, it takes them with it. */
export const inPidNamespace = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"] as const;

/** Undefined where that is allowed. */
export const pidNamespaceSkipReason: string | undefined = canUnshare()
  ? undefined
  : "pid namespaces are not allowed here (unshare, which needs Linux and root)";

function canUnshare(): boolean {
  const [command, ...args] = inPidNamespace;
  return spawnSync(command, [...args, "true"]).status === 0;
}
