/** Groups the writes of a program into an operation, which the server records with each change. */

import { newOperationId } from "../../history/index.ts";
import { noOperationsText, shownOperation } from "../../lib/api/stamp.ts";
import { grpcCode } from "../../lib/errors.ts";
import { MetaStoreError } from "../errors.ts";
import { toTxnRequest } from "../kv/txn.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import { Scope } from "../scope.ts";
import { methods } from "../transport/methods.ts";
import type { Caller } from "../transport/unary-caller.ts";
import { checkOptions, kinds } from "../validate.ts";

/**
 * Options of {@link Namespace.operation}. The timeout and the signal apply only to the start of the operation.
 *
 * @experimental
 */
export interface OperationOptions extends CallOptions {
  /**
   * The note of each write that has no {@link WriteCallOptions.note | note} of its own.
   *
   * @defaultValue The client's {@link ConnectOptions.note}
   */
  readonly note?: string | undefined;
}

/** Returns a new ID, and a copy of `scope` that sends it with each write. */
export async function startOperation(
  scope: Scope,
  options: OperationOptions,
): Promise<{ id: string; scope: Scope }> {
  checkOptions("operation", options, { ...callOptionKinds, note: kinds.note });
  const { note, ...callOptions } = options;
  // An empty transaction needs no permission for any key.
  const { header } = await scope.kv.commit(toTxnRequest({ then: [] }), callOptions);
  const id = newOperationId(header);
  const { caller } = scope.parts;
  if (
    id === undefined ||
    (await caller.callWithRetries(methods.timelines, {}, callOptions)).dropsOperations
  ) {
    const message = id === undefined ? noOperationsText.etcd : noOperationsText.upgrade;
    throw new MetaStoreError({ grpc: grpcCode.unimplemented, message, endpoint: "" });
  }
  const stamping = (caller: Caller): Caller => ({
    callWithRetries: (method, request, given, isRead) => {
      // An undo names its own operation, and the write of a lock's key names none.
      const stamped =
        given?.operation === undefined ? { ...given, operation: id, note: given?.note ?? note } : given;
      return caller.callWithRetries(method, request, stamped, isRead);
    },
  });
  const { parts, prefix } = scope;
  const callers = { caller: stamping(parts.caller), innerCaller: stamping(parts.innerCaller) };
  return { id: shownOperation(id), scope: new Scope({ ...parts, ...callers }, prefix.bytes) };
}
