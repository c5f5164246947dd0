/**
 * One member's status and metrics, as the terminal dashboard collects them and as `GET /v1/cluster` returns them.
 * In JSON, a field whose value is undefined is absent.
 */

/** A member's response to Maintenance.Status, with ids in hexadecimal. */
export interface MemberStatus {
  /** The version of the etcd API that the member serves. */
  readonly version: string;
  /**
   * The cluster version that this member reports in its status. It is "" if the member runs an etcd release
   * older than 3.6.
   */
  readonly clusterVersion: string;
  /** The leader's id in hexadecimal, or undefined if the member knows no leader. */
  readonly leaderId: string | undefined;
  readonly term: number;
  readonly revision: number;
  /** The Raft commit index that the member reports. */
  readonly index: number;
  readonly applied: number;
  readonly isLearner: boolean;
  readonly dbSizeBytes: number;
  readonly inUseBytes: number;
  /** The storage quota, or 0 if the server does not report it. */
  readonly quotaBytes: number;
  /** Errors that the server reports, such as "no leader" and alarms. */
  readonly errors: readonly string[];
}

/** The start of the entry in a status response's `errors` with which a member reports that its disk has stalled. */
export const diskStallPrefix = "disk stalled: ";

/** Describes a stalled disk for a status response or a health check. */
export function diskStallText(stall: { readonly operation: string; readonly durationMs: number }): string {
  return `${diskStallPrefix}the ${stall.operation} has not completed for ${Math.floor(stall.durationMs / 1_000)} s`;
}

/**
 * A Prometheus histogram: upper bounds in seconds, and the cumulative count for each bound. JSON cannot represent
 * the last bound, which is infinite, so `counts` has one more element than `bounds`. That element is the total.
 */
export interface Histogram {
  readonly bounds: readonly number[];
  readonly counts: readonly number[];
}

/**
 * The ways in which untrusted clients can use a member's ports. Each is a label of `metastore_exposed` and a finding of
 * `doctor`.
 */
export const exposures = [
  "client-port-unencrypted",
  "client-port-unauthenticated",
  "peer-port-unauthenticated",
] as const;

export type Exposure = (typeof exposures)[number];

/** The state of a member's TLS files for one kind of connection. */
export interface TlsState {
  /** "client" or "peer". */
  readonly side: string;
  /** The files that the member could not reload: "cert", "ca" or "crl". */
  readonly failedFiles: readonly string[];
  /** A hash of the revocation list in use, or 0 without a list. */
  readonly revocationListHash: number;
  readonly revokedCount: number;
}

/**
 * Values from a member's /metrics, each undefined if it is missing. Counters start at zero when the member's
 * process starts.
 */
export interface MemberMetrics {
  readonly puts: number | undefined;
  readonly ranges: number | undefined;
  readonly txns: number | undefined;
  readonly deletes: number | undefined;
  readonly keys: number | undefined;
  readonly compactRevision: number | undefined;
  readonly leases: number | undefined;
  readonly watchers: number | undefined;
  readonly slowWatchers: number | undefined;
  readonly quotaBytes: number | undefined;
  readonly quotaUsedRatio: number | undefined;
  /** The size of the current keys and values, which a compaction keeps. etcd does not report it. */
  readonly liveBytes: number | undefined;
  readonly heapUsedBytes: number | undefined;
  readonly heapLimitBytes: number | undefined;
  /** 1 if the member knows a leader, otherwise 0. */
  readonly hasLeader: number | undefined;
  /** 1 if the member compacts the history automatically, otherwise 0. etcd does not report it. */
  readonly autoCompaction: number | undefined;
  /** Unix time of the latest compaction, or 0 if there was none since the process started. */
  readonly compactedAtSeconds: number | undefined;
  /** How long the change log keeps changes, or 0 if it is off. */
  readonly changeLogRetentionSeconds: number | undefined;
  /** The size of the change log's files. */
  readonly changeLogBytes: number | undefined;
  /** The size at which the change log deletes its oldest files. */
  readonly changeLogLimitBytes: number | undefined;
  readonly changeLogThinnedVersions: number | undefined;
  /** 1 if the change log has deleted changes for lack of space, otherwise 0. */
  readonly changeLogCutShort: number | undefined;
  /** 1 if the change log has no space, or has lost changes of the last day, otherwise 0. */
  readonly undoImpaired: number | undefined;
  /** Number of spans of revisions that the change log has lost. */
  readonly changeLogGaps: number | undefined;
  /** The revision after which every change can be undone. */
  readonly undoOldestRevision: number | undefined;
  /** Unix time from which on every change can be undone, or 0 if it is unknown. */
  readonly undoOldestSeconds: number | undefined;
  /** Unix time at which an archiver last reported an up-to-date archive to the member, or 0 if none has since the process started. */
  readonly archiverSeenSeconds: number | undefined;
  /** Unix time at which a backup was last reported to the member, or 0 if none was since the process started. */
  readonly backupSavedSeconds: number | undefined;
  /** Unix time at which the process started. */
  readonly startedAtSeconds: number | undefined;
  /** The level of the cluster version. Undefined for etcd. */
  readonly clusterLevel: number | undefined;
  /** The MetaStore release that the member runs. Undefined for etcd. */
  readonly metastoreVersion: string | undefined;
  /** The exposures that the member reports. A newer release may report others. Undefined for etcd. */
  readonly exposures: readonly string[] | undefined;
  /** One element for each kind of connection that has a certificate. Undefined without TLS, and for etcd. */
  readonly tls: readonly TlsState[] | undefined;
  readonly fsync: Histogram | undefined;
  readonly peerRoundTrip: Histogram | undefined;
}

/** The result of polling one member. */
export interface MemberSample {
  /** The member id in hexadecimal. */
  readonly id: string;
  /** The member's name. It is empty until the member has started for the first time. */
  readonly name: string;
  readonly isLearner: boolean;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** The host:port that was polled, or "-" if the member has no usable client URL. */
  readonly endpoint: string;
  readonly status: MemberStatus | undefined;
  /** The reason why the member's status could not be fetched, or undefined if it was fetched. */
  readonly failure: string | undefined;
  /**
   * True if the status request to this member timed out, but the member has not yet been silent long enough
   * to count as unreachable.
   */
  readonly isLate: boolean;
  /** Response time of the status request, in milliseconds. */
  readonly responseMs: number | undefined;
  readonly metrics: MemberMetrics | undefined;
}
