/** The settings of a member: flags, environment, file. */
export type { AuthenticationConfig } from "./authentication.ts";
export { type Config, dataDirOf, loadConfig, storageOf } from "./config.ts";
export type { Discovery, SrvDiscovery } from "./discovery.ts";
export type { FailpointConfig } from "./failpoints.ts";
export type { FlagSpec } from "./flag-spec.ts";
export { defaultClusterToken, serveFlags } from "./flags.ts";
export { readGoFlags } from "./go-flags.ts";
export { type InitialMember, type InitialMembers, initialMembersOf } from "./members.ts";
export {
  availableMemory,
  defaultQuotaBytes,
  type MemoryBudget,
  memoryAdvice,
  memoryBudgetOf,
} from "./memory-budget.ts";
export { Settings } from "./settings.ts";
export { type ConfigInput, resolveValues } from "./sources.ts";
export type { NamedFile, PairFiles, TlsConfig, TlsFiles } from "./tls.ts";
export { clientUrlsOf } from "./topology.ts";
export type { TracingConfig } from "./tracing.ts";
export { comparableUrl, type ListenAddress, parseInitialCluster } from "./urls.ts";
export { parseDurationMs } from "./values.ts";
