/** The rules of the policy that need only the versions of one object. docs/operations/undo-kubernetes.md gives their reasons. */

import type { Change } from "../../history/index.ts";
import {
  DEFINITIONS,
  holdsObject,
  isTransient,
  type Location,
  releaseRecordOf,
} from "../../kubernetes/index.ts";
import type { KeyAction, StepRemarks } from "../../plan/index.ts";
import { isJobExpiry } from "../change-sets/cascades/expired-job.ts";
import {
  isDerived,
  isLive,
  isMarked,
  isOwnedByPod,
  isReplaceable,
  isSameContent,
  isSameObject,
  type ObjectChange,
  ownersOf,
  type State,
  textAt,
  uidOf,
  valuesAt,
} from "../change-sets/cascades/object-state.ts";
import type { KeyStep } from "../key-rules/planner.ts";
import type { Doubt } from "./readings.ts";

const doubtRemarks: Record<Doubt["kind"], string> = {
  rivals: "several objects of its name were deleted, and only one can come back",
  versions:
    "it is unreadable and was updated just before its removal, so its last versions may be marked for deletion",
};

/** What the chosen changes ask for. */
export interface Intent extends Pick<StepRemarks, "remark" | "isLoss" | "keptAuthors"> {
  readonly wanted: State | undefined;
  /** The last version that the chosen changes have seen. */
  readonly last: State | undefined;
  /** True if a deletion is undone. An absent or terminating object is then no conflict. */
  readonly isDeletion: boolean;
  /** True if nothing but a deletion is undone, so that a live object with the same UID needs no write. */
  readonly isOnlyDeletion?: boolean;
  /** The live version that the last chosen deletion ended. */
  readonly deleted?: State | undefined;
  removal?: Pick<Change, "revision" | "stamp"> | undefined;
  /** True if more than the status has changed since the chosen changes. */
  readonly hasLaterChange?: boolean;
  /** Set if the user has to choose what to restore. */
  readonly doubt?: Doubt | undefined;
  /** The other deleted objects of the same name. */
  readonly rivals?: readonly State[] | undefined;
}

export interface Candidate extends Intent {
  /** The step that another program's key would get. */
  readonly step: KeyStep;
  readonly location: Location;
  readonly current: State | undefined;
  /** The last version of a deleted object, whether or not its change is chosen. */
  lastStored?: State | undefined;
  /** The change with which the object's latest deletion began. */
  lastDeletion?: ObjectChange;
}

/** An `ignored` object is maintained by Kubernetes, and is named only if the plan has nothing else. */
export interface Verdict extends Pick<StepRemarks, "remark" | "isLoss"> {
  readonly action: Exclude<KeyAction, "delete" | "leased"> | "ignored";
}

export interface Decision extends Candidate {
  verdict: Verdict;
  /** The position in the order of the writes, lowest first. It is set once the relations have been examined. */
  rank?: number | undefined;
}

export function kept({ location, wanted, current }: Candidate, remark: string): Verdict {
  return { action: "kept", remark, isLoss: !isReplaceable(location, wanted ?? current) };
}

/** @param isExplicit - Whether the user has chosen the object itself, instead of a period. */
export function verdictFor(candidate: Candidate, overwrites: boolean, isExplicit: boolean): Verdict {
  const { location, wanted, current, isDeletion } = candidate;
  if (isTransient(location.resource)) return transientVerdictFor(candidate);
  if (wanted?.value === current?.value) return { action: "unchanged" };
  if (candidate.doubt?.kind === "rivals" && releaseRecordOf(candidate.step.key))
    return kept(
      candidate,
      "several installations of its Helm release were deleted, and only one can come back",
    );
  if (candidate.doubt !== undefined) return kept(candidate, doubtRemarks[candidate.doubt.kind]);
  if (isDerived(location, wanted ?? current) && !(isDeletion && isLive(wanted)) && !isExplicit)
    return { action: "ignored" };
  if (wanted === undefined)
    return kept(candidate, "undo never deletes an object, because that would bypass its finalizers");
  if (isMarked(wanted)) return kept(candidate, "its earlier version is marked for deletion");
  if (wanted.isErased) return kept(candidate, "its earlier value has been erased");
  if (!holdsObject(candidate.step.key, wanted.value))
    return kept(candidate, "its earlier value is not an object");
  if (current !== undefined && isReplaced(candidate, wanted, current))
    return kept(
      candidate,
      uidOf(wanted) && uidOf(current)
        ? "a new object has its name, and undo never replaces an object that has another UID"
        : "it exists again with an unreadable UID, so it may have been restored and edited, or be a new object",
    );
  if (isLive(current)) return editVerdictFor(candidate, overwrites);
  if (!isDeletion) return kept(candidate, "it was deleted later; undo that deletion first");
  if (hasLostData(candidate)) return kept(candidate, "its reclaim policy was Delete, so its data is gone");
  if (losesRetain(wanted, current ?? candidate.lastStored))
    return kept(candidate, "it has got the reclaim policy Retain since the plan was made; repeat the undo");
  if (candidate.lastDeletion && isJobExpiry(candidate.lastDeletion))
    return {
      action: "kept",
      remark: "its time to live has ended, so Kubernetes would delete it again",
      isLoss: isExplicit,
    };
  if (candidate.hasLaterChange && !overwrites) return { action: "conflict" };
  const remark = remarkFor(candidate);
  return { action: current === undefined ? "create" : "overwrite", remark, isLoss: candidate.isLoss };
}

function transientVerdictFor(candidate: Candidate): Verdict {
  const { location, wanted, current, isDeletion } = candidate;
  const isBarePod =
    location.resource === "pods" && wanted?.object !== undefined && ownersOf(wanted).length === 0;
  const isFinished = ["Succeeded", "Failed"].includes(textAt(wanted, "status.phase")) && !isMarked(wanted);
  return isBarePod && isDeletion && !isFinished && !isLive(current)
    ? kept(
        candidate,
        "a pod cannot be restored, and no controller owns this one; create it again from its manifest",
      )
    : { action: "ignored" };
}

/** An earlier undo may have restored the last version of an encrypted object, which gave its key another creation revision. */
function isReplaced({ last }: Candidate, wanted: State, current: State): boolean {
  return !isSameObject(wanted, current.value === last?.value ? last : current);
}

function editVerdictFor(candidate: Candidate, overwrites: boolean): Verdict {
  const { wanted, current, last, isOnlyDeletion, hasLaterChange } = candidate;
  if (isSameContent(wanted, current) || (isOnlyDeletion && current?.value !== last?.value))
    return { action: "unchanged" };
  const hazard = hazardOf(candidate, current);
  if (hazard !== undefined) return kept(candidate, hazard);
  return hasLaterChange && !overwrites
    ? { action: "conflict" }
    : { action: "overwrite", remark: remarkFor(candidate) };
}

/** Returns the harm of going back from the latest live version to the wanted one, if there is any. */
function hazardOf(
  { location: { resource }, wanted }: Candidate,
  latest: State | undefined,
): string | undefined {
  const hasChanged = (...paths: string[]) =>
    paths.some((path) => !["", textAt(wanted, path)].includes(textAt(latest, path)));
  const isStorage = resource.startsWith("persistentvolume");
  if (isStorage && hasChanged("spec.volumeName", "spec.claimRef.uid"))
    return "its earlier version would separate a claim from its volume";
  if (isStorage && hasChanged("spec.resources.requests.storage", "spec.capacity.storage"))
    return "its earlier version has another size, and undo cannot resize a volume";
  if (isStorage && latest !== undefined && isOwnedByPod(wanted) && !isOwnedByPod(latest))
    return "its earlier version belongs to a pod, so Kubernetes would delete it with that pod";
  if (losesRetain(wanted, latest))
    return "its earlier version has the reclaim policy Delete, so Kubernetes would erase its data with its claim";
  if (resource === "jobs" && progressOf(latest) > progressOf(wanted))
    return "its earlier version has an older status, so finished work would run again";
  const isScaledDown = Number(textAt(wanted, "spec.replicas")) < Number(textAt(latest, "spec.replicas"));
  if (isScaledDown && textAt(wanted, "spec.persistentVolumeClaimRetentionPolicy.whenScaled") === "Delete")
    return "its earlier version has fewer replicas, and Kubernetes would delete the claims of the others";
  const versions = valuesAt(wanted, "spec.versions.name");
  const lost = valuesAt(latest, "status.storedVersions").find((name) => !versions.includes(name));
  if (resource === DEFINITIONS && lost !== undefined)
    return `its earlier definition lacks the stored version ${lost}, which would break every list of its resources`;
  return undefined;
}

/** Returns a number that grows whenever a Job or one of its pods finishes. */
function progressOf(job: State | undefined): number {
  return podCountOf(job, "succeeded") + podCountOf(job, "failed") + Number(hasEnded(job));
}

function hasEnded(job: State | undefined): boolean {
  return /Complete|Failed/.test(textAt(job, "status.conditions.type"));
}

function podCountOf(job: State | undefined, result: "succeeded" | "failed"): number {
  return (
    Number(textAt(job, `status.${result}`)) + valuesAt(job, `status.uncountedTerminatedPods.${result}`).length
  );
}

/** Returns what to check after a write. */
function remarkFor({
  location: { resource },
  wanted,
  current,
  lastStored,
  remark,
}: Candidate): string | undefined {
  const latest = current ?? lastStored ?? wanted;
  const losesRun = textAt(latest, "status.lastScheduleTime") > textAt(wanted, "status.lastScheduleTime");
  const isUnfinishedJob =
    resource === "jobs" && !textAt(wanted, "status.conditions.type").includes("Complete");
  return joinRemarks(
    remark,
    isUnfinishedJob &&
      "it had not completed, and keeps its old start time and failures; if it does not run, create a new Job",
    losesRun && "it has an older lastScheduleTime, so it may repeat its latest run if that Job is gone",
  );
}

/** Notes the later change of an object that was restored, edited and deleted again. */
export function withLaterEdit(candidate: Candidate): Candidate {
  const { location, wanted, deleted, lastDeletion } = candidate;
  if (!deleted || !lastDeletion || isReplaceable(location, wanted)) return candidate;
  const hasLaterChange = ![wanted, deleted].some((known) => isSameContent(known, lastDeletion.before));
  return { ...candidate, hasLaterChange };
}

/** Gives a deleted object its last live version, if the wanted one would do harm. */
export function withSafeVersion(candidate: Candidate): Candidate {
  const latest = candidate.lastDeletion?.before;
  const hazard = hazardOf(candidate, latest);
  if (hazard === undefined) return candidate;
  const remark = `it gets its last version from before the deletion, because ${hazard}`;
  return { ...candidate, wanted: latest, remark, isLoss: !isSameContent(candidate.wanted, latest) };
}

/** Joins remarks, each of which can be a result of this function, without repetitions. */
export function joinRemarks(...remarks: (string | false | undefined)[]): string | undefined {
  const separator = "; also, ";
  return (
    [...new Set(remarks.flatMap((remark) => (remark ? remark.split(separator) : [])))].join(separator) ||
    undefined
  );
}

export function erasesOnRelease(volume: State | undefined): boolean {
  return textAt(volume, "spec.persistentVolumeReclaimPolicy") === "Delete";
}

export function isRetained(volume: State | undefined): boolean {
  return textAt(volume, "spec.persistentVolumeReclaimPolicy") === "Retain";
}

export function losesRetain(wanted: State | undefined, latest: State | undefined): boolean {
  return erasesOnRelease(wanted) && isRetained(latest);
}

/** Returns whether Kubernetes has erased the data of a volume, or has begun to. */
export function hasLostData({
  current,
  wanted,
  lastStored,
}: Pick<Candidate, "current" | "wanted" | "lastStored">): boolean {
  if (erasesOnRelease(current) && textAt(current, "status.phase") === "Released") return true;
  // Kubernetes marks an object that has finalizers. Without a mark, the key was deleted directly, which leaves the data.
  const isDirect = isLive(lastStored) && valuesAt(lastStored, "metadata.finalizers").length > 0;
  return current === undefined && erasesOnRelease(lastStored ?? wanted) && !isDirect;
}
