/**
 * Keeps a confirmed plan valid although the controllers worked until they were stopped. They finish deletions, take further objects
 * along, and update the status of others.
 */

import type { ByteString } from "../../lib/text/byte-string.ts";
import { inBatches } from "../plan/batches.ts";
import type { Journal } from "../plan/journal.ts";
import { filter } from "../plan/lists.ts";
import { type Plan, type Step, sizeBytesOf } from "../plan/plan.ts";
import { readVersions } from "../plan/reads.ts";
import { isWrite } from "../planner.ts";
import type { UndoStore } from "../store.ts";
import { locate } from "./key.ts";
import { type ApiObject, loadDecoder, withoutStatus } from "./object.ts";

type Read = (value: ByteString | undefined) => ApiObject | undefined;

interface VolumeSpec {
  readonly claimRef?: { readonly uid?: string };
  readonly persistentVolumeReclaimPolicy?: string;
}

export interface LimitedPlan {
  readonly plan: Plan;
  /** Number of further objects that the confirmed deletions have taken along. */
  readonly addedCount: number;
  /** Number of keys that only the new plan would write, for another reason. */
  readonly leftOutCount: number;
}

/**
 * Returns the part of a new plan that a confirmed plan for the same choice covers. That is its own writes, and the objects that its
 * deletions have taken along since. An edit that was made after the confirmed plan is a conflict.
 */
export async function limitToConfirmed(fresh: Plan, confirmed: Plan): Promise<LimitedPlan> {
  const read = await loadReader();
  const known = new Map(Array.from(confirmed, (step) => [step.key, step]));
  const isDeletion = (step: Step) => isWrite(step.action) && undoesDeletion(step, read);
  const steps: Step[] = [];
  let [addedCount, leftOutCount] = [0, 0];
  const added = takenAlong(
    [...filter(confirmed, isDeletion)],
    [...filter(fresh, (step) => !known.has(step.key) && isDeletion(step))],
    read,
  );
  for (const step of fresh) {
    const old = known.get(step.key);
    if (!isWrite(step.action)) steps.push(step);
    else if (old !== undefined) steps.push(isCovered(step, old, read) ? step : old);
    else if (added.has(step.key)) {
      steps.push(step);
      addedCount++;
    } else leftOutCount++;
  }
  return { plan: fresh.withSteps(steps), addedCount, leftOutCount };
}

/** If this is false, the old step stays. It is skipped, or its condition fails. */
function isCovered(step: Step, old: Step, read: Read): boolean {
  if (!isWrite(old.action)) return false;
  if (step.modRevision === old.modRevision) return true;
  // An encrypted value may have been marked for deletion.
  if (undoesDeletion(old, read) || read(old.before) === undefined) return undoesDeletion(step, read);
  return differsOnlyInStatus(read(old.before), read(step.before));
}

/** Lets the open steps of a saved plan apply to objects that only the controllers have changed since. */
export async function followControllers(store: UndoStore, journal: Journal): Promise<void> {
  const read = await loadReader();
  const steps = filter(journal.openSteps(), ({ modRevision }) => modRevision > 0);
  await inBatches(store.failureOf, steps, sizeBytesOf, async (batch) => {
    const versions = await readVersions(store, batch);
    const conditions = batch.flatMap((step, position) => {
      const { value, modRevision = 0 } = versions[position] ?? {};
      const isFollowed = modRevision !== step.modRevision && isControllersWork(step, value, read);
      return isFollowed ? [[step.index, modRevision] as const] : [];
    });
    if (conditions.length > 0) journal.record({ conditions, ...(journal.sent && { sent: journal.sent }) });
  });
}

function isControllersWork({ before }: Step, current: ByteString | undefined, read: Read): boolean {
  const [seen, now] = [read(before), read(current)];
  if (seen?.metadata.deletionTimestamp === undefined) return differsOnlyInStatus(seen, now);
  // A volume with this policy is removed only after its data has been erased.
  if (current === undefined) return volumeSpecOf(seen)?.persistentVolumeReclaimPolicy !== "Delete";
  return now?.metadata.deletionTimestamp !== undefined && now.metadata.uid === seen.metadata.uid;
}

/** Returns the keys of the candidates that Kubernetes has deleted because of the roots, directly or not. */
function takenAlong(roots: readonly Step[], candidates: readonly Step[], read: Read): Set<ByteString> {
  const names = new Set(roots.flatMap((step) => linksOf(step, read).names));
  const linked = candidates.map((step) => ({ key: step.key, ...linksOf(step, read) }));
  const found = new Set<ByteString>();
  for (let size = -1; size < found.size; ) {
    size = found.size;
    for (const each of linked.filter(({ causes }) => causes.some((cause) => names.has(cause)))) {
      found.add(each.key);
      for (const name of each.names) names.add(name);
    }
  }
  return found;
}

/** Returns the names by which other objects depend on the object of a step, and the names on which it depends. */
function linksOf({ key, after }: Step, read: Read): { names: string[]; causes: string[] } {
  const parsed = locate(key);
  if (parsed === undefined) return { names: [], causes: [] };
  const { resource, namespace, name } = parsed;
  const object = read(after);
  // The owner of an encrypted object is unreadable, so it can be any object of its namespace.
  const anyOwner = `owner in ${namespace}`;
  const owners = object ? (object.metadata.ownerReferences ?? []).map(({ uid }) => uid) : [anyOwner];
  const claim = object && volumeSpecOf(object)?.claimRef?.uid;
  const definition = `customresourcedefinitions.apiextensions.k8s.io/${resource}`;
  return {
    names: [`${resource}/${name}`, anyOwner, object?.metadata.uid ?? key],
    causes: [`namespaces/${namespace}`, definition, ...owners, ...(claim ? [claim] : [])],
  };
}

function undoesDeletion({ before }: Step, read: Read): boolean {
  return before === undefined || read(before)?.metadata.deletionTimestamp !== undefined;
}

function differsOnlyInStatus(left: ApiObject | undefined, right: ApiObject | undefined): boolean {
  if (left === undefined || right === undefined) return false;
  return JSON.stringify(withoutStatus(left)) === JSON.stringify(withoutStatus(right));
}

function volumeSpecOf({ kind, spec }: ApiObject): VolumeSpec | undefined {
  return kind === "PersistentVolume" ? (spec as VolumeSpec | undefined) : undefined;
}

async function loadReader(): Promise<Read> {
  const decoder = await loadDecoder();
  return (value) => {
    const stored = value === undefined ? undefined : decoder.decode(value);
    return stored?.kind === "object" ? stored.object : undefined;
  };
}
