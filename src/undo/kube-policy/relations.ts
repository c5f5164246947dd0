/** The rules of the policy that relate an object to others: its namespace, its definition, its owners, its volume and its addresses. */

import {
  containerKeysOf,
  isCustomResource,
  keyOfNamespace,
  locate,
  releaseRecordOf,
} from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { isWrite } from "../../plan/index.ts";
import {
  isDerived,
  isLive,
  isOwnedByPod,
  ownersOf,
  type State,
  textAt,
  uidOf,
  valuesAt,
} from "../change-sets/cascades/object-state.ts";
import { recordsByRelease, releaseVerdictFor } from "./helm-releases.ts";
import { verdictWithout } from "./hidden-owners.ts";
import { accountLinkOf, boundKeyOf, replicaClaimsOf, scaledSetOf } from "./links.ts";
import { type Decision, erasesOnRelease, joinRemarks, kept, type Verdict } from "./object-rules.ts";
import { allocationsOf, type Surroundings } from "./surroundings.ts";
import { type Outlook, volumeRemarkFor } from "./volume-remarks.ts";

const NAMED_CLAIMS_MAX = 10;
const CHOICE_REMARK = "was deleted several times, so you have to choose which deletion to undo";

export interface RelationOptions {
  readonly overwrites?: boolean | undefined;
  /** True if the user has chosen the objects themselves, instead of a period. */
  readonly isExplicit?: boolean | undefined;
  /** The keys of the objects that are kept because later writes have used another encryption key. */
  readonly staleObjects?: ReadonlySet<ByteString> | undefined;
}

export class Relations {
  readonly #byKey: ReadonlyMap<ByteString, Decision>;
  readonly #byUid: ReadonlyMap<string | undefined, Decision>;
  readonly #releases: ReadonlyMap<ByteString, readonly Decision[]>;
  readonly #surroundings: Surroundings;
  readonly #options: RelationOptions;

  constructor(decisions: readonly Decision[], surroundings: Surroundings, options: RelationOptions) {
    this.#byKey = new Map(decisions.map((decision) => [decision.step.key, decision]));
    this.#byUid = new Map(decisions.map((decision) => [uidOf(decision.wanted), decision]));
    this.#releases = recordsByRelease(decisions);
    this.#surroundings = surroundings;
    this.#options = options;
  }

  /** Revises the verdicts of the writes, and ranks each after those that it depends on. */
  apply(): void {
    const decisions = [...this.#byKey.values()];
    let writes = decisions.filter(({ verdict }) => isWrite(verdict.action));
    // Within a cycle, a write is approved before those that it depends on. Each write that is kept therefore causes another round.
    for (let count = -1; count !== writes.length;) {
      count = writes.length;
      for (const decision of writes) decision.rank = undefined;
      for (const decision of writes) this.#examine(decision);
      writes = writes.filter(({ verdict }) => isWrite(verdict.action));
    }
    // Until a namespace exists, kube-apiserver rejects writes to it. No controller can then replace an object that is yet to come.
    for (const decision of writes)
      if (decision.location.resource === "namespaces" && decision.current === undefined)
        decision.rank = Number.MAX_SAFE_INTEGER;
    const outlook: Outlook = {
      stateOf: (key) => this.#stateAfter(key),
      isSkipped: (key) => ["kept", "conflict"].includes(this.#byKey.get(key)?.verdict.action ?? ""),
      lostVolumes: this.#surroundings.lostVolumes,
    };
    for (const decision of decisions) {
      const { verdict } = decision;
      const remark = volumeRemarkFor(decision, outlook);
      if (remark !== undefined)
        decision.verdict = { ...verdict, remark: joinRemarks(verdict.remark, remark), isLoss: true };
    }
  }

  /** Returns whether the deletion of one of an object's owners is chosen too. */
  hasDeletedOwner({ wanted }: Decision): boolean {
    return ownersOf(wanted).some(({ uid }) => this.#byUid.get(uid)?.isDeletion);
  }

  #examine(decision: Decision): void {
    if (decision.rank !== undefined || !isWrite(decision.verdict.action)) return;
    // This also ends a cycle of owners.
    decision.rank = decision.wanted?.createRevision ?? 0;
    const obstacle =
      this.#missingContainer(decision) ??
      this.#missingVersion(decision) ??
      this.#missingOwner(decision) ??
      this.#missingAccount(decision) ??
      this.#missingClaim(decision) ??
      this.#missingReplicaClaim(decision) ??
      this.#missingReplica(decision) ??
      this.#oldEncryptionKey(decision) ??
      this.#takenAllocation(decision);
    decision.verdict =
      obstacle === undefined
        ? (this.#checkRelease(decision) ?? this.#checkHiddenOwners(decision))
        : kept(decision, obstacle);
  }

  #checkRelease(decision: Decision): Verdict | undefined {
    const { release } = releaseRecordOf(decision.step.key) ?? {};
    return (
      release &&
      releaseVerdictFor(this.#releases.get(release) ?? [], this.#surroundings.newRecords.get(release))
    );
  }

  #checkHiddenOwners(decision: Decision): Verdict {
    const missing = (this.#surroundings.hiddenOwners.get(decision.step.key) ?? []).filter(
      ({ key, before }) => !this.#willExist(key, uidOf(before) ?? "", decision),
    );
    return verdictWithout(missing, decision, decision.verdict, this.#options.overwrites === true);
  }

  /** Returns the state that a key has once the plan is written, and ranks `dependent` after that write. */
  #stateAfter(key: ByteString, dependent?: Decision): State | undefined {
    const decision = this.#byKey.get(key);
    if (decision === undefined) return this.#surroundings.states.get(key);
    this.#examine(decision);
    if (!isWrite(decision.verdict.action)) return decision.current;
    if (dependent !== undefined) dependent.rank = Math.max(dependent.rank ?? 0, (decision.rank ?? 0) + 1);
    return decision.wanted;
  }

  /** An encrypted object is assumed to have the UID. */
  #willExist(key: ByteString, uid: string, dependent: Decision): boolean {
    const state = this.#stateAfter(key, dependent);
    return isLive(state) && (uidOf(state) ?? uid) === uid;
  }

  #missingContainer(decision: Decision): string | undefined {
    const { location, current } = decision;
    // With --etcd-servers-overrides, the namespaces of a resource are in another store. A container in the plan is in this one.
    const hasNamespaces =
      this.#surroundings.states.get(keyOfNamespace(location.prefix, "default")) !== undefined;
    const missing = containerKeysOf(location).find(
      (key) => !isLive(this.#stateAfter(key, decision)) && (hasNamespaces || this.#byKey.has(key)),
    );
    if (missing === undefined || isLive(current)) return undefined;
    const { resource, name } = locate(missing) ?? {};
    const problem = this.#awaitsChoice(missing) ? CHOICE_REMARK : "is deleted; undo that deletion first";
    return `its ${resource === "namespaces" ? "namespace" : "definition"} ${name} ${problem}`;
  }

  /** Returns whether an object stays out until the user has chosen among its rivals. */
  #awaitsChoice(key: ByteString): boolean {
    return this.#byKey.get(key)?.doubt?.kind === "rivals";
  }

  /** kube-apiserver fails every list that has a resource in a version that it does not know. */
  #missingVersion(decision: Decision): string | undefined {
    const { location, wanted } = decision;
    const key = isCustomResource(location.resource) ? containerKeysOf(location).at(-1) : undefined;
    if (key === undefined) return undefined;
    const defined = valuesAt(this.#stateAfter(key, decision), "spec.versions.name");
    // An unreadable resource can have any version that its earlier definition has stored.
    const stored = wanted?.object
      ? wanted.object.apiVersion.split("/").slice(-1)
      : valuesAt(this.#byKey.get(key)?.wanted, "status.storedVersions");
    const lost = stored.find((version) => !defined.includes(version));
    return lost === undefined || defined.length === 0
      ? undefined
      : `its definition no longer has the version ${lost}, and one such resource breaks every list of ${location.resource}; apply its manifest with a current version`;
  }

  #missingOwner(decision: Decision): string | undefined {
    const { location, wanted, current } = decision;
    const owners = ownersOf(wanted);
    if (owners.length === 0) return undefined;
    const keysOf = (owner: (typeof owners)[number]): readonly ByteString[] => {
      const chosen = this.#byUid.get(owner.uid);
      return chosen ? [chosen.step.key] : this.#surroundings.ownerKeysOf(location, owner);
    };
    const living = owners.filter((owner) => {
      const isStillOwned = isLive(current) && ownersOf(current).some(({ uid }) => uid === owner.uid);
      return isStillOwned || keysOf(owner).some((key) => this.#willExist(key, owner.uid, decision));
    });
    const isScaledClaim =
      location.resource === "persistentvolumeclaims" &&
      owners[0]?.kind === "Pod" &&
      !isDerived(location, wanted);
    if (living.length === 0 && isScaledClaim)
      return `its StatefulSet was scaled down; ${periodAdvice(decision)}`;
    if (living.length === 0)
      return owners.flatMap(keysOf).some((key) => this.#awaitsChoice(key))
        ? `its owner ${CHOICE_REMARK}`
        : "its owner is deleted or has another UID, so the garbage collector would delete it";
    const isCleanup =
      isDerived(location, wanted) && !this.hasDeletedOwner(decision) && !this.#options.isExplicit;
    return isCleanup ? "its owner was not deleted, so this counts as routine cleanup" : undefined;
  }

  #missingAccount(decision: Decision): string | undefined {
    const account = accountLinkOf(decision);
    return account === undefined || this.#willExist(account.key, account.uid, decision)
      ? undefined
      : `its ServiceAccount ${account.name} is deleted or has another UID, so Kubernetes would delete this token`;
  }

  #missingClaim(decision: Decision): string | undefined {
    const key = boundKeyOf(decision);
    if (key === undefined || !erasesOnRelease(decision.wanted)) return undefined;
    const isBound = textAt(decision.wanted, "status.phase") !== "Released";
    return isBound && this.#willExist(key, textAt(decision.wanted, "spec.claimRef.uid"), decision)
      ? undefined
      : "its earlier version has the reclaim policy Delete and no claim, so Kubernetes would erase its data";
  }

  #missingReplicaClaim(decision: Decision): string | undefined {
    const deleted: string[] = [];
    for (const { key } of replicaClaimsOf(decision)) {
      if (this.#surroundings.unusedClaims.has(key)) continue;
      const planned = this.#byKey.get(key);
      // A claim that the set owns depends on this verdict, so it cannot be examined first.
      const isOwned =
        planned &&
        isWrite(planned.verdict.action) &&
        ownersOf(planned.wanted).some(({ uid }) => uid === uidOf(decision.wanted));
      const claim = isOwned ? planned.wanted : this.#stateAfter(key, decision);
      const name = locate(key)?.name ?? key;
      if (!isLive(claim)) deleted.push(name);
      else if (isOwnedByPod(claim))
        return `its claim ${name} will be deleted when its pod ends; before that, ${periodAdvice(decision)}`;
    }
    if (deleted.length === 0) return undefined;
    const more = deleted.length > NAMED_CLAIMS_MAX ? ` and ${deleted.length - NAMED_CLAIMS_MAX} more` : "";
    const names = deleted.slice(0, NAMED_CLAIMS_MAX).join(", ") + more;
    const [problem, deletions] =
      deleted.length === 1
        ? [`its claim ${names} is deleted, so that replica would get an empty volume`, "that deletion"]
        : [`its claims ${names} are deleted, so its replicas would get empty volumes`, "those deletions"];
    const advice = isLive(decision.current)
      ? periodAdvice(decision)
      : `undo ${deletions} together with this one`;
    return `${problem}; ${advice}, or apply its manifest if you do not need the data`;
  }

  /** A StatefulSet that stays scaled down would give the claim to its pod again. */
  #missingReplica({ location, wanted, current }: Decision): string | undefined {
    const link = isOwnedByPod(wanted) ? undefined : scaledSetOf(location, current);
    if (link === undefined) return undefined;
    const set = this.#stateAfter(link.key);
    const end = Number(textAt(set, "spec.ordinals.start")) + Number(textAt(set, "spec.replicas"));
    const deletesClaims = textAt(set, "spec.persistentVolumeClaimRetentionPolicy.whenScaled") === "Delete";
    return isLive(set) && deletesClaims && link.ordinal >= end
      ? `its StatefulSet ${link.name} stays scaled down, so Kubernetes deletes this claim when its pod ends`
      : undefined;
  }

  #oldEncryptionKey({ step, location, wanted }: Decision): string | undefined {
    if (!this.#options.staleObjects?.has(step.key)) return undefined;
    const used = wanted?.encryptionKey;
    if (used === undefined)
      return `it is not encrypted, but later writes are, and one unreadable value breaks every list of ${location.resource}; if kube-apiserver still has the provider identity, run the command with --old-encryption-key`;
    return `it is encrypted with the key ${used}, which later writes do not use, and one unreadable value breaks every list of ${location.resource}; if kube-apiserver still has that key, run the command with --old-encryption-key`;
  }

  /** Reserves the allocations if all are free. */
  #takenAllocation({ step: { key }, location, wanted }: Decision): string | undefined {
    const { holders } = this.#surroundings;
    const allocations = allocationsOf(location, wanted);
    for (const allocation of allocations) {
      const holder = holders.get(location.prefix + allocation) ?? key;
      if (holder === key) continue;
      const { namespace, name } = locate(holder) ?? {};
      return `its ${allocation} now belongs to ${namespace ? `${namespace}/` : ""}${name}; apply its manifest to get another one`;
    }
    for (const allocation of allocations) holders.set(location.prefix + allocation, key);
    return undefined;
  }
}

/** The name comes from a key, so it is checked before it becomes a part of a command. */
function periodAdvice({ location: { namespace = "" } }: Decision): string {
  const name = /^[\w-]+$/.test(namespace) ? namespace : "NAMESPACE";
  return `undo the whole mistake with --all --since TIME --match '*/${name}/*', and without --deleted; that undo also takes back the other changes in the namespace since TIME`;
}
