/** Describes what happens to the volume of a claim. It changes no write, and tells the user which data is lost or can still be saved. */

import { locate } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { isWrite } from "../../plan/index.ts";
import {
  isDerived,
  isLive,
  isOwnedByPod,
  type State,
  textAt,
  uidOf,
} from "../change-sets/cascades/object-state.ts";
import { boundKeyOf, replicaClaimsOf, volumeKeyOf } from "./links.ts";
import { type Decision, erasesOnRelease, joinRemarks } from "./object-rules.ts";

/** What is known about the claims whose volumes are gone. */
export interface LostVolumes {
  /** The keys of the volumes that Kubernetes has erased. */
  readonly erased: ReadonlySet<ByteString>;
  /** The names of the retained volumes, by the key of the claim that they refer to. */
  readonly retained: ReadonlyMap<ByteString, readonly string[]>;
}

/** The cluster as it is once the plan is written. */
export interface Outlook {
  stateOf(key: ByteString): State | undefined;
  /** Returns whether the plan leaves an object as it is, and says so. */
  isSkipped(key: ByteString): boolean;
  readonly lostVolumes: LostVolumes;
}

/** Returns what the user has to do about the volumes of a claim or of a StatefulSet, if anything. */
export function volumeRemarkFor(decision: Decision, outlook: Outlook): string | undefined {
  const { location, step, verdict, wanted } = decision;
  const isSkipped = outlook.isSkipped(step.key);
  if (isSkipped && location.resource === "statefulsets") return replicaRemarkFor(decision, outlook);
  if (location.resource !== "persistentvolumeclaims") return undefined;
  if (isWrite(verdict.action)) return writtenRemarkFor(decision, outlook);
  if (!isSkipped || isDerived(location, wanted)) return undefined;
  const remarks = [wanted, ...(decision.rivals ?? [])].map((claim) => {
    const key = volumeKeyOf(step.key, claim);
    return key && skippedRemarkFor({ ...decision, wanted: claim }, outlook.stateOf(key));
  });
  return joinRemarks(...remarks);
}

/** Only data that is known to be gone justifies a backup, which loses whatever was written after it. */
function writtenRemarkFor(decision: Decision, outlook: Outlook): string | undefined {
  const { step, wanted, current } = decision;
  const key = boundKeyOf(decision);
  if (key === undefined || isLive(current)) return undefined;
  const volume = outlook.stateOf(key);
  const name = textAt(wanted, "spec.volumeName");
  if (volume !== undefined && !isBeingErased(volume)) {
    if (!["", uidOf(wanted)].includes(textAt(volume, "spec.claimRef.uid")))
      return `its volume ${name} refers to another claim, ${textAt(volume, "spec.claimRef.name")}; to use its data, bind it to this claim again`;
    return isLive(volume) ? undefined : "its volume is still terminating; undo that deletion too";
  }
  const retained = outlook.lostVolumes.retained.get(step.key) ?? [];
  if (retained.length > 0)
    return `its volume ${name} is gone, but another claim of its name has left the retained volume ${retained.join(" and ")}; to use that data, bind it to a claim again`;
  return volume !== undefined || outlook.lostVolumes.erased.has(key)
    ? `its volume ${name} is gone, so it has no data; restore the data from a backup`
    : `its volume ${name} is deleted, and still has its data unless its reclaim policy was Delete; undo that deletion too`;
}

function skippedRemarkFor(
  { wanted, current, doubt }: Decision,
  volume: State | undefined,
): string | undefined {
  const name = textAt(wanted, "spec.volumeName");
  // Each rival has its own volume, and none of them is the old one.
  const subject = `${doubt === undefined ? "its old" : "the"} volume ${name}`;
  const holder = textAt(volume, "spec.claimRef.uid");
  const isHeld = isLive(current) && !isOwnedByPod(current) && holder === uidOf(current);
  if (isHeld || (volume === undefined && uidOf(current) === uidOf(wanted))) return undefined;
  if (volume === undefined) return `${subject} is gone`;
  if (holder !== uidOf(wanted) && holder !== "" && holder !== uidOf(current))
    return `${subject} belongs to the claim ${textAt(volume, "spec.claimRef.name")}`;
  if (isBeingErased(volume))
    return `${subject} is Released with the reclaim policy Delete, so its data is being erased`;
  if (erasesOnRelease(volume) && holder !== "") return dangerRemark(name);
  // The status of a volume that the plan restores is out of date.
  const phase = holder === "" ? "Available" : holder === uidOf(current) ? "Bound" : "Released";
  const policy = textAt(volume, "spec.persistentVolumeReclaimPolicy");
  const state = `${subject} is ${isLive(volume) ? phase : "Terminating"} with the reclaim policy ${policy}`;
  // The command of a reading restores the claim, which then gets its volume back by itself.
  return doubt === undefined ? `${state}; to use its data, bind it to a claim again` : state;
}

/** A set that stays scaled down gives the claims of its last replicas to their pods, even those that the undo has taken back. */
function replicaRemarkFor(set: Decision, outlook: Outlook): string | undefined {
  if (textAt(set.current, "spec.persistentVolumeClaimRetentionPolicy.whenScaled") !== "Delete")
    return undefined;
  const remarks = replicaClaimsOf(set).map(({ key }) => {
    const volumeKey = outlook.isSkipped(key) ? undefined : volumeKeyOf(key, outlook.stateOf(key));
    return volumeKey && erasesOnRelease(outlook.stateOf(volumeKey)) && dangerRemark(locate(volumeKey)?.name);
  });
  return joinRemarks(...remarks);
}

export function isBeingErased(volume: State): boolean {
  return erasesOnRelease(volume) && textAt(volume, "status.phase") === "Released";
}

function dangerRemark(name: string | undefined): string {
  return `the volume ${name} is in danger, because Kubernetes erases it with its claim; set its reclaim policy to Retain now`;
}
