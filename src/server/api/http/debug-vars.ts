/**
 * Supplies the process information for the /debug/vars HTTP endpoint, which exists for compatibility with
 * etcd.
 */

import { memoryUsage } from "node:process";
import { descriptorsMax } from "../../../lib/fs/fd-limit.ts";
import type { MemberNode } from "../../node/index.ts";

/**
 * Returns the body of GET /debug/vars. The names are those of etcd's expvar page, limited to the values that
 * have an equivalent here. Sizes are in bytes.
 */
export function debugVars(node: MemberNode): Readonly<Record<string, unknown>> {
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
