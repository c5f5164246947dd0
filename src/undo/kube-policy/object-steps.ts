/** Separates the steps of Kubernetes' objects from those of plain keys. It reads nothing, unlike the policy that then decides them. */

import { COMPACTION_KEY, holdsObject, routineNameOf } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import type { KeyStep } from "../key-rules/planner.ts";
import type { Intent } from "./object-rules.ts";
import type { Ambiguity, Doubt } from "./readings.ts";

/** What the user has asked for. */
export interface ObjectIntents {
  /** True if the user has chosen exactly these changes, and not a period. */
  readonly isExplicit: boolean;
  /** Returns what the chosen changes of an object ask for. Without this function, every later change is undone, as in a rollback. */
  readonly intentOf?: (step: KeyStep) => Intent | undefined;
  /** The `kept` steps of objects without a chosen change. */
  readonly possiblyMarked?: readonly KeyStep[];
  /** Returns the commands with which the user decides the doubts of some intents. */
  readonly ambiguitiesOf?: (doubts: ReadonlyMap<ByteString, Doubt>) => Ambiguity[];
}

/** The step that the rules for plain keys give one of Kubernetes' keys. */
export interface ObjectStep {
  readonly step: KeyStep;
  readonly intent: Intent | undefined;
  /** True if Kubernetes maintains the key by itself, or if the chosen changes concern only its status. */
  readonly isIgnored: boolean;
}

/**
 * Returns undefined if a key is not Kubernetes'.
 * @param hasLaterEdit - Whether an edit since the chosen changes is in effect, although the content may not show it.
 */
export function objectStepOf(
  step: KeyStep,
  { intentOf }: ObjectIntents,
  hasLaterEdit: boolean,
): ObjectStep | undefined {
  const { key, wanted, current } = step;
  const intent = intentOf?.(step);
  const isObject =
    intent !== undefined || holdsObject(key, wanted?.value) || holdsObject(key, current?.value);
  if (!isObject && key !== COMPACTION_KEY) return undefined;
  const isIgnored = routineNameOf(key) !== undefined || (intentOf !== undefined && intent === undefined);
  if (hasLaterEdit && intent?.isDeletion === false)
    return { step, intent: { ...intent, hasLaterChange: true }, isIgnored };
  return { step, intent, isIgnored };
}

export class ObjectSteps {
  readonly intents: ObjectIntents;
  readonly taken: Pick<ObjectStep, "step" | "intent">[] = [];
  /** One of the steps that the plan does not name. */
  ignored: KeyStep | undefined;

  constructor(intents: ObjectIntents) {
    this.intents = intents;
  }

  add({ step, intent, isIgnored }: ObjectStep): void {
    if (isIgnored) this.ignored = step;
    else this.taken.push({ step, intent });
  }

  /** Adds a step and returns true if its key is Kubernetes'. The policy then decides it. */
  takes(step: KeyStep): boolean {
    const object = objectStepOf(step, this.intents, false);
    if (object !== undefined) this.add(object);
    return object !== undefined;
  }
}
