/**
 * Keeps a confirmed plan valid although the controllers worked until they were stopped. They finish deletions, take further objects
 * along, and update the status of others.
 */

import { NO_LEASE, UndoError, type UndoStore } from "../../history/index.ts";
import { DEFINITIONS, loadDecoder, locate } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { countText } from "../../lib/text/format.ts";
import { filter, isWrite, type Journal, type Plan, readVersions, type Step } from "../../plan/index.ts";
import { type CascadeEvent, Cascades, cascadeEventOf } from "../change-sets/cascades/cascades.ts";
import {
  isLive,
  isMarked,
  isSameContent,
  type State,
  stateOf,
} from "../change-sets/cascades/object-state.ts";
import { folderOf } from "./surroundings.ts";

/**
 * Time without a further deletion after which kube-apiserver's pass counts as ended. Nothing in the store records that end.
 * This sufficed for 3,000 resources. A pass whose initial list takes longer goes unnoticed.
 */
const QUIET_MS = 3_000;

/** Decodes a value of a step. The revisions of the result have no meaning. */
type Read = (value: ByteString | undefined) => State | undefined;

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
  const isDeletion = (step: Step) => isWrite(step.action) && !isLive(read(step.before));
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
  const [seen, now] = [read(old.before), read(step.before)];
  // An encrypted value may have been marked for deletion.
  const wasDeleted = !isLive(seen) || seen?.encryptionKey !== undefined;
  return wasDeleted ? !isLive(now) : isSameContent(seen, now);
}

/**
 * Checks a written plan that has restored a terminating definition. kube-apiserver repeats the deletion of its resources about once
 * a minute. Such a pass writes nothing for those that are marked, so it becomes visible only when it reaches a restored one.
 * @throws UndoError once the pass has ended, so that another undo can succeed.
 */
export async function assertResourcesStay(
  store: UndoStore,
  journal: Journal,
  sleep: (delayMs: number) => Promise<void>,
): Promise<void> {
  const read = await loadReader();
  const written = [...filter(journal.results(), ([, outcome]) => isWrite(outcome))].map(([step]) => step);
  const folders = written.flatMap(({ key, before }) => {
    const location = locate(key);
    const isTerminating = location?.resource === DEFINITIONS && isMarked(read(before));
    return isTerminating ? [folderOf({ ...location, resource: location.name })] : [];
  });
  const resources = written.filter(({ key }) => folders.some((folder) => key.startsWith(folder)));
  if (resources.length === 0) return;
  let deleted: Step[] = [];
  for (let count = -1; count < deleted.length;) {
    count = deleted.length;
    await sleep(QUIET_MS);
    const versions = await readVersions(store, resources);
    deleted = resources.filter((_, index) => !isLive(read(versions[index]?.value)));
  }
  if (deleted[0] !== undefined)
    throw new UndoError(
      { kind: "stillDeleting" },
      `kube-apiserver has deleted ${countText(deleted.length, "restored resource")} of ${locate(deleted[0].key)?.resource} again, because an undo cannot stop a deletion that it has begun`,
    );
}

/** Returns the keys of the candidates that Kubernetes has deleted because of the roots, directly or not. */
function takenAlong(roots: readonly Step[], candidates: readonly Step[], read: Read): Set<ByteString> {
  const cascades = new Cascades();
  for (const event of removalsOf(roots, read)) cascades.add(event, true);
  const events = removalsOf(candidates, read);
  const found = new Set<ByteString>();
  // A plan is not in the order of the deletions, so an object can precede its cause.
  for (let size = -1; size < found.size;) {
    size = found.size;
    for (const event of events) if (!found.has(event.key) && cascades.add(event, false)) found.add(event.key);
  }
  return found;
}

/** Returns the removals that some steps take back. A step has neither the revision nor the time of its removal. */
function removalsOf(steps: readonly Step[], read: Read): CascadeEvent[] {
  return steps.flatMap(({ key, after }) => {
    const location = locate(key);
    if (location === undefined) return [];
    return cascadeEventOf({ key, location, revision: 0, stamp: {}, before: read(after), after: undefined });
  });
}

async function loadReader(): Promise<Read> {
  const decoder = await loadDecoder();
  const unused = { lease: NO_LEASE, createRevision: 0, modRevision: 0, version: 0 };
  return (value) => stateOf(decoder, value === undefined ? undefined : { ...unused, value });
}
