/** The server side of the `metastorepb.Timeline` service, which reports the cluster's timeline and its ancestors. */

import { encodeTimelinesResponse } from "../../../codec/index.ts";
import type { Handlers } from "../dispatch/rpc-table.ts";
import { headerAt } from "../response-header.ts";
import type { ServiceContext } from "./shared/service-context.ts";

export function createTimelineService({ node }: ServiceContext): Handlers<"metastorepb.Timeline"> {
  return {
    Timelines: () =>
      encodeTimelinesResponse({
        header: headerAt(node.kv.currentRevision, node),
        timelines: [...node.state.timelines.records],
        lastTerm: node.raft.lastTerm,
        lastIndex: node.raft.lastIndex,
        lastWriteTimeMs: node.state.commitTimes.latestTimeMs ?? 0,
        dropsOperations: !node.operationSupport.isComplete,
      }),
  };
}
