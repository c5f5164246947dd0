/**
 * Plans the objects of a confirmed plan again while it is written. Controllers keep updating objects, and the policy has approved each
 * write only together with others. The wanted versions are those in the steps, so nothing is written that the user has not confirmed,
 * and a resumed plan needs no history of the mistake.
 */

import { NO_LEASE, UNKNOWN_AUTHOR, type UndoStore, type Version } from "../../history/index.ts";
import {
  type Decoder,
  holdsObject,
  type Location,
  loadDecoder,
  locate,
  releaseRecordOf,
} from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import {
  filter,
  isWrite,
  type Journal,
  type NumberedStep,
  type Outcome,
  readVersions,
  type StepPolicy,
} from "../../plan/index.ts";
import { isLive, isSameContent, type State, stateOf } from "../change-sets/cascades/object-state.ts";
import { readLastVersions } from "./last-versions.ts";
import { scaledSetOf } from "./links.ts";
import { readManifestTest } from "./manifests.ts";
import { groupsOf } from "./object-groups.ts";
import { type Candidate, type Decision, joinRemarks, type Verdict, verdictFor } from "./object-rules.ts";
import { Relations } from "./relations.ts";
import { readSurroundings } from "./surroundings.ts";

/** Number of times that an object is planned again after its condition has failed. */
const REPLANS_MAX = 3;

/** The user has seen the remarks that these options would otherwise turn into obstacles. */
const CONFIRMED = { isExplicit: true, overwrites: true };

interface Replanned extends Candidate {
  readonly planned: NumberedStep;
  readonly outcome: Outcome;
  /** The version that the user has seen. */
  readonly seen: State | undefined;
}

export class Replanner implements StepPolicy {
  readonly #store: UndoStore;
  readonly #journal: Journal;
  /** The number of failed conditions of each step, by its index. */
  readonly #failures = new Map<number, number>();

  constructor(store: UndoStore, journal: Journal) {
    this.#store = store;
    this.#journal = journal;
  }

  async groups(): Promise<ReadonlyMap<number, readonly NumberedStep[]>> {
    const decoder = await loadDecoder();
    const writes = Array.from(filter(this.#journal.openSteps(), isObjectStep), (step) => ({
      step,
      location: locate(step.key) as Location,
      wanted: this.#stateOf(decoder, step.after),
      current: this.#stateOf(decoder, step.before),
    }));
    const groups = groupsOf(writes, this.#journal.plan.batchCountMax);
    return new Map(groups.flatMap((group) => group.map(({ index }) => [index, group] as const)));
  }

  async replan(failed: readonly NumberedStep[]): Promise<readonly NumberedStep[]> {
    // The records of a Helm release that remain beside a kept one have been approved without it.
    const matters = ([step, outcome]: readonly [NumberedStep, Outcome]) =>
      isObjectStep(step) && !(outcome === "kept" && releaseRecordOf(step.key));
    const results = [...filter(this.#journal.results(), matters)];
    const areManifests = await readManifestTest(
      this.#store,
      results.map(([{ key }]) => key),
    );
    const objects = results.filter(([{ key, before, after }]) => !areManifests(key, before, after));
    const covered = new Set(objects.map(([{ index }]) => index));
    const others = failed.filter(({ index }) => !covered.has(index));
    const isNeeded = failed.length === 0 || others.length < failed.length;
    if (!isNeeded || !objects.some(([, outcome]) => outcome === "pending")) return others;
    for (const { index } of failed) this.#failures.set(index, (this.#failures.get(index) ?? 0) + 1);
    this.#record(await this.#decide(objects));
    return others;
  }

  async #decide(objects: readonly (readonly [NumberedStep, Outcome])[]): Promise<(Replanned & Decision)[]> {
    const store = this.#store;
    const decoder = await loadDecoder();
    const steps = objects.map(([step]) => step);
    const versions = await readVersions(store, steps);
    const { revision } = await store.now((steps[0] as NumberedStep).key);
    const since = { from: this.#journal.plan.base.revision + 1, to: revision };
    const candidates = objects.map(([step, outcome], position) =>
      this.#candidateOf(decoder, step, outcome, versions[position]),
    );
    const changed = candidates.filter(
      (candidate) => candidate.outcome === "pending" && hasChanged(candidate),
    );
    await readLastVersions(store, changed, since);
    for (const candidate of changed) candidate.lastStored ??= candidate.seen;
    const decisions = candidates.map((candidate) => ({ ...candidate, verdict: this.#verdictFor(candidate) }));
    // The search for the owners of encrypted objects needs the revisions of their versions, which a step lacks.
    const surroundings = await readSurroundings(store, decoder, decisions, new Map(), since);
    new Relations(decisions, surroundings, CONFIRMED).apply();
    return decisions;
  }

  #candidateOf(
    decoder: Decoder,
    planned: NumberedStep,
    outcome: Outcome,
    version: Version | undefined,
  ): Replanned {
    const { key, action } = planned;
    const location = locate(key) as Location;
    const current = stateOf(decoder, version);
    const seen = this.#stateOf(decoder, planned.before);
    const wanted = this.#stateOf(decoder, planned.after);
    // The garbage collector deletes a claim that a scale-down has given to a pod.
    const isDeletion = !isLive(seen) || scaledSetOf(location, seen) !== undefined;
    return {
      step: { key, action, wanted, current, authors: [] },
      planned,
      outcome,
      location,
      seen,
      current,
      wanted,
      last: seen,
      isDeletion,
      hasLaterChange: isLive(current) && !isSameContent(seen, current),
    };
  }

  #verdictFor(candidate: Replanned): Verdict {
    const { planned, outcome, seen, wanted, current } = candidate;
    // The objects that the undo has written count with their present state.
    if (outcome !== "pending")
      return { action: outcome === "kept" || outcome === "conflict" ? outcome : "unchanged" };
    if ((this.#failures.get(planned.index) ?? 0) > REPLANS_MAX)
      return {
        action: "kept",
        remark: "it changed again before each attempt to write it; repeat the undo",
        isLoss: true,
      };
    if (!hasChanged(candidate)) return { action: planned.action as "create" | "overwrite" };
    // Nothing shows what has changed in an encrypted object.
    const isOpaque = current !== undefined && current.object === undefined && seen !== undefined;
    if (isOpaque && current.value !== wanted?.value && current.value !== seen.value)
      return { action: "conflict" };
    return verdictFor(candidate, false, true);
  }

  #record(decisions: readonly (Replanned & Decision)[]): void {
    const conditions: [number, number][] = [];
    for (const decision of decisions) {
      const { planned, outcome, current, verdict } = decision;
      if (outcome !== "pending" && outcome !== "conflict") continue;
      const { action, remark, isLoss } = verdict;
      if (isWrite(action)) {
        if (hasChanged(decision)) conditions.push([planned.index, current?.modRevision ?? 0]);
        const remarks = { remark: joinRemarks(planned.remark, remark), isLoss: planned.isLoss || isLoss };
        this.#journal.amend(planned.index, remarks);
      } else if (isWrite(planned.action))
        this.#journal.amend(planned.index, {
          action: action === "ignored" ? "unchanged" : action,
          remark,
          isLoss,
          laterAuthors: action === "conflict" ? [UNKNOWN_AUTHOR] : undefined,
        });
    }
    if (conditions.length > 0) this.#journal.record({ conditions });
  }

  /** The rules search the history from the revisions of a version. The plan has already covered everything up to its base. */
  #stateOf(decoder: Decoder, value: ByteString | undefined): State | undefined {
    const { revision } = this.#journal.plan.base;
    const fields = { lease: NO_LEASE, createRevision: revision, modRevision: revision, version: 0 };
    return stateOf(decoder, value === undefined ? undefined : { ...fields, value });
  }
}

function isObjectStep({ key, after }: NumberedStep): boolean {
  return holdsObject(key, after);
}

function hasChanged({ planned, current }: Replanned): boolean {
  return (current?.modRevision ?? 0) !== planned.modRevision;
}
