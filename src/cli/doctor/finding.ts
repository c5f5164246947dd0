/** The results that a check of `metastore doctor` can return. */

/**
 * The severity of each finding, by id, in the order of the report. Scripts match on the ids, so an id is never
 * renamed. docs/reference/formats.md lists them.
 */
export const severities = {
  "clusters-differ": "critical",
  "certificate-unusable": "critical",
  "cluster-unreachable": "critical",
  "no-quorum": "critical",
  "hash-mismatch": "critical",
  "alarm-corrupt": "critical",
  "alarm-nospace": "critical",
  "disk-stalled": "critical",
  "member-down": "warning",
  "member-no-leader": "warning",
  "member-not-started": "warning",
  "endpoint-unlisted": "warning",
  "no-fault-tolerance": "warning",
  "peer-port-unauthenticated": "warning",
  "client-port-unauthenticated": "warning",
  "client-port-unencrypted": "warning",
  "quota-high": "warning",
  "prefix-quota-high": "warning",
  "heap-high": "warning",
  "member-lagging": "warning",
  "slow-leader": "warning",
  "slow-fsync": "warning",
  "certificate-expiring": "warning",
  "tls-reload-failed": "warning",
  "revocation-lists-differ": "warning",
  "clock-skew": "warning",
  "commit-time-ahead": "warning",
  "mixed-versions": "warning",
  "archive-unreadable": "warning",
  "archive-foreign": "warning",
  "archive-shared": "warning",
  "archive-damaged": "warning",
  "archive-stale": "warning",
  "archive-key-unusable": "warning",
  unprotected: "notice",
  "archive-gap": "notice",
  "archive-key-missing": "notice",
  "change-log-no-space": "warning",
  "change-log-gap": "notice",
  "change-log-thinned": "notice",
  "change-log-cut-short": "notice",
  "compaction-missing": "notice",
  "too-few-voters": "notice",
  "even-voters": "notice",
  "auth-disabled": "notice",
  "newest-data": "notice",
} as const;

export type FindingId = keyof typeof severities;

/** One step of a fix: what to do, and the shell command that does it if there is one. */
export interface Step {
  readonly text: string;
  readonly command?: string;
}

/** A problem that a check has found. */
export interface Finding {
  readonly id: FindingId;
  /** The name of the member that the finding is about, unless it is about the whole cluster. */
  readonly member?: string | undefined;
  /** What is wrong, in complete sentences with the measured values. */
  readonly message: string;
  readonly fix: readonly Step[];
}

/** The reason why a check, or a part of it, could not run. Whether there is a problem is then unknown. */
export interface NotChecked {
  readonly notChecked: string;
}

/** The reason why a `doctor` check does not apply to this cluster, such as "no address uses TLS". */
export interface NotApplicable {
  readonly notApplicable: string;
}

/**
 * One result of a `doctor` check: a problem, or the reason why something was not examined. A check that
 * passes returns an empty list.
 */
export type Outcome = Finding | NotChecked | NotApplicable;

/** Formats a list as "a", "a and b" or "a, b, and c". */
export function listText(items: readonly string[]): string {
  return new Intl.ListFormat("en").format(items);
}

export function percentText(ratio: number): string {
  return `${Math.floor(ratio * 100)}%`;
}
