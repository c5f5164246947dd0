/** Public entry point of the watch module, which delivers changes in the key-value store to watchers. */
export { type CatchUpLimits, watchCatchUpLimits } from "./catch-up.ts";
export { WatchHub, type WatchHubOptions } from "./hub.ts";
