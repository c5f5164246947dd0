/** Applies the policy for Kubernetes' objects to the steps of an undo or a rollback. See ../DESIGN.md. */

import { ignoringGaps, keySetOf, UNKNOWN_AUTHOR, UndoError, type UndoStore } from "../../history/index.ts";
import { DEFINITIONS, type Decoder, type Location, loadDecoder, locate } from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { type ControllerManagerNeed, isWrite } from "../../plan/index.ts";
import {
  beginsDeletion,
  hasFinalizer,
  isLive,
  isMarked,
  isReplaceable,
  isUsualOwner,
  objectChanges,
  ownersOf,
  stateOf,
  uidOf,
} from "../change-sets/cascades/object-state.ts";
import type { KeyStep } from "../key-rules/planner.ts";
import { readStaleObjects } from "./encryption-keys.ts";
import { readHiddenOwners } from "./hidden-owners.ts";
import { readLastVersions } from "./last-versions.ts";
import { readManifestTest } from "./manifests.ts";
import {
  type Candidate,
  type Decision,
  joinRemarks,
  verdictFor,
  withLaterEdit,
  withSafeVersion,
} from "./object-rules.ts";
import type { ObjectSteps } from "./object-steps.ts";
import type { Ambiguity, Doubt } from "./readings.ts";
import { type RelationOptions, Relations } from "./relations.ts";
import { withRetainKept } from "./retained-volumes.ts";
import { folderOf, readSurroundings } from "./surroundings.ts";

/** The resources besides the usual owners whose deletion makes kube-controller-manager delete other objects. */
const cascadingResources = new Set(["namespaces", "services", "nodes", DEFINITIONS]);
const IGNORED_REMARK = "Kubernetes maintains pods, events, leases, allocations and status by itself";
const MERGE_REMARK = "--merge does not apply to Kubernetes objects; correct the field with kubectl";

export interface PolicyOptions extends Pick<RelationOptions, "overwrites"> {
  /** If true, a value is restored although later writes have used another encryption key. */
  readonly acceptsOldEncryptionKey?: boolean | undefined;
  /** If true, each conflict says that objects are not merged. */
  readonly merges?: boolean | undefined;
}

export interface PolicyResult {
  readonly steps: readonly { readonly step: KeyStep; readonly rank?: number | undefined }[];
  readonly controllerManager?: ControllerManagerNeed | undefined;
  readonly ambiguities?: readonly Ambiguity[] | undefined;
}

export class KubernetesPolicy {
  readonly #store: UndoStore;
  readonly #objects: ObjectSteps;
  readonly #options: PolicyOptions & RelationOptions;
  #ignored: KeyStep | undefined;

  constructor(store: UndoStore, objects: ObjectSteps, options: PolicyOptions) {
    this.#store = store;
    this.#objects = objects;
    this.#options = { ...options, isExplicit: objects.intents.isExplicit };
    this.#ignored = objects.ignored;
  }

  /**
   * @param since - The revisions from the first undone change to the present.
   * @param hasOtherKeys - Whether the plan has keys of other programs.
   */
  async decide(since: Span, hasOtherKeys: boolean): Promise<PolicyResult> {
    const result =
      this.#objects.taken.length === 0 ? { steps: [] } : await this.#decideTaken(await loadDecoder(), since);
    const steps = [
      ...result.steps,
      ...(this.#objects.intents.possiblyMarked ?? []).map((step) => ({ step })),
    ];
    if (result.steps.length > 0 || hasOtherKeys || this.#ignored === undefined) return { ...result, steps };
    // An undo that has nothing else to do must not look like a success.
    const { key, wanted, current } = this.#ignored;
    return {
      steps: [
        ...steps,
        { step: { key, wanted, current, authors: [], action: "kept", remark: IGNORED_REMARK, isLoss: true } },
      ],
    };
  }

  async #decideTaken(decoder: Decoder, since: Span): Promise<PolicyResult> {
    const { overwrites = false, isExplicit = false } = this.#options;
    const keys = this.#objects.taken.map(({ step }) => step.key);
    const areManifests = await readManifestTest(this.#store, keys);
    const isManifest = ({ key, wanted, current }: KeyStep) =>
      areManifests(key, wanted?.value, current?.value);
    const manifests = this.#objects.taken.filter(({ step }) => isManifest(step));
    const candidates = this.#objects.taken
      .filter(({ step }) => !isManifest(step))
      .map(({ step, intent }): Candidate => {
        const current = stateOf(decoder, step.current);
        const wanted = intent ? intent.wanted : stateOf(decoder, step.wanted);
        const location = locate(step.key) as Location;
        return {
          step,
          location,
          current,
          wanted,
          last: wanted,
          isDeletion: !isLive(current),
          ...intent,
        };
      });
    await readLastVersions(this.#store, candidates, since);
    const decisions = candidates
      .map(withLaterEdit)
      .map(withSafeVersion)
      .map((candidate) => withRetainKept(decoder, candidate))
      .map(
        (candidate): Decision => ({ ...candidate, verdict: verdictFor(candidate, overwrites, isExplicit) }),
      );
    const writes = decisions.filter(({ verdict }) => isWrite(verdict.action));
    const hiddenOwners = await readHiddenOwners(this.#store, writes, since);
    const surroundings = await readSurroundings(this.#store, decoder, decisions, hiddenOwners, since);
    const staleObjects = this.#options.acceptsOldEncryptionKey
      ? undefined
      : await readStaleObjects(this.#store, decoder, writes, since);
    const relations = new Relations(decisions, surroundings, { overwrites, isExplicit, staleObjects });
    relations.apply();
    await this.#assertDefinitionsAreQuiet(writes, since);
    this.#ignored = decisions.find(({ verdict }) => verdict.action === "ignored")?.step ?? this.#ignored;
    const doubts = new Map<ByteString, Doubt>();
    for (const decision of decisions) {
      const { step, doubt, verdict } = decision;
      if (doubt !== undefined && verdict.action === "kept") doubts.set(step.key, doubt);
      if (verdict.action === "conflict" && this.#options.merges)
        decision.verdict = { ...verdict, remark: joinRemarks(verdict.remark, MERGE_REMARK), isLoss: true };
    }
    return {
      steps: [...manifests, ...decisions.flatMap(stepsOf)],
      ambiguities: this.#objects.intents.ambiguitiesOf?.(doubts),
      controllerManager: managerNeedOf(decisions, relations),
    };
  }

  /** kube-apiserver itself deletes the resources of a definition. Neither a pause nor the definition's return stops that. */
  async #assertDefinitionsAreQuiet(writes: readonly Decision[], since: Span): Promise<void> {
    const prefixes = writes
      .filter(({ location, current }) => location.resource === DEFINITIONS && isMarked(current))
      .map(({ location }) => folderOf({ ...location, resource: location.name }));
    if (prefixes[0] === undefined) return;
    const { revision } = await this.#store.now(prefixes[0]);
    const query = { keys: keySetOf({ prefixes }), from: since.to + 1, to: revision };
    const onMissing = ignoringGaps(
      "these revisions were written during the planning, and are too new to be compacted",
    );
    for await (const change of objectChanges(this.#store, query, onMissing))
      if (beginsDeletion(change))
        throw new UndoError(
          { kind: "stillDeleting" },
          `kube-apiserver is still deleting the resources of ${change.location.resource}, and an undo cannot stop that; nothing was written`,
        );
  }
}

function stepsOf(decision: Decision): PolicyResult["steps"] {
  const { wanted, current, hasLaterChange, keptAuthors, rank } = decision;
  const { action, ...remarks } = decision.verdict;
  if (action === "ignored") return [];
  const { key, authors, laterAuthors = [UNKNOWN_AUTHOR], isWantedSelected } = decision.step;
  const isPartial = isWrite(action) && keptAuthors && !isReplaceable(decision.location, wanted);
  const step = {
    key,
    action,
    wanted,
    current,
    authors,
    ...remarks,
    ...(hasLaterChange && action !== "kept" && { laterAuthors }),
    ...(isPartial && { keptAuthors }),
    ...(isWantedSelected && !decision.isDeletion && { isWantedSelected }),
  };
  return [{ step, rank }];
}

/** The garbage collector remembers deleted owners, and deletes their dependents even if the owners exist again. */
function managerNeedOf(
  decisions: readonly Decision[],
  relations: Relations,
): ControllerManagerNeed | undefined {
  const ownerUids = new Set(decisions.flatMap(({ wanted }) => ownersOf(wanted).map(({ uid }) => uid)));
  const restored = decisions.filter(({ verdict, current }) => isWrite(verdict.action) && !isLive(current));
  const endangered = restored.find((decision) => {
    const {
      location: { resource },
      wanted,
      current,
    } = decision;
    const isCollected = hasFinalizer(current, "foregroundDeletion") || hasFinalizer(current, "orphan");
    const isOwner =
      isUsualOwner(resource) || cascadingResources.has(resource) || ownerUids.has(uidOf(wanted) ?? "");
    return isOwner || isCollected || relations.hasDeletedOwner(decision);
  });
  return endangered && { prefix: endangered.location.prefix };
}
