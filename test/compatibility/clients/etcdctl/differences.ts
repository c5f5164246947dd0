/**
 * An etcdctl step whose output intentionally differs between MetaStore and etcd. The run fails if a listed
 * step no longer differs.
 */
export interface Difference {
  readonly step: string;
  readonly reason: string;
}

export const differences: readonly Difference[] = [];
