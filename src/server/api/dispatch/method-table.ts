/**
 * Builds the table from gRPC method path to handler that the gRPC server dispatches on. Each handler comes
 * from a service in `services/` and is wrapped with the checks and the decoder from `rpc-table.ts`, the audit
 * log and tracing.
 */

import type { DecodeLimits } from "../../../codec/index.ts";
import { limits } from "../../../lib/limits.ts";
import type { Operations } from "../operations.ts";
import { createAuthService } from "../services/auth-service.ts";
import { createClusterService } from "../services/cluster-service.ts";
import { createElectionService } from "../services/concurrency/election-service.ts";
import { createLockService } from "../services/concurrency/lock-service.ts";
import { createHealthService } from "../services/health-service.ts";
import { createHistoryService } from "../services/history-service.ts";
import { createKvService } from "../services/kv/kv-service.ts";
import { createLeaseService } from "../services/lease/lease-service.ts";
import { createArchiveService } from "../services/maintenance/archive-service.ts";
import { createBackupService } from "../services/maintenance/backup-service.ts";
import { createMaintenanceService } from "../services/maintenance/maintenance-service.ts";
import { createQuotaService } from "../services/quota-service.ts";
import type { ServiceContext } from "../services/shared/service-context.ts";
import { createTimelineService } from "../services/timeline-service.ts";
import { createWatchService } from "../services/watch/watch-service.ts";
import type { CallContext, MethodHandler, MethodTable } from "../transport/transport.ts";
import { audited } from "./audit.ts";
import type { AuditSink } from "./audit-entry.ts";
import { type CallObserver, observedCall } from "./observed-call.ts";
import { type HandlerKinds, type Handlers, type RpcRow, rpcTable, type ServiceName } from "./rpc-table.ts";

export type MethodTableOptions = Pick<
  ServiceContext,
  "config" | "memory" | "clock" | "log" | "spillFiles"
> & {
  /** Destination of the audit log (--audit-log). */
  readonly auditLog?: AuditSink | undefined;
  /**
   * Returns an observer that records the calls of the given gRPC method as trace spans
   * (--enable-distributed-tracing).
   */
  readonly tracer?: ((path: string) => CallObserver) | undefined;
};

/** Returns a handler for every RPC in `rpc-table.ts`. */
export function createMethodTable(operations: Operations, options: MethodTableOptions): MethodTable {
  const context: ServiceContext = {
    node: operations.node,
    guard: operations.guard,
    operations,
    credentials: operations.credentials,
    memory: options.memory,
    clock: options.clock,
    log: options.log,
    config: options.config,
    spillFiles: options.spillFiles,
  };
  const services: { readonly [Name in ServiceName]: Handlers<Name> } = {
    "etcdserverpb.KV": createKvService(context),
    "etcdserverpb.Watch": createWatchService(context),
    "etcdserverpb.Lease": createLeaseService(context),
    "etcdserverpb.Cluster": createClusterService(context),
    "etcdserverpb.Maintenance": createMaintenanceService(context),
    "etcdserverpb.Auth": createAuthService(context),
    "v3lockpb.Lock": createLockService(context),
    "v3electionpb.Election": createElectionService(context),
    "metastorepb.History": createHistoryService(context),
    "metastorepb.Timeline": createTimelineService(context),
    "metastorepb.Quota": createQuotaService(context),
    "metastorepb.Archive": createArchiveService(context),
    "metastorepb.Backup": createBackupService(context),
    "grpc.health.v1.Health": createHealthService(),
  };
  const { auditLog, tracer } = options;
  const decodeLimits = { opsMax: options.config.txnOpsMax, fieldsMax: limits.requestFieldsMax };
  return new Map(
    rpcTable.map((row) => {
      const serve = (services[row.service] as Record<string, unknown>)[row.method];
      const handler = guarded(row, serve, operations, decodeLimits);
      // Health checks would flood the audit log.
      const isAudited = auditLog !== undefined && row.servedBy !== "always";
      const withAudit = isAudited ? audited(row.path, handler, auditLog, options.clock) : handler;
      return [row.path, tracer === undefined ? withAudit : observedCall(withAudit, tracer(row.path))];
    }),
  );
}

type AnyHandler = HandlerKinds<object | undefined>;

/**
 * Wraps a service's handler with the rules of its row: admit the call, decode the request and add it to the audit
 * record.
 *
 * A call with a single request is admitted again when that request arrives, which costs a lookup in the token cache.
 * Otherwise a client could open the call, and send the request after it has lost its access. A stream ends when its
 * token is revoked.
 */
function guarded(
  row: RpcRow,
  serve: unknown,
  { guard, credentials }: Operations,
  decodeLimits: DecodeLimits,
): MethodHandler {
  const admit = (call: CallContext) => guard.admit(row, call);
  const decode = (bytes: Buffer) => row.decode(bytes, decodeLimits);
  const loggable = (request: object): object => {
    const { userField } = row;
    if (userField === undefined) return request;
    return { ...request, [userField]: credentials.nameToLog(Reflect.get(request, userField)) };
  };
  const requestOf = (bytes: Buffer, call: CallContext) => {
    const request = decode(bytes);
    if (request !== undefined) call.audit?.setRequest(loggable(request));
    return request;
  };
  switch (row.kind) {
    case "unary": {
      const handle = serve as AnyHandler["unary"];
      return {
        kind: "unary",
        admit,
        handle: (bytes, call) => {
          const admitted = admit(call);
          return admitted instanceof Promise
            ? admitted.then(async () => await handle(requestOf(bytes, call), call))
            : handle(requestOf(bytes, call), call);
        },
      };
    }
    case "serverStream": {
      const handle = serve as AnyHandler["serverStream"];
      return {
        kind: "serverStream",
        admit,
        handle: (bytes, stream) => {
          credentials.endOnRevocation(stream.context);
          const admitted = admit(stream.context);
          const start = () => handle(requestOf(bytes, stream.context), stream);
          if (!(admitted instanceof Promise)) return start();
          const started = admitted.then(start).catch((error: Error) => stream.end(error));
          stream.context.holdUntil?.(started);
        },
      };
    }
    case "duplex":
      return {
        kind: "duplex",
        admit,
        handle: (stream) => {
          credentials.endOnRevocation(stream.context);
          (serve as AnyHandler["duplex"])(stream, decode);
        },
      };
  }
}
