/** Puts every connection of a listener behind a `ConnectionBoundary`. */

import { EventEmitter } from "node:events";
import type { Logger } from "../logger.ts";
import { boundaryOf, type Destroyable, type Emitter, guardConnection } from "./connection-boundary.ts";

/** What a server passes to its listeners: a connection, or a request, response or stream that belongs to one. */
type Subject = Destroyable & { readonly socket?: unknown; readonly session?: unknown };

/**
 * Makes the listeners of a TCP, TLS, HTTP or HTTP/2 server run inside the boundary of the connection that the
 * event is about. The same applies to the listeners of the sockets, requests, responses and streams that the
 * server hands out. Every listener of a member is passed to this function, which a policy test checks.
 */
export function guardServer<S extends Emitter>(server: S, log: Logger): S {
  const emit = server.emit;
  const emitEvent = (args: Parameters<Emitter["emit"]>): boolean => emit.apply(server, args);
  server.emit = (...args) => {
    const subjects = args.filter((each): each is Subject => each instanceof EventEmitter);
    const [first] = subjects;
    if (first === undefined) return emitEvent(args);
    const boundary =
      boundaryOf(first) ??
      boundaryOf(first.session) ??
      boundaryOf(first.socket) ??
      guardConnection(first, log);
    for (const subject of subjects) boundary.guard(subject);
    return boundary.run(emitEvent, args) ?? true;
  };
  return server;
}
