/** Stage 3 of an undo applies the rules for keys to the evidence. It has no store, so equal evidence gives an equal draft. */

import { type ClusterPoint, namesIn, type Version } from "../history/index.ts";
import type { Gap, Span } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import type { Caveat } from "./caveats.ts";
import { SAMPLE_KEYS_MAX } from "./change-sets/change-set.ts";
import { hullOf, type Undone } from "./change-sets/undone.ts";
import type { Evidence, GatherOptions } from "./gather.ts";
import type { Merge } from "./gather-merges.ts";
import type { KeyEvent, KeyPast } from "./key-rules/key-past.ts";
import { isLeftToOwner, type KeyStep, undoStepFor } from "./key-rules/planner.ts";
import { isUnwantedRoutine } from "./kube-objects/key.ts";
import { ObjectSteps } from "./kube-policy/object-steps.ts";
import { mergeRemark } from "./plan/plan.ts";
import { PlanBuilder } from "./plan-builder.ts";

export interface Draft {
  /** The point at which the planning began. */
  readonly point: ClusterPoint;
  /** The first and the last revision to take back. It is undefined for an operation that wrote nothing. */
  readonly span: Span | undefined;
  /** The steps of plain keys, which are final. */
  readonly steps: PlanBuilder;
  readonly objectSteps: ObjectSteps;
  /** What the writes will record. */
  readonly undone: Undone;
  readonly caveats: readonly Caveat[];
  /** The keys that the plan does not take back completely, and that one with `merges` would. */
  readonly mergeableKeys?: readonly ByteString[];
}

export function decide(evidence: Evidence, { lists, overwrites = false }: GatherOptions): Draft {
  const { point, parts } = evidence.selected;
  const steps = new PlanBuilder(lists, point);
  const objectSteps = new ObjectSteps(evidence.objects);
  let redone: Span | undefined;
  let thinned: Gap | undefined;
  let unchangedCount = 0;
  let isPartial = false;
  let leavesOutKey = false;
  const ownersKeys: ByteString[] = [];
  // A user who chooses a busy key itself wants its earlier value, whatever its owner has done.
  const isSingledOut = (key: ByteString) =>
    parts.some((part) => part.kind === "runs" || namesIn(part.scope).includes(key));
  const mergeableKeys: ByteString[] = [];
  for (const { past, current, merge } of withMerges(evidence)) {
    let step = stepFor(past, current, evidence, overwrites);
    if (step.action !== "unchanged" && parts[0].idText === undefined)
      redone ??= past.redoneFrom(parts[0].query.from);
    if (
      (!step.wanted?.isErased && objectSteps.takes(step, past.hasLaterObjectEdit)) ||
      (step.wanted?.isThinned && isUnwantedRoutine(step.key))
    )
      continue;
    if (
      isLeftToOwner(past, step, evidence.leases, evidence.busyBefore.has(step.key)) &&
      !isSingledOut(step.key)
    ) {
      if (current !== undefined) ownersKeys.push(step.key);
      step = { key: step.key, action: "unchanged", wanted: current, current, authors: [] };
    } else if (merge?.value !== undefined && current !== undefined)
      step = mergedStep(past, current, merge.value, merge.authors);
    else if (merge !== undefined) mergeableKeys.push(step.key);
    if (step.action === "unchanged") unchangedCount += past.chosenCount;
    leavesOutKey ||= step.action === "conflict" || step.wanted?.isThinned === true;
    isPartial ||= step.keptAuthors !== undefined;
    if (step.wanted?.isThinned && !step.wanted.isErased)
      thinned = withThinnedKey(thinned, past.startOf(overwrites));
    else steps.add(step);
  }
  const spans = [...evidence.spans].map(([originTag, span]) => ({ ...span, originTag }));
  const caveats = [...evidence.caveats];
  if (redone) caveats.unshift({ kind: "redone", effect: "note", span: redone });
  if (ownersKeys.length > 0) caveats.push({ kind: "rewritten", effect: "note", keys: ownersKeys });
  if (thinned) caveats.push({ kind: "gap", effect: "needsConsent", gap: thinned });
  return {
    point,
    span: spans.length > 0 ? hullOf(spans) : undefined,
    steps,
    objectSteps,
    // A list credits the count to each chosen set, where it could make up for a key that was left out.
    undone: { parts: spans, unchangedCount: leavesOutKey ? 0 : unchangedCount, isPartial },
    caveats,
    mergeableKeys,
  };
}

function* withMerges(
  evidence: Evidence,
): Generator<{ past: KeyPast; current: Version | undefined; merge: Merge | undefined }> {
  const merges = evidence.merges[Symbol.iterator]();
  let next: Merge | undefined = merges.next().value;
  for (const state of evidence.keys()) {
    const merge = next?.key === state.past.key ? next : undefined;
    if (merge) next = merges.next().value;
    yield { ...state, merge };
  }
}

function mergedStep(past: KeyPast, current: Version, value: ByteString, others: readonly string[]): KeyStep {
  return {
    key: past.key,
    action: value === current.value ? "unchanged" : "overwrite",
    wanted: { ...current, value },
    current,
    authors: past.authorsOf(true),
    ...(others.length > 0 && { remark: mergeRemark(others) }),
    ...(past.first.isBeforeSelected && { isWantedSelected: true }),
  };
}

/**
 * A key that an older set has since given its wanted state is a conflict. This undo has nothing to write, and so leaves no record
 * that could keep the undo of that set from bringing the chosen change back. That undo notices the overlap itself only if its set
 * has also written the key before.
 */
function stepFor(
  past: KeyPast,
  current: Version | undefined,
  { leases, olderSets }: Evidence,
  overwrites: boolean,
): KeyStep {
  const step = undoStepFor(past, current, leases, overwrites);
  const reversal = past.reversalAt(current);
  const set = reversal && olderSets.get(reversal.originTag);
  const isInterleaved =
    set && reversal.revision <= set.to && (past.first.before?.modRevision ?? 0) < set.from;
  return isInterleaved ? { ...step, action: "conflict", laterAuthors: past.laterAuthorsAt(current) } : step;
}

/** Extends the gap of the keys that the plan leaves out, because their wanted values have been thinned. */
function withThinnedKey(gap: Gap | undefined, { key, revision }: KeyEvent): Gap {
  const {
    from = revision,
    to = revision,
    thinned: { keys, keyCount } = { keys: [], keyCount: 0 },
  } = gap ?? {};
  const thinned = { keys: [...keys, key].slice(0, SAMPLE_KEYS_MAX), keyCount: keyCount + 1 };
  const span = { from: Math.min(from, revision), to: Math.max(to, revision) };
  return { ...span, fromTimeMs: 0, toTimeMs: 0, isStart: false, thinned };
}
