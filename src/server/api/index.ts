/**
 * Entry point of the client API layer: the services of the etcd API and the transports that carry them. See
 * DESIGN.md.
 */

export { assertJwtKeys, type JwtSettings } from "./credentials/jwt-tokens.ts";
export { AuditEntry, type AuditSink } from "./dispatch/audit-entry.ts";
export { createMethodTable, type MethodTableOptions } from "./dispatch/method-table.ts";
export type { CallObserver } from "./dispatch/observed-call.ts";
export { type MethodKind, type RpcRow, rpcTable } from "./dispatch/rpc-table.ts";
export { withSlowRequestLog } from "./dispatch/slow-requests.ts";
export { createGrpcServer } from "./grpc/index.ts";
export { ClientMemory } from "./memory/client-memory.ts";
export { Operations, type OperationsOptions } from "./operations.ts";
export { dbSizeOf } from "./services/maintenance/maintenance-service.ts";
export { createStatusReport } from "./services/maintenance/status-report.ts";
export { SpillFiles } from "./services/shared/spill-files.ts";
export {
  ConnectionLimiter,
  clientConnectionsMax,
  metricsConnectionsMax,
} from "./transport/connection-limiter.ts";
export { headerDebugText } from "./transport/header-debug.ts";
export { StartupListener } from "./transport/startup-listener.ts";
export * from "./transport/transport.ts";
export { TransportMetrics } from "./transport/transport-metrics.ts";
export { ETCD_API_VERSION } from "./version.ts";
