import type { Exception } from "./outcome.ts";

const bolt = "looks into the database file of etcd, or has etcdutl do it: MetaStore has none";

const because = (reason: string, ...names: readonly (string | RegExp)[]): Exception[] =>
  names.map((name) => ({ name, reason }));

/** The tests of etcd's suites that cannot pass, or do not pass yet. */
export const exceptions: readonly Exception[] = [
  ...because(
    bolt,
    "TestBreakConsistentIndexNewerThanSnapshot",
    "TestCompactHashCheckDetectCorruption",
    "TestCompactHashCheckDetectCorruptionWithFeatureGate",
    "TestCtlV3DefragOffline",
    "TestEtcdCorruptHash",
    "TestEtctlutlMigrate",
    "TestForceNewCluster_BackendConsistentIndexAheadOfWAL",
    "TestForceNewCluster_MemberCount",
    "TestHTTPLivezReadyzHandler/corrupt",
    "TestPeriodicCheckDetectsCorruption",
  ),
  ...because(
    "its certificates bear the name of their authority and no key id: OpenSSL, and so Node, takes them for self-signed",
    "TestEtcdPeerLocalAddr",
  ),
  ...because(
    "wants a third of the requests to fail beside a defragmentation: they go on here",
    /^TestFailoverOnDefrag\/defrag_blocks_one-third_of_requests/,
  ),
  ...because(
    "waits for a file *.snap.db, bbolt's database: a snapshot that is received is a *.snap here, as any other",
    "TestSnapDBReceiveCrashWindow",
  ),
  ...because(
    "needs the release of etcd before this one, which cannot read a member's data",
    /^TestDowngrade/,
  ),
  ...because(
    "wants the insides of Go's allocator (mspan, mcache) and of bbolt (spill, rebalance) too: their numbers would be invented",
    "TestNoMetricsMissing",
  ),
];
