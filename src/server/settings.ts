/**
 * The entry point for what `serve` needs before it replaces its process: the flags and the configuration. Unlike
 * index.ts, it does not load the server.
 */

export { ETCD_API_VERSION } from "./api/version.ts";
export {
  type Config,
  type ConfigInput,
  largerHeapBytes,
  loadConfig,
  readGoFlags,
  serveFlags,
} from "./config/index.ts";
export { pathsIn } from "./storage/index.ts";
