/** Connects gRPC method handlers to the audit log (--audit-log). */

import type { Clock } from "../../../lib/clock.ts";
import { codeNameOf, grpcCode } from "../../../lib/errors.ts";
import type { CallContext, MethodHandler } from "../transport/transport.ts";
import { AuditEntry, type AuditSink } from "./audit-entry.ts";
import { observedCall } from "./observed-call.ts";

/**
 * Wraps a gRPC handler so that its calls are written to the audit log when they end. Health checks are not
 * logged, and the end of a bidirectional stream is logged only if the stream fails.
 */
export function audited(path: string, handler: MethodHandler, sink: AuditSink, clock: Clock): MethodHandler {
  if (path.startsWith("/grpc.health.")) return handler;
  return observedCall(handler, (_bytes, call) => {
    const entry = new AuditEntry(path, call.peer, sink, clock);
    call.audit = entry;
    return (code) => {
      // A bidirectional stream is logged here only if it fails. Watch writes its own line for each watcher
      // that it creates, and lease renewals would flood the log.
      const isRoutine = handler.kind === "duplex" && (code === grpcCode.ok || code === grpcCode.canceled);
      if (!isRoutine) entry.finish({ code: codeNameOf(code) });
    };
  });
}

/**
 * Adds a decoded request to the audit log entry of its gRPC call, if the call is audited. Returns the request
 * unchanged.
 */
export function recorded<T extends object>(request: T, call: CallContext): T {
  call.audit?.setRequest(request);
  return request;
}
