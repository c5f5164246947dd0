/**
 * Known differences from etcd, as seen by etcd's own test suites.
 *
 * The intermittent entries are not reported if they pass, because their tests block only one direction of a member's connections.
 * Two of them apply only if the output shows that the member kept up. The two health checks print no such evidence, so they prove
 * nothing. Neither does a pass of TestGrpcproxyAndCommonName or TestGrpcproxyAndListenCipherSuite, which can pass without a proxy.
 */

import { type Exception, hasCutOffMemberKeptUp } from "./outcome.ts";

const bolt =
  "reads or modifies etcd's bbolt database file, which a MetaStore data directory does not contain";

const because = (reason: string, ...names: readonly (string | RegExp)[]): Exception[] =>
  names.map((name) => ({ name, reason }));

const ONE_WAY_CUT =
  "blocks only the connections to a member's peer port; MetaStore also uses those that the member has opened, so the member may keep up";

/** The tests of etcd's suites that are not expected to pass, each with the reason. */
export const exceptions: readonly Exception[] = [
  ...because(
    bolt,
    "TestBreakConsistentIndexNewerThanSnapshot",
    "TestCompactHashCheckDetectCorruption",
    "TestCompactHashCheckDetectCorruptionWithFeatureGate",
    "TestEtcdCorruptHash",
    "TestEtctlutlMigrate",
    "TestForceNewCluster_MemberCount",
    "TestHTTPLivezReadyzHandler/corrupt",
    "TestPeriodicCheckDetectsCorruption",
  ),
  ...because(
    "expects the revision to rise by exactly --bump-revision; MetaStore treats that as a minimum, and derives the revision from the clock",
    "TestRestoreCompactionRevBump",
  ),
  ...because(
    "runs `etcdutl defrag` on a stopped member, which needs a bbolt database file; MetaStore defragments only online",
    "TestCtlV3DefragOffline",
  ),
  ...because(
    "edits the consistent index in the member's bbolt database file, which a MetaStore data directory does not contain",
    "TestForceNewCluster_BackendConsistentIndexAheadOfWAL",
  ),
  ...because(
    "its certificates have the same subject as their CA and no key identifier, so OpenSSL rejects them as self-signed",
    "TestEtcdPeerLocalAddr",
  ),
  ...because(
    "expects two members to form a new cluster without the third, whose certificate they reject; MetaStore waits for every listed member",
    "TestEtcdPeerCNAuth",
    "TestEtcdPeerMultiCNAuth",
    "TestEtcdPeerNameAuth",
  ),
  ...because(
    "expects at least 25% of requests to fail during a defragmentation; MetaStore continues to serve them",
    /^TestFailoverOnDefrag\/defrag_blocks_one-third_of_requests/,
  ),
  ...because(
    "waits for a received bbolt database named *.snap.db; MetaStore stores a received snapshot as a *.snap file",
    "TestSnapDBReceiveCrashWindow",
  ),
  ...because(
    "needs the previous etcd release, which cannot read a MetaStore data directory",
    /^TestDowngrade/,
  ),
  ...because(
    "expects metrics of Go's allocator (mspan, mcache) and of bbolt (spill, rebalance), which MetaStore does not use",
    "TestNoMetricsMissing",
  ),
  ...because(
    "runs `etcd gateway` or `etcd grpc-proxy`, which MetaStore does not have; etcd's own proxies work with MetaStore",
    "TestGateway",
    "TestGrpcProxyAutoSync",
    "TestGrpcProxyTLSVersions",
    "TestGrpcproxyAndCommonName",
    "TestGrpcproxyAndListenCipherSuite",
  ),
  // The robustness suite and the cluster scenarios block both directions.
  ...because(
    ONE_WAY_CUT,
    "TestHTTPHealthHandler/network_partitioned",
    "TestHTTPLivezReadyzHandler/network_partitioned",
  ).map((exception) => ({ ...exception, isIntermittent: true })),
  ...because(ONE_WAY_CUT, "TestRecoverSnapshotBackend", "TestSnapDBDirSyncErrorRecovery").map(
    (exception) => ({
      ...exception,
      isIntermittent: true,
      appliesIf: hasCutOffMemberKeptUp,
    }),
  ),
];
