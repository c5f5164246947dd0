/** The report of a member's status and metrics that other members collect for `GET /v1/cluster`. */

import type { MemberMetrics, MemberStatus } from "../../../../lib/api/member-sample.ts";
import { parsedFamilies, parseMetrics } from "../../../../lib/metrics/metrics-parser.ts";
import type { MemberNode } from "../../../node/index.ts";
import { statusOf } from "./maintenance-service.ts";

/**
 * Returns this member's status and metrics as the JSON document `{status, metrics}`. Members of other releases
 * read the document, so its fields may not be renamed or removed.
 *
 * @param renderMetrics - Returns the named metric families in the Prometheus text format. If it rejects, the
 *   report has only the status.
 */
export async function createStatusReport(
  node: MemberNode,
  renderMetrics: (families: readonly string[]) => Promise<string>,
): Promise<Uint8Array> {
  const metrics: MemberMetrics | undefined = await renderMetrics(parsedFamilies).then(
    parseMetrics,
    () => undefined,
  );
  const response = statusOf(node);
  const status: MemberStatus = {
    version: response.version,
    clusterVersion: response.storageVersion,
    leaderId: response.leader === 0n ? undefined : response.leader.toString(16),
    term: response.raftTerm,
    revision: node.kv.currentRevision,
    index: response.raftIndex,
    applied: response.raftAppliedIndex,
    isLearner: response.isLearner,
    dbSizeBytes: response.dbSize,
    inUseBytes: response.dbSizeInUse,
    quotaBytes: Number.isFinite(response.dbSizeQuota) ? response.dbSizeQuota : 0,
    errors: response.errors,
  };
  return Buffer.from(JSON.stringify({ status, metrics }));
}
