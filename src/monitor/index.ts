/** Polls the members of a cluster and maintains a model of its state over time. It contains no terminal code. */

export { ClusterObserver, type ObserverOptions } from "./cluster-observer.ts";
export type { ClusterSample, MemberStatus } from "./cluster-sample.ts";
export { failureText } from "./failure-text.ts";
export type { ClusterEvent, Tone } from "./model/cluster-event.ts";
export type { ClusterHealth, ClusterModel, Series } from "./model/cluster-model.ts";
export {
  bar,
  formatAge,
  formatClock,
  formatCount,
  formatMs,
  formatRate,
  formatShortCount,
  formatSize,
  sparkline,
} from "./model/format.ts";
export { quantileOf } from "./model/histogram.ts";
export { highFsyncMs, type MemberModel, type MemberRole } from "./model/member-model.ts";
export { updateModel } from "./model/update-model.ts";
