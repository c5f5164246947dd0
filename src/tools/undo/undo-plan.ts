/** The rules that the plans of `revert` and `rollback` share: which keys with a lease are written, and in which order. */

import type { MetaStoreClient } from "../../client/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { parseLeaseId } from "../cli/input/lease-id.ts";
import { authorText } from "../cli/output/stamp-text.ts";
import { isWrite, Plan, type PlanBase, SortedList, type SpillFile } from "../plan/index.ts";
import { NO_LEASE, type Version } from "./change.ts";
import { toKeyValue } from "./differences.ts";

/** A key that is to get an earlier state. */
export interface Undo {
  readonly key: ByteString;
  readonly wanted: Version | undefined;
  readonly current: Version | undefined;
  /** True if the key has a later change that must be kept. */
  readonly isConflict: boolean;
  /** The authors of the changes that are undone. */
  readonly authors: readonly string[];
}

export interface UndoPlan {
  readonly plan: Plan;
  /** The number of keys to write for each author. */
  readonly authors: ReadonlyMap<string, number>;
}

/** Returns the author of a stamp as a list, which is empty if the author is unknown. */
export function authorsOf(stamp: JsonStamp | undefined): string[] {
  return stamp?.authorKind === undefined ? [] : [authorText(stamp)];
}

/**
 * Makes a plan that writes the keys in the order in which they were first created. Whatever a key depends on is usually older. For
 * Kubernetes, that puts a definition before its custom resources, and an owner before its dependents.
 *
 * A missing namespace of Kubernetes comes last. Until it exists, kube-apiserver rejects writes to it, so no controller can replace an
 * object that the plan has yet to write.
 */
export async function planUndo(
  client: MetaStoreClient,
  spillFile: SpillFile,
  base: PlanBase,
  undos: AsyncIterable<Undo> | Iterable<Undo>,
): Promise<UndoPlan> {
  const ordered = new SortedList<{ key: ByteString; undo: Undo }>(spillFile);
  for await (const undo of undos) {
    const { wanted, current } = undo;
    const isLast = current === undefined && undo.key.startsWith("/registry/namespaces/");
    const key = String(isLast ? Number.MAX_SAFE_INTEGER : (wanted?.createRevision ?? 0)).padStart(
      16,
      "0",
    ) as ByteString;
    ordered.push({ key, undo }, undo.key.length + (wanted?.value.length ?? 0) + (current?.value.length ?? 0));
  }
  const plan = new Plan(spillFile, base);
  const authors = new Map<string, number>();
  const isAlive = new Map([[NO_LEASE, true]]);
  for (const { undo } of ordered) {
    const { key, wanted, current, isConflict } = undo;
    const lease = leaseToAttach(undo);
    if (lease !== undefined && !isAlive.has(lease))
      isAlive.set(lease, (await client.leases.timeToLive(parseLeaseId(lease))) !== undefined);
    const action = plan.add({
      key,
      wanted: wanted && { value: wanted.value, hasLease: wanted.lease !== NO_LEASE },
      current: toKeyValue(key, current),
      seen: { modRevision: current?.modRevision ?? 0, isSuperseded: isConflict },
      lease: lease !== undefined && isAlive.get(lease) ? lease : undefined,
    });
    if (isWrite(action))
      for (const author of undo.authors) authors.set(author, (authors.get(author) ?? 0) + 1);
  }
  return { plan, authors };
}

/**
 * Returns the lease with which a key is written, which may be {@link NO_LEASE}. Returns undefined if no lease is involved, or if the
 * write could release or take over a lock. The planner then skips a key that has a lease in either state.
 */
function leaseToAttach({ key, wanted, current }: Undo): string | undefined {
  const leases = [wanted?.lease, current?.lease].filter((lease) => lease !== undefined && lease !== NO_LEASE);
  if (wanted === undefined || leases.length === 0) return undefined;
  // The locks and elections of etcd and of our client name their keys after the lease.
  const name = key.slice(key.lastIndexOf("/") + 1).split("-", 1)[0];
  if (leases.includes(name)) return undefined;
  // Other locks are one key, which each holder creates.
  const hasNewOwner =
    leases.length === 2 && leases[0] !== leases[1] && wanted.createRevision !== current!.createRevision;
  return hasNewOwner ? undefined : wanted.lease;
}
