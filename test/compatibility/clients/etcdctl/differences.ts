/** A step whose output differs between MetaStore and etcd on purpose. One that stops to differ fails the run. */
export interface Difference {
  readonly step: string;
  readonly reason: string;
}

export const differences: readonly Difference[] = [];
