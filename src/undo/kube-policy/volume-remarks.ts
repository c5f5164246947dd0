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

/** The cluster as it is once the plan is written. */
export interface Outlook {
  stateOf(key: ByteString): State | undefined;
  /** Returns whether the plan leaves an object as it is, and says so. */
  isSkipped(key: ByteString): boolean;
}

/** Returns what the user has to do about the volumes of a claim or of a StatefulSet, if anything. */
export function volumeRemarkFor(decision: Decision, outlook: Outlook): string | undefined {
  const { location, step, verdict, wanted } = decision;
  const isSkipped = outlook.isSkipped(step.key);
  if (isSkipped && location.resource === "statefulsets") return replicaRemarkFor(decision, outlook);
  const key = location.resource === "persistentvolumeclaims" ? boundKeyOf(decision) : undefined;
  if (key === undefined) return undefined;
  if (isWrite(verdict.action)) return writtenRemarkFor(decision, outlook.stateOf(key));
  return isSkipped && !isDerived(location, wanted)
    ? skippedRemarkFor(decision, outlook.stateOf(key))
    : undefined;
}

function writtenRemarkFor({ wanted, current }: Decision, volume: State | undefined): string | undefined {
  if (isLive(current)) return undefined;
  const isTaken = !["", uidOf(wanted)].includes(textAt(volume, "spec.claimRef.uid"));
  if (volume === undefined || isBeingErased(volume) || isTaken)
    return "its volume is gone or belongs to another claim, so it has no data; restore the data from a backup";
  return isLive(volume) ? undefined : "its volume is still terminating; undo that deletion too";
}

function skippedRemarkFor({ wanted, current }: Decision, volume: State | undefined): string | undefined {
  const name = textAt(wanted, "spec.volumeName");
  const holder = textAt(volume, "spec.claimRef.uid");
  const isHeld = isLive(current) && !isOwnedByPod(current) && holder === uidOf(current);
  if (isHeld || (volume === undefined && uidOf(current) === uidOf(wanted))) return undefined;
  if (volume === undefined) return `its old volume ${name} is gone`;
  if (holder !== uidOf(wanted) && holder !== "" && holder !== uidOf(current))
    return `its old volume ${name} belongs to the claim ${textAt(volume, "spec.claimRef.name")}`;
  if (isBeingErased(volume))
    return `its old volume ${name} is Released with the reclaim policy Delete, so its data is being erased`;
  if (erasesOnRelease(volume) && holder !== "") return dangerRemark(name);
  // The status of a volume that the plan restores is out of date.
  const phase = holder === "" ? "Available" : holder === uidOf(current) ? "Bound" : "Released";
  const policy = textAt(volume, "spec.persistentVolumeReclaimPolicy");
  return `its old volume ${name} is ${isLive(volume) ? phase : "Terminating"} with the reclaim policy ${policy}; to use its data, bind it to a claim again`;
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

function isBeingErased(volume: State): boolean {
  return erasesOnRelease(volume) && textAt(volume, "status.phase") === "Released";
}

function dangerRemark(name: string | undefined): string {
  return `the volume ${name} is in danger, because Kubernetes erases it with its claim; set its reclaim policy to Retain now`;
}
