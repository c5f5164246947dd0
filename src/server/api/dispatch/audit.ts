/** Connects gRPC method handlers to the audit log (--audit-log). */

import type { Clock } from "../../../lib/clock.ts";
import { codeNameOf, type GrpcCode, grpcCode } from "../../../lib/errors.ts";
import { silentLogger } from "../../../lib/logger.ts";
import type { MaybePromise } from "../../util/maybe-promise.ts";
import { toStatus } from "../transport/status.ts";
import type { CallContext, MethodHandler } from "../transport/transport.ts";
import { AuditEntry, type AuditSink } from "./audit-entry.ts";
import { observedCall } from "./observed-call.ts";

/**
 * Wraps a gRPC handler so that its calls are written to the audit log when they end, or when they are rejected from
 * their headers. The end of a bidirectional stream is logged only if the stream fails.
 */
export function audited(path: string, handler: MethodHandler, sink: AuditSink, clock: Clock): MethodHandler {
  const admit = (call: CallContext): MaybePromise<number | undefined> => {
    const entry = new AuditEntry(path, call.peer, sink, clock);
    call.audit = entry;
    const reject = (error: unknown): never => {
      entry.finish({ code: codeNameOf(toStatus(error, silentLogger).code) });
      throw error;
    };
    try {
      const admitted = handler.admit?.(call);
      return admitted instanceof Promise ? admitted.catch(reject) : admitted;
    } catch (error) {
      return reject(error);
    }
  };
  const observed = observedCall(handler, (call) => {
    const entry = new AuditEntry(path, call.peer, sink, clock);
    call.audit = entry;
    return (code) => finishAudit(entry, handler.kind, code);
  });
  return { ...observed, admit };
}

/** Writes the audit record of a call that has ended. */
export function finishAudit(entry: AuditEntry, kind: MethodHandler["kind"], code: GrpcCode): void {
  // A bidirectional stream is logged here only if it fails. Watch writes its own line for each watcher
  // that it creates, and lease renewals would flood the log.
  const isRoutine = kind === "duplex" && (code === grpcCode.ok || code === grpcCode.canceled);
  if (!isRoutine) entry.finish({ code: codeNameOf(code) });
}
