/** Plans an undo in five stages. The adapter then shows the plan, asks, and passes it to the sixth stage, `apply`. */

import type { UndoStore } from "../history/index.ts";
import type { Span } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { findAuthCaveats } from "./auth-caveats.ts";
import { type Caveat, ofKind } from "./caveats.ts";
import type { Choice } from "./change-sets/choice.ts";
import { decide } from "./decide.ts";
import { type GatherOptions, gather } from "./gather.ts";
import type { PolicyOptions } from "./kube-policy/policy.ts";
import { findMerges } from "./merge.ts";
import { findPeriodEdges } from "./period-edges.ts";
import { findRedoneOnEtcd } from "./redone.ts";
import { type ReviewedPlan, review, withCaveats } from "./review.ts";
import { type Selected, select } from "./select.ts";

export type PlanOptions = GatherOptions & PolicyOptions;

export interface PlannedUndo extends ReviewedPlan {
  /** Like `span`, but without the changes that the policy for Kubernetes has added. */
  readonly selectedSpan: Span | undefined;
  /** The keys that this plan does not take back completely, and that one with the option `merges` would. */
  readonly mergeableKeys: readonly ByteString[];
}

/** @throws UndoError if nothing readable is chosen, an ID is wrong, several notes match, or the lists are full. */
export async function planUndo(store: UndoStore, choice: Choice, options: PlanOptions): Promise<PlannedUndo> {
  const selected = await select(store, choice);
  const evidence = await gather(store, selected, options);
  const merges = await findMerges(store, evidence, options);
  const draft = decide(evidence, merges, options);
  const reviewed = await review(store, draft, options);
  const { selectedSpan } = evidence;
  const caveats = [
    ...(await findUnrecordedRedo(store, selected, reviewed, selectedSpan)),
    ...reviewed.caveats,
    ...(await findAuthCaveats(store, choice, selected.point)),
    ...(await findPeriodEdges(store, choice, "undo")),
  ];
  return { ...withCaveats(reviewed, caveats), selectedSpan, mergeableKeys: draft.mergeableKeys ?? [] };
}

/** `decide` finds only the undos that the cluster has recorded, and etcd records none. */
async function findUnrecordedRedo(
  store: UndoStore,
  { isOpenEnded }: Selected,
  { plan, caveats }: ReviewedPlan,
  span: Span | undefined,
): Promise<Caveat[]> {
  if (!isOpenEnded || span === undefined || ofKind(caveats, "redone").length > 0) return [];
  return findRedoneOnEtcd(store, plan, span);
}
