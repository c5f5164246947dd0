/** Compares the clusters and histories of several endpoints, for `doctor`, `cluster health` and `cluster status`. */

import type { Header } from "../../client/index.ts";
import { escapeControls } from "../../lib/escape-controls.ts";
import { describeHistory, findDiscontinuity, type HistoryRecord } from "../../lib/history.ts";
import { hexId } from "../../lib/text/format.ts";

export interface Identity extends Pick<Header, "clusterId" | "historyId"> {
  /** The record of the history, if it is known. */
  readonly history?: HistoryRecord | undefined;
}

/** Returns false if two responses are from different clusters or histories. An unknown identity contradicts nothing. */
export function isSameIdentity(one: Identity | undefined, other: Identity | undefined): boolean {
  // A gRPC proxy sends the cluster ID 0 in the responses that it creates itself.
  if (!one?.clusterId || !other?.clusterId) return true;
  return findDiscontinuity({ ...one, revision: 0 }, { ...other, revision: 0 }) === undefined;
}

export function identityText({ clusterId, historyId, history }: Identity): string {
  const text = history === undefined ? historyId : describeHistory(history);
  return escapeControls(`cluster ${hexId(clusterId)}${text ? `, history ${text}` : ""}`);
}

export const conflictText = "the endpoints belong to different clusters or histories";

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
