/** Divides the writes of objects into the groups that belong in one transaction, because a controller must not see only a part. */

import { containerKeysOf, releaseRecordOf } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { BATCH_BYTES, type NumberedStep, sizeBytesOf } from "../../plan/index.ts";
import { ownersOf, uidOf } from "../change-sets/cascades/object-state.ts";
import { accountLinkOf, boundKeyOf, replicaClaimsOf, scaledSetOf, type Versions } from "./links.ts";

export interface ObjectWrite extends Versions {
  readonly step: NumberedStep;
}

/** Returns keys and UIDs. Two objects are linked if they have one in common. */
type Links = (write: ObjectWrite) => (string | undefined)[];

/** The kinds of link, those that protect data first. */
const linkKinds: readonly Links[] = [
  (write) => [
    boundKeyOf(write),
    scaledSetOf(write.location, write.current)?.key,
    ...replicaClaimsOf(write).map(({ key }) => key),
    releaseRecordOf(write.step.key)?.release,
    accountLinkOf(write)?.key,
  ],
  ({ wanted }) => [uidOf(wanted), ...ownersOf(wanted).map(({ uid }) => uid)],
  ({ location }): ByteString[] => containerKeysOf(location),
];

/**
 * Returns the largest groups of linked writes that fit in a transaction. A group that is too large is divided without its last kind of
 * link. The writes of each group keep their order.
 */
export function groupsOf(
  writes: readonly ObjectWrite[],
  countMax: number,
  kinds: readonly Links[] = linkKinds,
): NumberedStep[][] {
  if (kinds.length === 0) return [];
  return componentsOf(writes, (write) => [
    write.step.key,
    ...kinds.flatMap((linksOf) => linksOf(write)),
  ]).flatMap((component) => {
    const steps = component.map(({ step }) => step);
    const sizeBytes = steps.reduce((sum, step) => sum + sizeBytesOf(step), 0);
    const fits = steps.length <= countMax && sizeBytes <= BATCH_BYTES;
    return fits ? [steps] : groupsOf(component, countMax, kinds.slice(0, -1));
  });
}

/** Returns the connected components, by union-find with path halving. */
function componentsOf(writes: readonly ObjectWrite[], linksOf: Links): ObjectWrite[][] {
  const parents = new Map<string, string>();
  const rootOf = (start: string): string => {
    let name = start;
    for (let parent = parents.get(name); parent !== undefined; parent = parents.get(name)) {
      const next = parents.get(parent) ?? parent;
      parents.set(name, next);
      name = next;
    }
    return name;
  };
  for (const write of writes)
    for (const link of linksOf(write)) {
      const [own, other] = [rootOf(write.step.key), rootOf(link ?? write.step.key)];
      if (own !== other) parents.set(own, other);
    }
  return [...Map.groupBy(writes, ({ step }) => rootOf(step.key)).values()];
}
