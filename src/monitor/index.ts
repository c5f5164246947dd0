/** Polls the members of a cluster and maintains a model of its state over time. It contains no terminal code. */

export { ClusterObserver, type ObserverOptions } from "./cluster-observer.ts";
export { failureText, isLateText } from "./failure-text.ts";
export { conflictText, findConflict, identityText } from "./identity.ts";
export { MetricsRequester } from "./metrics-request.ts";
export type { ClusterSample, MemberMetrics, MemberSample, MemberStatus } from "./model/cluster-sample.ts";
export * from "./model/index.ts";
