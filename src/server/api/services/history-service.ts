/** The server side of the `metastorepb.History` service, which converts between revisions and commit times. */

import { type CommitTimesRequest, encodeCommitTimesResponse } from "../../../codec/index.ts";
import { grpcCode, StatusError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { FIRST_REVISION } from "../../mvcc/index.ts";
import { clusterVersionCommitTimes } from "../../state/index.ts";
import type { Handlers } from "../dispatch/rpc-table.ts";
import { headerAt } from "../response-header.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/**
 * Creates the handler of the History service's CommitTimes RPC, which converts between revisions and the
 * times at which they were committed. Its reads are linearizable.
 */
export function createHistoryService({ node }: ServiceContext): Handlers<"metastorepb.History"> {
  const commitTimes = async ({ revisions, timeMs }: CommitTimesRequest): Promise<Buffer> => {
    if (revisions.length > limits.commitTimesPerRequestMax) {
      throw new StatusError(
        grpcCode.invalidArgument,
        `the request asks for the commit times of ${revisions.length} revisions, but the limit is ${limits.commitTimesPerRequestMax}`,
      );
    }
    await node.reads.waitForReadIndex();
    if (node.clusterVersion < clusterVersionCommitTimes) {
      throw new StatusError(
        grpcCode.unimplemented,
        "the cluster does not record commit times yet, because it is not fully upgraded; upgrade and start every member, or use a revision instead of a time",
      );
    }
    const { kv, commitTimes: table } = node;
    const oldestRevision = Math.max(FIRST_REVISION, kv.compactRevision);
    return encodeCommitTimesResponse({
      header: headerAt(kv.currentRevision, node),
      timesMs: revisions.map((revision) => table.timeOf(revision) ?? 0),
      revision: table.revisionAt(timeMs) ?? 0,
      oldestRevision,
      oldestTimeMs: table.timeOf(oldestRevision) ?? 0,
      earliestTimeMs: table.earliestTimeMs ?? 0,
    });
  };
  return { CommitTimes: commitTimes };
}
