/**
 * The versions that this server reports.
 *
 * etcd's clients and tools parse `version` in Maintenance.Status and `etcdserver` in GET /version, and enable
 * features based on them. Those fields therefore carry the version of the etcd API, and MetaStore's own
 * version is reported separately. The cluster version and storage version are replicated state (see
 * storage/cluster-version.ts).
 */

/** The etcd release whose API this server implements, as major.minor.patch. */
export const ETCD_API_VERSION = "3.7.4";
