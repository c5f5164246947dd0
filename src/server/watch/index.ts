/** Public entry point of the watch hub, which delivers the store's changes to watchers. */
export { type CatchUpLimits, watchCatchUpLimits } from "./catch-up.ts";
export { WatchHub, type WatchHubOptions, type WatchMetrics } from "./hub.ts";
