/** Compares the clusters and timelines of several endpoints, for `doctor`, `cluster health` and `cluster status`. */

import type { Header } from "../client/index.ts";
import { escapeControls } from "../lib/escape-controls.ts";
import { hexId } from "../lib/text/format.ts";
import { describeTimeline, findDiscontinuity, type TimelineRecord } from "../lib/timeline.ts";

export interface Identity extends Pick<Header, "clusterId" | "timelineId"> {
  /** The record of the timeline, if it is known. */
  readonly timeline?: TimelineRecord | undefined;
}

/** Returns false if two responses are from different clusters or timelines. An unknown identity contradicts nothing. */
export function isSameIdentity(one: Identity | undefined, other: Identity | undefined): boolean {
  // A gRPC proxy sends the cluster ID 0 in the responses that it creates itself.
  if (!one?.clusterId || !other?.clusterId) return true;
  return findDiscontinuity({ ...one, revision: 0 }, { ...other, revision: 0 }) === undefined;
}

export function identityText({ clusterId, timelineId, timeline }: Identity): string {
  const text = timeline === undefined ? timelineId : describeTimeline(timeline);
  return escapeControls(`cluster ${hexId(clusterId)}${text ? `, timeline ${text}` : ""}`);
}

export const conflictText = "the endpoints belong to different clusters or timelines";

/** Returns a sentence that says which endpoint has which identity, or undefined if all that are known agree. */
export function findConflict(
  endpoints: readonly { readonly endpoint: string; readonly identity: Identity | undefined }[],
): string | undefined {
  const known = endpoints.flatMap(({ endpoint, identity }) => (identity ? [{ endpoint, identity }] : []));
  if (known.every((one) => known.every((other) => isSameIdentity(one.identity, other.identity))))
    return undefined;
  const parts = known.map(({ endpoint, identity }) => `${endpoint} has ${identityText(identity)}`);
  return `${conflictText}: ${parts.join("; ")}`;
}
