/**
 * Server configuration: reads and validates flags, environment variables and the config file. See ../DESIGN.md.
 */

export {
  type Config,
  defaultConfig,
  type FailpointConfig,
  loadConfig,
  type TracingConfig,
} from "./config.ts";
export type { FlagSpec } from "./flags/flag-spec.ts";
export { flags, serveFlags } from "./flags/flags.ts";
export { defaultClusterToken } from "./flags/member.ts";
export type { NamedFile } from "./flags/tls.ts";
export {
  availableMemory,
  largerHeapBytes,
  type MemoryBudget,
  memoryBudgetOf,
} from "./memory-budget.ts";
export { FlagValues } from "./parse/flag-values.ts";
export { readGoFlags } from "./parse/go-flags.ts";
export type { ConfigInput } from "./parse/sources.ts";
export { comparableUrl, type ListenAddress, parseInitialCluster } from "./parse/urls.ts";
export { parseDurationMs } from "./parse/values.ts";
export type { Discovery, SrvDiscovery } from "./sections/discovery.ts";
export {
  type InitialMember,
  type InitialMembers,
  initialMembersOf,
  withResolvedHosts,
} from "./sections/members.ts";
export {
  DATA_DIR_SUFFIX,
  dataDirOf,
  hasRetention,
  type StorageLimits,
  storageLimitsOf,
} from "./sections/storage.ts";
export type { PairFiles, TlsConfig, TlsFiles } from "./sections/tls.ts";
export { clientUrlsOf } from "./sections/topology.ts";
