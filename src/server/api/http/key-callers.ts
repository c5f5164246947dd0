import type { IncomingMessage } from "node:http";
import { andThen, type Eventual } from "../../../lib/eventual.ts";
import type { Operations } from "../operations.ts";
import type { CallContext } from "../transport.ts";
import { createKeyOperations, type KeyOperations } from "./key-operations.ts";

/** The operations for who sends the request. Rejects as Credentials.authenticate for a wrong password. */
export type KeyOperationsOf = (request: IncomingMessage) => Eventual<KeyOperations>;

/** Tells callers by their Authorization: a token of the etcd API, or the name and password of a user (Basic). */
export function keyOperationsOf(operations: Operations): KeyOperationsOf {
  const { node, credentials } = operations;
  const nobodys = createKeyOperations(operations);
  return (request) => {
    const { authorization } = request.headers;
    if (authorization === undefined || !node.access.users.isEnabled) return nobodys;
    const call = (token: string) => createKeyOperations(operations, callWith(token, request));
    const basic = /^Basic +(.+)$/i.exec(authorization)?.[1];
    if (basic === undefined) return call(authorization);
    const text = Buffer.from(basic, "base64").toString("utf8");
    const end = text.indexOf(":");
    const login = callWith("", request);
    return andThen(credentials.authenticate(text.slice(0, end), text.slice(end + 1), login), call);
  };
}

function callWith(token: string, { socket }: IncomingMessage): CallContext {
  return {
    metadata: new Map([["token", token]]),
    timeoutMs: undefined,
    peer: `${socket.remoteAddress}:${socket.remotePort}`,
    onCancel() {},
    get isCancelled() {
      return socket.destroyed;
    },
  };
}
