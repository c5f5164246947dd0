import { memoryUsage } from "node:process";
import { descriptorsMax } from "../../../lib/fs/fd-limit.ts";
import type { ServerNode } from "../../node/index.ts";

/**
 * What GET /debug/vars tells: the names of Go's expvar page and of etcd's part of it, as far as there is something of the kind here.
 * Sizes in bytes.
 */
export function debugVars(node: ServerNode): Readonly<Record<string, unknown>> {
  const { rss, heapTotal, heapUsed, external } = memoryUsage();
  return {
    file_descriptor_limit: descriptorsMax(),
    memstats: { Alloc: heapUsed + external, Sys: rss, HeapAlloc: heapUsed, HeapSys: heapTotal },
    "raft.status": {
      id: node.memberId.toString(16),
      term: node.term,
      lead: node.leaderId.toString(16),
      commit: node.raftIndex,
      applied: node.appliedIndex,
    },
  };
}
