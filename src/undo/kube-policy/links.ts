/** Finds the objects that an object is linked to without an owner reference: volumes, claims, StatefulSets and accounts. */

import { keyOf, type Location, locate } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import {
  accountOf,
  isDerived,
  isLive,
  isOwnedByPod,
  ownersOf,
  type State,
  textAt,
  valuesAt,
} from "../change-sets/cascades/object-state.ts";
import type { Candidate } from "./object-rules.ts";

/** Number of a StatefulSet's claims that are checked. */
const CHECKED_CLAIMS_MAX = 1_000;

export type Versions = Pick<Candidate, "location" | "wanted" | "current">;

/** Returns the key of a claim's volume, or of a volume's claim. */
export function boundKeyOf({ location: { prefix, resource }, wanted }: Versions): ByteString | undefined {
  const [volume, namespace, name] = ["volumeName", "claimRef.namespace", "claimRef.name"].map((path) =>
    textAt(wanted, `spec.${path}`),
  );
  if (resource === "persistentvolumeclaims" && volume)
    return keyOf({ prefix, resource: "persistentvolumes", name: volume });
  if (resource !== "persistentvolumes" || !name) return undefined;
  return keyOf({ prefix, resource: "persistentvolumeclaims", namespace, name });
}

export function volumeKeyOf(claimKey: ByteString, claim: State | undefined): ByteString | undefined {
  const location = locate(claimKey);
  return location && boundKeyOf({ location, wanted: claim, current: claim });
}

/** Returns the key and the UID of the ServiceAccount of a token. */
export function accountLinkOf({ location, wanted }: Versions) {
  const account = accountOf(location, wanted);
  return (
    account && { ...account, key: keyOf({ ...location, resource: "serviceaccounts", name: account.name }) }
  );
}

/** Returns the StatefulSet whose scale-down has given a claim to a pod, and the ordinal of that pod. */
export function scaledSetOf(location: Location, claim: State | undefined) {
  if (location.resource !== "persistentvolumeclaims" || !isOwnedByPod(claim) || isDerived(location, claim))
    return undefined;
  const pod = ownersOf(claim).find(({ kind }) => kind === "Pod");
  const [, name, ordinal] = /^(.+)-(\d+)$/.exec(pod?.name ?? "") ?? [];
  if (name === undefined) return undefined;
  return { key: keyOf({ ...location, resource: "statefulsets", name }), name, ordinal: Number(ordinal) };
}

/**
 * Returns the claims of the replicas that a write of a StatefulSet would start. `isCertain` is true if that replica once ran. The status
 * does not count the replicas whose pods were deleted first, so the others may have had claims too.
 */
export function replicaClaimsOf({ location, wanted, current }: Versions) {
  if (location.resource !== "statefulsets") return [];
  const numberAt = (path: string) => Number(textAt(wanted, path));
  const runningCount = isLive(current) ? Number(textAt(current, "spec.replicas")) : 0;
  const templates = valuesAt(wanted, "spec.volumeClaimTemplates.metadata.name");
  const length = Math.min(
    numberAt("spec.replicas") - runningCount,
    Math.floor(CHECKED_CLAIMS_MAX / templates.length),
  );
  const firstOrdinal = numberAt("spec.ordinals.start") + runningCount;
  return templates.flatMap((template) =>
    Array.from({ length }, (_, index) => ({
      key: keyOf({
        ...location,
        resource: "persistentvolumeclaims",
        name: `${template}-${location.name}-${firstOrdinal + index}`,
      }),
      isCertain: runningCount + index < (numberAt("status.replicas") || 1),
    })),
  );
}
