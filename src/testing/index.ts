/**
 * Runs real MetaStore members inside the calling process. Import it from `metastore-kv/testing`.
 *
 * - Tests: {@link startCluster}, {@link TestCluster}, {@link TestMember}
 * - Embedding in an application: {@link startServer}, {@link EmbeddedServer}
 *
 * @packageDocumentation
 */

export { startCluster } from "./cluster.ts";
export { startServer } from "./embedded-server.ts";
export type {
  ClusterOptions,
  EmbeddedServer,
  LeaseTarget,
  MemberOptions,
  ServerOptions,
  TestCluster,
  TestMember,
} from "./types.ts";
