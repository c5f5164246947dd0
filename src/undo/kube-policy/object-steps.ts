/** Separates the steps of Kubernetes' objects from those of plain keys. It reads nothing, unlike the policy that then decides them. */

import type { KeyStep } from "../key-rules/planner.ts";
import { COMPACTION_KEY, holdsObject, routineNameOf } from "../kube-objects/key.ts";
import type { Intent } from "./object-rules.ts";

/** What the user has asked for. */
export interface ObjectIntents {
  /** True if the user has chosen exactly these changes, and not a period. */
  readonly isExplicit: boolean;
  /** Returns what the chosen changes of an object ask for. Without this function, every later change is undone, as in a rollback. */
  readonly intentOf?: (step: KeyStep) => Intent | undefined;
  /** The `kept` steps of objects without a chosen change. */
  readonly possiblyMarked?: readonly KeyStep[];
}

export class ObjectSteps {
  readonly intents: ObjectIntents;
  readonly taken: { readonly step: KeyStep; readonly intent: Intent | undefined }[] = [];
  /** One of the steps that the plan does not name. */
  ignored: KeyStep | undefined;

  constructor(intents: ObjectIntents) {
    this.intents = intents;
  }

  /**
   * Returns true if a key is Kubernetes'. The policy then decides its step.
   * @param hasLaterEdit - Whether an edit since the chosen changes is in effect, although the content may not show it.
   */
  takes(step: KeyStep, hasLaterEdit = false): boolean {
    const { key, wanted, current } = step;
    const { intentOf } = this.intents;
    const intent = intentOf?.(step);
    const isObject =
      intent !== undefined || holdsObject(key, wanted?.value) || holdsObject(key, current?.value);
    if (!isObject && key !== COMPACTION_KEY) return false;
    if (routineNameOf(key) !== undefined || (intentOf && !intent)) this.ignored = step;
    else if (hasLaterEdit && intent?.isDeletion === false)
      this.taken.push({ step, intent: { ...intent, hasLaterChange: true } });
    else this.taken.push({ step, intent });
    return true;
  }
}
