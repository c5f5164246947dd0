/**
 * The ID of an operation, such as `op4711-k3j9x2ab7q`. The number is a revision that precedes all writes of the operation. Six random
 * characters follow, and then four that are derived from the rest and from the timeline. If a search finds no write, those four
 * distinguish an operation that wrote nothing from a mistyped ID, or from the ID of another cluster.
 */

import { shownOperation, storedOperation } from "../lib/api/stamp.ts";
import { hashOf, hashText } from "./hash.ts";

const RANDOM_LENGTH = 6;
const CHECK_LENGTH = 4;

/** Returns a new ID in the form that is sent, or undefined if the point is from etcd, which records no operations. */
export function newOperationId(point: {
  readonly timelineId?: string | undefined;
  readonly revision: number;
}): string | undefined {
  if (!point.timelineId) return undefined;
  return withCheck(`${point.revision}-${randomText()}`, point.timelineId);
}

export function randomText(): string {
  const [random = 0] = crypto.getRandomValues(new Uint32Array(1));
  return hashText(random, RANDOM_LENGTH);
}

/** Returns the revision that precedes all writes of an operation. */
export function startRevisionOf(operation: string): number {
  return Number.parseInt(storedOperation(operation), 10);
}

export function isOperationOf(operation: string, timelineId: string | undefined): boolean {
  const stored = storedOperation(operation);
  return stored === withCheck(stored.slice(0, -CHECK_LENGTH), timelineId ?? "");
}

/** Returns the ID that selects an operation up to a revision, so that an undo need not search any later one. */
export function endedOperationId(operation: string, lastRevision: number): string {
  return `${shownOperation(operation)}+${lastRevision - startRevisionOf(operation)}`;
}

function withCheck(start: string, timelineId: string): string {
  return start + hashText(hashOf(start + timelineId), CHECK_LENGTH);
}
