/**
 * The terminal dashboard of `cluster status`, `browse` and `playground --tui`, and the one-off status report. See
 * ../DESIGN.md.
 */

export type { ClusterModel } from "../../monitor/index.ts";
export { ClusterObserver, type ObserverOptions, updateModel } from "../../monitor/index.ts";
export { canShowDashboard, openDashboard, showDashboard, wholeStore } from "./open.ts";
export { eventText } from "./panels/events.ts";
export type { DashboardExit, DashboardOptions } from "./screen/dashboard.ts";
export type { FaultAction } from "./screen-state.ts";
export { fittedStatusTable, isHealthy, statusColumns, statusRecord, statusRow } from "./status-report.ts";
