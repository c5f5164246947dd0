/**
 * The description of a REST route. Routing, validation and the OpenAPI document are all derived from it, so
 * that they cannot disagree.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { z } from "zod";
import type { ByteString } from "../../../../lib/bytes.ts";
import type { Clock } from "../../../../lib/clock.ts";
import type { Logger } from "../../../../lib/logger.ts";
import type { Config } from "../../../config/index.ts";
import type { AuditEntry } from "../../dispatch/audit-entry.ts";
import type { CallObserver } from "../../dispatch/observed-call.ts";
import type { RpcPath } from "../../dispatch/rpc-table.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { Operations } from "../../operations.ts";
import type { CallPolicy } from "../../request-guard.ts";
import type { CallContext, TransportObserver } from "../../transport/transport.ts";

/** The parts of a member that the REST API uses. */
export interface RestServices {
  readonly operations: Operations;
  readonly config: Config;
  /** Records each request in the gRPC metrics. */
  readonly observer: TransportObserver;
  /** Creates the audit record of a request. Undefined unless `--audit-log` is set. */
  readonly audit?: ((method: string, peer: string) => AuditEntry) | undefined;
  /** Records the calls of a gRPC method as trace spans. Undefined unless `--enable-distributed-tracing` is set. */
  readonly tracer?: ((path: string) => CallObserver) | undefined;
  readonly memory: ClientMemory;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A validated request, together with the services that execute it. */
export interface RestRequest<Query = unknown, Body = unknown, Params = unknown> extends RestServices {
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
  /** The request's credentials and audit record, which are passed to each operation on the store. */
  readonly call: CallContext;
  /** The key from the path or from `?key=`. Empty if the request has none. */
  readonly key: ByteString;
  readonly params: Params;
  readonly query: Query;
  readonly body: Body;
}

/** The response to a successful request. It has at most one of `json` and `bytes`. */
export interface Reply {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string | number | undefined>>;
  readonly json?: unknown;
  readonly bytes?: Buffer;
  /** The media type of `bytes`. The default is `application/octet-stream`. */
  readonly contentType?: string;
}

/** The OpenAPI description of a route's response with one HTTP status. */
export interface ResponseDescription {
  readonly description: string;
  /** The schema of the body. A schema with `.meta({ id })` becomes a named component. */
  readonly schema?: z.ZodType;
  /** The media type of the body. The default is `application/json` if there is a schema. */
  readonly contentType?: string;
  /** True if the response body is raw bytes instead of JSON for some requests. */
  readonly mayBeBytes?: boolean;
  /** Descriptions of the response headers, by name. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** A REST route: one HTTP method on one path, with its schemas, documentation and handler. */
export interface Route<Query = unknown, Body = unknown, Params = unknown> {
  /** A GET route also serves HEAD. */
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The path in OpenAPI syntax. A final `{key}` matches the rest of the path, and any other `{name}` one segment. */
  readonly path: string;
  /** The OpenAPI operation id, such as "getKey". */
  readonly id: string;
  /** The OpenAPI tag, such as "Keys", under which the API reference lists the route. */
  readonly tag: string;
  readonly summary: string;
  readonly description: string;
  /** The gRPC method whose policy applies to the request, and under which the metrics count it. */
  readonly rpc?: RpcPath;
  /** Replaces the policy of `rpc`. A route that has neither is open only to the root role. */
  readonly policy?: CallPolicy;
  /** The path parameters other than `{key}`, as a `z.object`. */
  readonly params?: z.ZodType<Params>;
  /**
   * The query options, as a `z.object` of booleans, integers and strings. The text of an option is converted to
   * its type before validation. Options that are not listed are rejected.
   */
  readonly query?: z.ZodType<Query>;
  /** Descriptions of the request headers that the handler reads, by name. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The schema of a JSON request body. An empty body is validated as `{}`. */
  readonly body?: z.ZodType<Body>;
  /** True if the handler validates the body itself. */
  readonly validatesBody?: boolean;
  /** The properties of the body in which a number is read as the string that the client wrote. */
  readonly textProperties?: ReadonlySet<string>;
  /** Selects the fields of the body that the audit log shows. By default it shows none, because they may be secret. */
  audited?(body: Body): object;
  /** The description of a request body that the handler reads itself, as raw bytes. */
  readonly rawBody?: string;
  /** The responses by status, apart from the errors that every route can return (see openapi.ts). */
  readonly responses: Readonly<Record<number, ResponseDescription>>;
  /** Descriptions of this route's own errors, by status. */
  readonly errors?: Readonly<Record<number, string>>;
  /** gRPC metadata that is added to the request's call. */
  readonly metadata?: Readonly<Record<string, string>>;
  /** Reports a failed request in the route's own format. Returns false if a problem document should be sent instead. */
  sendError?(req: IncomingMessage, res: ServerResponse, error: unknown, log: Logger): boolean;
  /**
   * Executes the request. A handler that streams its response writes to `res` itself, and resolves with undefined
   * when the response has ended.
   */
  handle(request: RestRequest<Query, Body, Params>): Promise<Reply | undefined>;
}

/** Returns `route` unchanged. It exists so that the types of the handler's request are inferred from the schemas. */
export function defineRoute<Query, Body, Params>(
  route: Route<Query, Body, Params>,
): Route<Query, Body, Params> {
  return route;
}
