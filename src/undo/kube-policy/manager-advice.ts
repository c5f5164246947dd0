/** Words the advice about kube-controller-manager. Every command loads this module, so it imports only types. */

import type { ManagerProblem } from "../../history/index.ts";

/** Returns what a user can do about a problem, as a sentence without its full stop. All adapters give this advice. */
export function managerAdvice({ state }: ManagerProblem, command: string): string {
  if (state === "paused") return "wait until that undo has ended";
  if (state === "embedded")
    return "restart every k3s server with --disable-controller-manager, try again, and then remove that flag";
  if (state === "unreadable")
    return `stop kube-controller-manager on every control plane node, and confirm that by running ${command} with --controllers-stopped`;
  return `to pause the manager during the undo, run ${command} with --pause-controllers`;
}
