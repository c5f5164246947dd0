/** Polls the members of a cluster and maintains a model of its state over time. It contains no terminal code. */

export { ClusterObserver, type ObserverOptions } from "./cluster-observer.ts";
export type { ClusterSample, MemberMetrics, MemberSample, MemberStatus } from "./cluster-sample.ts";
export { failureText, isLateText } from "./failure-text.ts";
export { MetricsRequester } from "./metrics-request.ts";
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
  plainText,
  sparkline,
} from "./model/format.ts";
export { quantileOf } from "./model/histogram.ts";
export {
  alarmsIn,
  highFsyncMs,
  type MemberModel,
  type MemberRole,
  slowFsyncMs,
} from "./model/member-model.ts";
export { updateModel } from "./model/update-model.ts";
