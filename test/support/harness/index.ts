/**
 * Helpers shared by the compatibility tests, the crash tests and the benchmarks: servers as child processes,
 * and a minimal gRPC client.
 */
export { build, checkBuild, copySources } from "./build.ts";
export { freePorts } from "./ports.ts";
export { findProgram, repositoryRoot, versionOf } from "./programs.ts";
export {
  decodeWatchResponse,
  prefixEnd,
  putMessage,
  type RangeResponse,
  RawClient,
  type WatchResponse,
  type WireEvent,
  watchCreate,
} from "./raw-client.ts";
export { buildRevision, type Revision } from "./revision.ts";
export { type ProcessUsage, type ServerKind, type ServerOptions, ServerProcess } from "./server-process.ts";
export { noUserConfig } from "./user-config.ts";
export { Message, type WireKeyValue } from "./wire.ts";
