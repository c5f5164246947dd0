/** Guards the writes of a plan against kube-controller-manager, and against a deletion that kube-apiserver has begun. */

import type { UndoStore } from "../../history/index.ts";
import type { Journal, WriteGuard } from "../../plan/index.ts";
import { assertResourcesStay } from "./confirmed-plan.ts";
import { type Clearance, checkControllerManager, systemTime, type Time } from "./controller-manager.ts";

export interface GuardOptions {
  /** What the caller has found out about the controller manager. Without it, the guard checks the manager if the plan needs that. */
  readonly controllerManager?: Clearance | undefined;
  readonly stop: AbortSignal;
  readonly time?: Pick<Time, "sleep"> | undefined;
}

export function controllerGuard(store: UndoStore, journal: Journal, options: GuardOptions): WriteGuard {
  const { stop, time = systemTime } = options;
  const need = journal.plan.controllerManager;
  let clearance = options.controllerManager;
  return {
    async before() {
      if (need === undefined || journal.openSteps().next().done) return;
      clearance ??= await checkControllerManager(store, need, { stop });
    },
    commit(send) {
      return typeof clearance === "object" ? clearance.commit(send) : send();
    },
    async after() {
      if (need === undefined) return;
      await assertResourcesStay(store, journal, async (delayMs) => {
        await time.sleep(delayMs, stop);
        stop.throwIfAborted();
      });
    },
  };
}
