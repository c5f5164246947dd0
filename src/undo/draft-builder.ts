/** Folds the verdicts of `decide` into a draft: its steps, its caveats, and what its writes will record. */

import type { ClusterPoint, Version } from "../history/index.ts";
import type { Gap, Span } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import type { Lists } from "../plan/index.ts";
import type { Caveat } from "./caveats.ts";
import { SAMPLE_KEYS_MAX } from "./change-sets/change-set.ts";
import { hullOf, type Undone } from "./change-sets/undone.ts";
import type { Evidence } from "./gather.ts";
import type { KeyEvent, KeyPast } from "./key-rules/key-past.ts";
import type { KeyStep } from "./key-rules/planner.ts";
import { type ObjectStep, ObjectSteps } from "./kube-policy/object-steps.ts";
import { PlanBuilder } from "./plan-builder.ts";

/** What an undo does with one key. */
export type Verdict =
  /** The policy for Kubernetes decides the key in `review`. */
  | { readonly kind: "object"; readonly object: ObjectStep }
  /** The plan neither writes nor names the key. */
  | { readonly kind: "ignored" }
  /** The key stays as it is. A note names it if it exists. */
  | { readonly kind: "leftToOwner"; readonly current: Version | undefined }
  /** The key loses the chosen changes, and keeps those of others. */
  | { readonly kind: "merged"; readonly step: KeyStep }
  /** The wanted value is gone. The plan leaves out the step, and needs the user's consent. */
  | { readonly kind: "thinned"; readonly step: KeyStep; readonly isMergeable: boolean }
  /** The key is restored, unchanged, a conflict or skipped for its lease, as its step says. */
  | { readonly kind: "plain"; readonly step: KeyStep; readonly isMergeable: boolean };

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

export class DraftBuilder {
  readonly #evidence: Evidence;
  readonly #overwrites: boolean;
  readonly #steps: PlanBuilder;
  readonly #objectSteps: ObjectSteps;
  readonly #ownersKeys: ByteString[] = [];
  readonly #mergeableKeys: ByteString[] = [];
  /** What an earlier undo took back, and this one can bring back. */
  #redone: Span | undefined;
  /** The keys whose wanted values have been thinned. */
  #thinned: Gap | undefined;
  /** The number of chosen changes that need no write. */
  #unchangedCount = 0;
  #leavesOutKey = false;
  #isPartial = false;

  constructor(evidence: Evidence, lists: Lists, overwrites: boolean) {
    this.#evidence = evidence;
    this.#overwrites = overwrites;
    this.#steps = new PlanBuilder(lists, evidence.selected.point);
    this.#objectSteps = new ObjectSteps(evidence.objects);
  }

  add(past: KeyPast, verdict: Verdict): void {
    const { key } = past;
    switch (verdict.kind) {
      case "object":
        this.#objectSteps.add(verdict.object);
        break;
      case "ignored":
        break;
      case "leftToOwner": {
        const { current } = verdict;
        if (current !== undefined) this.#ownersKeys.push(key);
        this.#addStep(past, { key, action: "unchanged", wanted: current, current, authors: [] });
        break;
      }
      case "merged":
        this.#addStep(past, verdict.step);
        break;
      case "thinned":
        if (verdict.isMergeable) this.#mergeableKeys.push(key);
        this.#thinned = withThinnedKey(this.#thinned, past.startOf(this.#overwrites));
        this.#count(past, verdict.step);
        break;
      case "plain":
        if (verdict.isMergeable) this.#mergeableKeys.push(key);
        this.#addStep(past, verdict.step);
        break;
      default:
        verdict satisfies never;
    }
  }

  /** Notes the first earlier undo of a key that this one can reverse. A user who gives an ID has seen what it names. */
  noteEarlierUndo(past: KeyPast): void {
    const [part] = this.#evidence.selected.parts;
    if (part.idText === undefined) this.#redone ??= past.redoneFrom(part.query.from);
  }

  finish(): Draft {
    const parts = [...this.#evidence.spans].map(([originTag, span]) => ({ ...span, originTag }));
    // A list credits the count to each chosen set, where it could make up for a key that was left out.
    const unchangedCount = this.#leavesOutKey ? 0 : this.#unchangedCount;
    return {
      point: this.#evidence.selected.point,
      span: parts.length > 0 ? hullOf(parts) : undefined,
      steps: this.#steps,
      objectSteps: this.#objectSteps,
      undone: { parts, unchangedCount, isPartial: this.#isPartial },
      caveats: this.#caveats(),
      mergeableKeys: this.#mergeableKeys,
    };
  }

  #addStep(past: KeyPast, step: KeyStep): void {
    this.#steps.add(step);
    this.#count(past, step);
  }

  /** Updates what the writes will record. */
  #count(past: KeyPast, step: KeyStep): void {
    if (step.action === "unchanged") this.#unchangedCount += past.chosenCount;
    if (step.action === "conflict" || step.wanted?.isThinned) this.#leavesOutKey = true;
    if (step.keptAuthors !== undefined) this.#isPartial = true;
  }

  #caveats(): Caveat[] {
    const caveats: Caveat[] = [];
    if (this.#redone) caveats.push({ kind: "redone", effect: "note", span: this.#redone });
    caveats.push(...this.#evidence.caveats);
    if (this.#ownersKeys.length > 0)
      caveats.push({ kind: "rewritten", effect: "note", keys: this.#ownersKeys });
    if (this.#thinned) caveats.push({ kind: "gap", effect: "needsConsent", gap: this.#thinned });
    return caveats;
  }
}

/** Extends the gap of the keys that the plan leaves out, because their wanted values have been thinned. */
function withThinnedKey(gap: Gap | undefined, { key, revision }: KeyEvent): Gap {
  const from = Math.min(gap?.from ?? revision, revision);
  const to = Math.max(gap?.to ?? revision, revision);
  const keys = [...(gap?.thinned?.keys ?? []), key].slice(0, SAMPLE_KEYS_MAX);
  const keyCount = (gap?.thinned?.keyCount ?? 0) + 1;
  return { from, to, fromTimeMs: 0, toTimeMs: 0, isStart: false, thinned: { keys, keyCount } };
}
