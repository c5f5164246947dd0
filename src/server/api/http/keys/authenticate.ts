/** Identifies the user of an HTTP key API request from its Authorization header. */

import type { IncomingMessage } from "node:http";
import { andThen, type MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import type { Clock } from "../../../../lib/clock.ts";
import type { AuditEntry } from "../../dispatch/audit-entry.ts";
import type { Operations } from "../../operations.ts";
import type { CallContext } from "../../transport/transport.ts";
import { hasClientLeft } from "../gateway/gateway-call.ts";
import { markAuthenticated } from "../request-limit.ts";
import { createKeyOperations, type KeyOperations } from "./key-operations.ts";

/**
 * Returns an object that reads and writes keys on behalf of the user who sent the HTTP request. Rejects if
 * the password is wrong.
 */
export type KeyOperationsOf = (request: IncomingMessage, audit?: AuditEntry) => MaybePromise<KeyOperations>;

/**
 * Creates the function that authenticates HTTP requests to read or write keys. The Authorization header may
 * hold either an etcd auth token or Basic credentials.
 */
export function keyOperationsOf(operations: Operations, clock: Clock): KeyOperationsOf {
  const { node, credentials } = operations;
  return (request, audit) => {
    const { authorization } = request.headers;
    const startMs = clock.nowMs();
    const elapsedMs = (): number => clock.nowMs() - startMs;
    const call = (token?: string) =>
      createKeyOperations(operations, callWith(token, request, elapsedMs, audit));
    if (authorization === undefined || !node.authorizer.users.isEnabled) return call();
    const basic = /^Basic +(.+)$/i.exec(authorization)?.[1];
    if (basic === undefined) return call(authorization);
    const text = Buffer.from(basic, "base64").toString("utf8");
    const end = text.indexOf(":");
    const login = callWith(undefined, request, elapsedMs);
    return andThen(credentials.authenticate(text.slice(0, end), text.slice(end + 1), login), call);
  };
}

function callWith(
  token: string | undefined,
  { socket }: IncomingMessage,
  elapsedMs: () => number,
  audit?: AuditEntry,
): CallContext {
  return {
    metadata: new Map(token === undefined ? [] : [["token", token]]),
    timeoutMs: undefined,
    audit,
    peer: `${socket.remoteAddress}:${socket.remotePort}`,
    get isAbandoned() {
      return hasClientLeft(socket, elapsedMs());
    },
    markAuthenticated: () => markAuthenticated(socket),
    onCancel() {},
    get isCancelled() {
      return socket.destroyed;
    },
  };
}
