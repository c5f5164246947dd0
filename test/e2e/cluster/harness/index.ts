/** Harness for clusters of real processes, with fault injection on the links between members. */
export { Admin } from "./admin.ts";
export { Cluster, type ClusterOptions, DEFAULT_ELECTION_TIMEOUT_MS } from "./cluster.ts";
export { readCommandBlocks, runbook } from "./command-blocks.ts";
export { type CommandResult, Hosts } from "./hosts.ts";
export { type LinkFault, type LinkScope, Links } from "./links.ts";
export { type ClusterKind, Member } from "./member.ts";
export { Relay } from "./relay.ts";
export { Terminal } from "./terminal.ts";
