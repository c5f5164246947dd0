/** Polls `GET /v1/cluster` and feeds the results into the model that the terminal dashboard also uses. */

import type { MemberSample } from "../../lib/rest/member-sample.ts";
import type { ClusterStatus } from "../../lib/rest/types.ts";
import { type ClusterModel, updateModel } from "../../monitor/model/index.ts";
import { credentials, requestJson } from "../api.ts";
import { type Resource, useResource } from "../use-resource.ts";

export interface Cluster {
  readonly model: ClusterModel;
  /** The id of the member that serves this page. */
  readonly memberId: string;
  /** The time of each data point in the charts, as Unix time in seconds. */
  readonly times: readonly number[];
}

const POLL_INTERVAL_MS = 1_000;

/**
 * The cluster's state after the latest poll. It is global, so that the charts keep their data while the user is
 * in another view.
 */
let latest: Cluster | undefined;
credentials.subscribe(() => {
  latest = undefined;
});

function update(last: Cluster | undefined, status: ClusterStatus<MemberSample>): Cluster {
  const { clusterId, memberId, members } = status;
  const atMs = Date.parse(status.time);
  // The member returns the same collection to requests in quick succession.
  if (atMs === last?.model.atMs) return last;
  // Rates cannot be computed if the member's clock was set back.
  const previous = last !== undefined && last.model.atMs < atMs ? last : undefined;
  const isLate = members.some((member) => member.isLate);
  const sample = { atMs, wallMs: atMs, clusterId, members, isLate, failure: undefined };
  const model = updateModel(previous?.model, sample);
  const times = [...(previous?.times ?? []), atMs / 1_000].slice(-model.latency[0]!.history.length);
  return { model, memberId, times };
}

/** Returns the state of the cluster, and updates it every second while the component is mounted. */
export function useCluster(): Resource<Cluster> {
  const poll = async (signal: AbortSignal) => {
    const status = await requestJson<ClusterStatus<MemberSample>>("/v1/cluster", { signal });
    latest = update(latest, status);
    return latest;
  };
  return useResource(poll, [], POLL_INTERVAL_MS);
}
