/**
 * Builds the table from gRPC method path to handler that the gRPC server dispatches on. Each handler comes
 * from a service in `services/` and is wrapped with the access check from `rpc-table.ts`, the audit log and
 * tracing.
 */

import { AssertionError, assert } from "../../../lib/assert.ts";
import type { Caller } from "../../auth/index.ts";
import type { Operations } from "../operations.ts";
import { createAuthService } from "../services/auth-service.ts";
import { createClusterService } from "../services/cluster-service.ts";
import { createElectionService } from "../services/concurrency/election-service.ts";
import { createLockService } from "../services/concurrency/lock-service.ts";
import { createHealthService } from "../services/health-service.ts";
import { createHistoryService } from "../services/history-service.ts";
import { createKvService } from "../services/kv/kv-service.ts";
import { createLeaseService } from "../services/lease/lease-service.ts";
import { createMaintenanceService } from "../services/maintenance/maintenance-service.ts";
import type { ServiceContext } from "../services/shared/service-context.ts";
import { createWatchService } from "../services/watch/watch-service.ts";
import type { MethodHandler, MethodTable } from "../transport/transport.ts";
import { audited } from "./audit.ts";
import type { AuditSink } from "./audit-entry.ts";
import { type CallObserver, observedCall } from "./observed-call.ts";
import { type RpcRow, rpcTable } from "./rpc-table.ts";

export type MethodTableOptions = Pick<
  ServiceContext,
  "clock" | "log" | "requestBytesMax" | "txnOpsMax" | "spillFiles"
> & {
  /** Destination of the audit log (--audit-log). */
  readonly auditLog?: AuditSink | undefined;
  /**
   * Returns an observer that records the calls of the given gRPC method as trace spans
   * (--enable-distributed-tracing).
   */
  readonly tracer?: ((path: string) => CallObserver) | undefined;
};

/**
 * Returns a handler for every RPC in `rpc-table.ts`. Throws AssertionError if that table and the services
 * disagree.
 */
export function createMethodTable(operations: Operations, options: MethodTableOptions): MethodTable {
  const context: ServiceContext = {
    node: operations.node,
    guard: operations.guard,
    operations,
    credentials: operations.credentials,
    clock: options.clock,
    log: options.log,
    requestBytesMax: options.requestBytesMax,
    txnOpsMax: options.txnOpsMax,
    spillFiles: options.spillFiles,
  };
  const served = new Map<string, MethodHandler>([
    ...methodsOfService("etcdserverpb.KV", createKvService(context)),
    ...methodsOfService("etcdserverpb.Watch", createWatchService(context)),
    ...methodsOfService("etcdserverpb.Lease", createLeaseService(context)),
    ...methodsOfService("etcdserverpb.Cluster", createClusterService(context)),
    ...methodsOfService("etcdserverpb.Maintenance", createMaintenanceService(context)),
    ...methodsOfService("etcdserverpb.Auth", createAuthService(context)),
    ...methodsOfService("v3lockpb.Lock", createLockService(context)),
    ...methodsOfService("v3electionpb.Election", createElectionService(context)),
    ...methodsOfService("metastorepb.History", createHistoryService(context)),
    ...methodsOfService("grpc.health.v1.Health", createHealthService()),
  ]);
  const { auditLog, tracer } = options;
  const methods = new Map(
    rpcTable.map((row) => {
      const handler = withAccessCheck(row, handlerFor(row, served.get(row.path)), operations);
      const withAudit =
        auditLog === undefined ? handler : audited(row.path, handler, auditLog, options.clock);
      return [row.path, tracer === undefined ? withAudit : observedCall(withAudit, tracer(row.path))];
    }),
  );
  assert(
    served.size === rpcTable.length,
    "every gRPC method that the server implements must be listed in rpc-table.ts",
  );
  return methods;
}

function methodsOfService(
  service: string,
  methods: Record<string, MethodHandler>,
): [string, MethodHandler][] {
  return Object.entries(methods).map(([method, handler]) => [`/${service}/${method}`, handler]);
}

function handlerFor({ path, kind }: RpcRow, served: MethodHandler | undefined): MethodHandler {
  assert(served !== undefined, `${path}: no service implements this method`);
  assert(
    served.kind === kind,
    `${path}: the implementation of this gRPC method and its entry in rpc-table.ts disagree on whether or how it streams`,
  );
  return served;
}

/**
 * Adds an access check to an RPC handler if `rpc-table.ts` lists the method's access as "user" or "root".
 * Other handlers are returned unchanged.
 */
function withAccessCheck(
  { path, access }: RpcRow,
  handler: MethodHandler,
  operations: Operations,
): MethodHandler {
  if (access === "anyone" || access === "request") return handler;
  const { node, credentials } = operations;
  const check = (caller: Caller | undefined): void => {
    if (access === "root") node.authorizer.assertRoot(caller);
    else node.authorizer.assertAuthenticated(caller);
  };
  switch (handler.kind) {
    case "unary":
      return {
        kind: "unary",
        handle: (request, call) => {
          if (!node.authorizer.users.isEnabled) return handler.handle(request, call);
          return Promise.resolve(credentials.authorize(call, check, () => undefined)).then(
            async () => await await handler.handle(request, call),
          );
        },
      };
    case "serverStream":
      return {
        kind: "serverStream",
        handle: (request, stream) => {
          if (!node.authorizer.users.isEnabled) {
            handler.handle(request, stream);
            return;
          }
          Promise.resolve()
            .then(() => credentials.authorize(stream.context, check, () => handler.handle(request, stream)))
            .catch((error: Error) => stream.end(error));
        },
      };
    case "duplex":
      throw new AssertionError(
        `${path}: the handler of a bidirectional gRPC stream must authorize each request itself, but this method is configured for a single access check when the call starts`,
      );
  }
}
