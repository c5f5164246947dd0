/** The logic of `bench`, which measures the throughput and latency of a cluster. */

export { type Load, runLoad } from "./load.ts";
export { reportLines, reportRecord } from "./report.ts";
export { prepare, workloads } from "./workloads.ts";
