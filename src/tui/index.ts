/**
 * The terminal dashboard of `cluster status` and `playground --tui`, and the one-off status report. See
 * DESIGN.md.
 */

export type { ClusterModel } from "../monitor/index.ts";
export { ClusterObserver, type ObserverOptions, updateModel } from "../monitor/index.ts";
export { eventText } from "./panels/events.ts";
export type { DashboardExit, DashboardOptions } from "./screen/dashboard.ts";
export type { FaultAction } from "./screen-state.ts";
export { isHealthy, statusColumns, statusRecord, statusRow } from "./status-report.ts";

import type { DashboardExit, DashboardOptions } from "./screen/dashboard.ts";

/**
 * Runs the dashboard. Ink and React take half a second to load, so they are imported only after the header is
 * on the screen.
 */
export async function openDashboard(options: DashboardOptions): Promise<DashboardExit> {
  // React's development build is slower and prints warnings over the dashboard.
  process.env["NODE_ENV"] ??= "production";
  const { runDashboard } = await import("./screen/dashboard.ts");
  return runDashboard(options);
}
