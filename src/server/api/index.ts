/** The services of the etcd API, and the transports that carry them. */

export { AuditEntry, type AuditSink } from "./audit-entry.ts";
export { ConnectionRoom, clientConnectionsMax, metricsConnectionsMax } from "./connection-room.ts";
export type { AuthenticationSettings } from "./credentials/credentials.ts";
export { EarlyPort } from "./early-port.ts";
export { headerDebugText, isHeaderDebugOn } from "./header-debug.ts";
export { createMethodTable, type MethodTableOptions } from "./method-table.ts";
export type { CallObserver } from "./observed-call.ts";
export { Operations, type OperationsOptions } from "./operations.ts";
export { type MethodKind, type RpcRow, rpcTable } from "./rpc-table.ts";
export { BackupSpace } from "./services/backup-space.ts";
export { tellingSlowRequests } from "./slow-requests.ts";
export { StreamLimit, streamsMaxOf } from "./stream-limit.ts";
export * from "./transport.ts";
export { ETCD_API_VERSION, PRODUCT_VERSION } from "./version.ts";
export { createWireTransport } from "./wire/index.ts";
