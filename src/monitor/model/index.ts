/** The model of a cluster over time. It runs in Node for the dashboard, and in a browser for the web console. */

export type { ClusterEvent, Tone } from "./cluster-event.ts";
export type { ClusterHealth, ClusterModel, Series, SpaceModel } from "./cluster-model.ts";
export { quotaUseOf } from "./cluster-stats.ts";
export {
  bar,
  formatAge,
  formatClock,
  formatCount,
  formatMs,
  formatRate,
  formatShortCount,
  formatSize,
  plainText,
  sparkline,
} from "./format.ts";
export { quantileOf } from "./histogram.ts";
export {
  alarmsIn,
  highFsyncMs,
  type MemberModel,
  type MemberRole,
  type MemberState,
  slowFsyncMs,
} from "./member-model.ts";
export { formatLogSize, formatReach, type UndoReach, undoReachOf } from "./undo-reach.ts";
export { updateModel } from "./update-model.ts";
