import { AssertionError, assert } from "../../../lib/assert.ts";
import type { Caller } from "../../auth/index.ts";
import type { Operations } from "../operations.ts";
import { createAuthService } from "../services/auth-service.ts";
import { createClusterService } from "../services/cluster-service.ts";
import { createElectionService } from "../services/concurrency/election-service.ts";
import { createLockService } from "../services/concurrency/lock-service.ts";
import { createHealthService } from "../services/health-service.ts";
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
  "clock" | "log" | "requestBytesMax" | "txnOpsMax" | "backupSpace"
> & {
  /** Where each call is written down (--audit-log). */
  readonly auditLog?: AuditSink | undefined;
  /** Makes the observer of the calls of a path (--enable-distributed-tracing). */
  readonly tracer?: ((path: string) => CallObserver) | undefined;
};

/** Every RPC of dispatch/rpc-table.ts with its handler. AssertionError when table and services disagree. */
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
    backupSpace: options.backupSpace,
  };
  const served = new Map<string, MethodHandler>([
    ...under("etcdserverpb.KV", createKvService(context)),
    ...under("etcdserverpb.Watch", createWatchService(context)),
    ...under("etcdserverpb.Lease", createLeaseService(context)),
    ...under("etcdserverpb.Cluster", createClusterService(context)),
    ...under("etcdserverpb.Maintenance", createMaintenanceService(context)),
    ...under("etcdserverpb.Auth", createAuthService(context)),
    ...under("v3lockpb.Lock", createLockService(context)),
    ...under("v3electionpb.Election", createElectionService(context)),
    ...under("grpc.health.v1.Health", createHealthService()),
  ]);
  const { auditLog, tracer } = options;
  const methods = new Map(
    rpcTable.map((row) => {
      const handler = guarded(row, handlerFor(row, served.get(row.path)), operations);
      const told = auditLog === undefined ? handler : audited(row.path, handler, auditLog, options.clock);
      return [row.path, tracer === undefined ? told : observedCall(told, tracer(row.path))];
    }),
  );
  assert(served.size === rpcTable.length, "every served method has a row");
  return methods;
}

function under(service: string, methods: Record<string, MethodHandler>): [string, MethodHandler][] {
  return Object.entries(methods).map(([method, handler]) => [`/${service}/${method}`, handler]);
}

function handlerFor({ path, kind }: RpcRow, served: MethodHandler | undefined): MethodHandler {
  assert(served !== undefined, `${path}: a service has it`);
  assert(served.kind === kind, `${path}: table and service agree on its kind`);
  return served;
}

/** The handler, for those who may call it whatever they ask for. */
function guarded({ path, access }: RpcRow, handler: MethodHandler, operations: Operations): MethodHandler {
  if (access === "anyone" || access === "request") return handler;
  const { node, credentials } = operations;
  const check = (caller: Caller | undefined): void => {
    if (access === "root") node.authorizer.assertRoot(caller);
    else node.authorizer.assertKnown(caller);
  };
  switch (handler.kind) {
    case "unary":
      return {
        kind: "unary",
        handle: (request, call) => {
          if (!node.authorizer.users.isEnabled) return handler.handle(request, call);
          return Promise.resolve(credentials.admit(call, check, () => undefined)).then(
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
            .then(() => credentials.admit(stream.context, check, () => handler.handle(request, stream)))
            .catch((error: Error) => stream.end(error));
        },
      };
    case "duplex":
      throw new AssertionError(`${path}: who may call it depends on each of its requests`);
  }
}
