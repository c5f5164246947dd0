/**
 * A Node.js client for MetaStore and any other server that implements the etcd v3 API. Start with {@link connect}.
 *
 * - Client: {@link MetaStoreClient}, {@link ConnectOptions}, {@link CallOptions}
 * - Keys: {@link KvClient}, {@link KeyValue}, {@link prefix}
 * - Transactions: {@link TxnBuilder}, {@link compare}, {@link op}
 * - Watches: {@link Watcher}, {@link WatchOptions}, {@link WatchEvent}
 * - Leases: {@link LeaseClient}, {@link LeaseKeepAlive}
 * - Administration: {@link AuthClient}, {@link ClusterClient}, {@link MaintenanceClient}
 * - Errors: {@link MetaStoreError}, {@link CompactedError}, {@link UsageError}
 *
 * `npm run docs -- api` generates this reference from the doc comments in `src/client`.
 *
 * @packageDocumentation
 */

export * from "./client/index.ts";
