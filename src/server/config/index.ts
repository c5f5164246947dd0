/**
 * Server configuration: reads and validates flags, environment variables and the config file. See DESIGN.md.
 */

export { type Config, dataDirOf, defaultConfig, loadConfig, storageOf } from "./config.ts";
export type { FlagSpec } from "./flags/flag-spec.ts";
export { serveFlags } from "./flags/flags.ts";
export { defaultClusterToken } from "./flags/member.ts";
export {
  availableMemory,
  defaultQuotaBytes,
  type MemoryBudget,
  memoryAdvice,
  memoryBudgetOf,
} from "./memory-budget.ts";
export { readGoFlags } from "./parse/go-flags.ts";
export { Settings } from "./parse/settings.ts";
export { type ConfigInput, resolveValues } from "./parse/sources.ts";
export { comparableUrl, type ListenAddress, parseInitialCluster } from "./parse/urls.ts";
export { parseDurationMs } from "./parse/values.ts";
export type { AuthenticationConfig } from "./sections/authentication.ts";
export type { Discovery, SrvDiscovery } from "./sections/discovery.ts";
export type { FailpointConfig } from "./sections/failpoints.ts";
export { type InitialMember, type InitialMembers, initialMembersOf } from "./sections/members.ts";
export { withResolvedHosts } from "./sections/mismatch.ts";
export type { NamedFile, PairFiles, TlsConfig, TlsFiles } from "./sections/tls.ts";
export { clientUrlsOf } from "./sections/topology.ts";
export type { TracingConfig } from "./sections/tracing.ts";
