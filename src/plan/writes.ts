/** Describes what a command or an undo has written, and derives the ID that takes exactly those writes back. */

import { endedOperationId } from "../history/index.ts";
import type { Span } from "../lib/api/change-query.ts";
import { shownOperation } from "../lib/api/stamp.ts";

export interface Writes {
  /** The ID of the operation. It is undefined for etcd, and for a single transaction that needs no operation. */
  readonly operation: string | undefined;
  /** The revisions of the confirmed writes in ascending order. Adjacent ones are joined. */
  readonly revisions: readonly Span[];
  readonly keyCount: number;
  /** True if the operation may have further writes, for example because the outcome of one is unknown. */
  readonly isOpen?: boolean | undefined;
}

/** Adds a revision that is not before the end of the last span. */
export function withRevision(spans: readonly Span[], revision: number): Span[] {
  const last = spans.at(-1);
  if (last === undefined || revision > last.to + 1) return [...spans, { from: revision, to: revision }];
  return [...spans.slice(0, -1), { from: last.from, to: revision }];
}

/** Returns the ID that selects exactly these writes, or undefined if there are none. */
export function undoIdOf(writes: Writes | undefined): string | undefined {
  if (writes === undefined) return undefined;
  const { operation, revisions, isOpen } = writes;
  if (operation !== undefined && isOpen) return shownOperation(operation);
  const last = revisions.at(-1);
  if (last === undefined) return undefined;
  if (operation !== undefined) return endedOperationId(operation, last.to);
  return revisions.map(({ from, to }) => (from === to ? from : `${from}..${to}`)).join(",");
}
