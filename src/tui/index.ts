/** The live view of a cluster: samples of its members, the model made from them, and the screen that shows it. */

export type { ClusterModel } from "../monitor/index.ts";
export { advance, ClusterObserver, type ObserverOptions } from "../monitor/index.ts";
export { eventText } from "./panels/events.ts";
export type { LiveScreenEnd, LiveScreenOptions } from "./screen/live-screen.ts";
export type { Disturbance } from "./screen-state.ts";
export { isHealthy, statusColumns, statusRecord, statusRow } from "./status-report.ts";

import type { LiveScreenEnd, LiveScreenOptions } from "./screen/live-screen.ts";

/** The live screen; it loads Ink and React, which cost half a second, when it has begun. */
export async function openLiveScreen(options: LiveScreenOptions): Promise<LiveScreenEnd> {
  // React's development build is slower and prints warnings into the screen.
  process.env["NODE_ENV"] ??= "production";
  const { runLiveScreen } = await import("./screen/live-screen.ts");
  return runLiveScreen(options);
}
