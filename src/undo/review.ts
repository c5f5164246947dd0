/**
 * Stage 5 of an undo applies the policy for Kubernetes, whose reads depend on the steps, and orders the writes. A rollback makes its
 * own draft, and joins here.
 */

import type { UndoStore } from "../history/index.ts";
import { type Caveat, gapsIn } from "./caveats.ts";
import { consentNeedsOf } from "./consent.ts";
import type { Draft } from "./draft-builder.ts";
import { KubernetesPolicy, type PolicyOptions } from "./kube-policy/policy.ts";
import type { BuiltPlan } from "./plan-builder.ts";

export interface ReviewedPlan extends BuiltPlan, Pick<Draft, "span" | "caveats"> {
  /** The default note of the writes. */
  readonly note: string;
}

/** Uses up the draft, because copying its steps would double the size of the lists. */
export async function review(store: UndoStore, draft: Draft, options: PolicyOptions): Promise<ReviewedPlan> {
  const { point, span, steps } = draft;
  const policy = new KubernetesPolicy(store, draft.objectSteps, options);
  const objects = await policy.decide({ from: span?.from ?? 1, to: point.revision }, steps.hasSteps);
  for (const { step, rank } of objects.steps) steps.add(step, rank);
  const built = steps.finish(draft.undone);
  built.plan.controllerManager = objects.controllerManager;
  built.plan.isUndo = true;
  const mayDiscard = built.plan.writeCount > 0;
  const gaps = gapsIn(draft.caveats);
  const applies = (caveat: Caveat) =>
    caveat.kind !== "laterGap" || (mayDiscard && !gaps.some(({ to }) => to === caveat.gap.to));
  const note = span === undefined ? "undo" : `undo ${[...new Set([span.from, span.to])].join("..")}`;
  const ambiguous = (objects.ambiguities ?? []).map(
    (ambiguity): Caveat => ({ kind: "ambiguous", effect: "incomplete", ...ambiguity }),
  );
  return withCaveats({ ...built, span, note }, [...draft.caveats.filter(applies), ...ambiguous]);
}

/** Sets the caveats of a plan, and with them the consent that `apply` demands. */
export function withCaveats(
  planned: Omit<ReviewedPlan, "caveats">,
  caveats: readonly Caveat[],
): ReviewedPlan {
  planned.plan.consentNeeds = consentNeedsOf(caveats);
  return { ...planned, caveats };
}
