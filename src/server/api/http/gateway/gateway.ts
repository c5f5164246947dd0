/**
 * etcd's JSON gateway (grpc-gateway). It translates `POST /v3/...` requests to protobuf, calls the same
 * handlers as the gRPC server, and translates the responses back to JSON.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { fromJson, httpRoutes, jsonChunks, toJson } from "../../../../codec/index.ts";
import { grpcCode, StatusError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Logger } from "../../../../lib/logger.ts";
import { isCrossOrigin } from "../../../../lib/origin-check.ts";
import type { Config } from "../../../config/index.ts";
import { timeoutMsOf } from "../../grpc/index.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { Operations } from "../../operations.ts";
import type { MethodHandler, MethodTable, TransportObserver } from "../../transport/transport.ts";
import { sendBody, sendPlainError } from "../errors.ts";
import { readBodyForParsing } from "../io/body.ts";
import { LARGE_BYTES } from "../io/chunked-json.ts";
import { isWebSocketHandshake } from "../io/upgrade.ts";
import { jsonBytesMax } from "../io/value-limit.ts";
import { requestMemoryOf } from "../request-limit.ts";
import { commonNameOf } from "./caller.ts";
import { GatewayCall, type GatewayCallOptions, sendStatus, statusOf } from "./gateway-call.ts";
import { GatewayStream, type GatewayStreamOptions } from "./gateway-stream.ts";
import { parseBody } from "./json-splitter.ts";
import { sendLargeResponse } from "./large-response.ts";
import { acceptWebSocket } from "./websocket.ts";

export interface GatewayOptions {
  readonly methods: MethodTable;
  readonly operations: Operations;
  readonly config: Config;
  /**
   * Records gateway calls in the metrics. It is shared with the gRPC server, so that both kinds of call
   * appear in the same metrics.
   */
  readonly observer: TransportObserver;
  readonly memory: ClientMemory;
  readonly log: Logger;
}

/**
 * etcd's error text for a JSON gateway request that is rejected because its client certificate has a common
 * name.
 */
const COMMON_NAME_IGNORED =
  "CommonName of client sending a request against gateway will be ignored and not used as expected";

/** A request that has been matched to its gRPC method. */
interface RoutedRequest extends GatewayCallOptions {
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
  /** Protobuf type names of the request and response messages. */
  readonly requestType: string;
  readonly responseType: string;
  /** Maximum size of a request message in JSON, in bytes. */
  readonly messageBytesMax: number;
  readonly log: Logger;
}

export type GatewayHandler = (req: IncomingMessage, res: ServerResponse) => void | Promise<void>;

type UnaryMethod = Extract<MethodHandler, { readonly kind: "unary" }>;
type StreamingMethod = Exclude<MethodHandler, { readonly kind: "unary" }>;

/**
 * Creates etcd's JSON gateway, which serves RPCs as POST /v3/... by calling the gRPC handlers in this
 * process. Streaming RPCs are also served over WebSocket.
 */
export function createGateway(options: GatewayOptions): GatewayHandler {
  const { methods, operations, config, observer, memory, log } = options;
  // --gateway-cert-auth is off by default, because a certificate may belong to a proxy that serves many users.
  const acceptsCertificateUser = config.isGatewayCertificateUser;
  const messageBytesMax = jsonBytesMax(config.messageBytesMax);

  return (req, res) => {
    const isCertificateUser = config.isCertificateUser && operations.node.authorizer.users.isEnabled;
    if (!acceptsCertificateUser && isCertificateUser && commonNameOf(req))
      return sendPlainError(res, 400, COMMON_NAME_IGNORED);
    const [path = "", requestType = "", responseType = ""] = httpRoutes[pathOf(req)] ?? [];
    const method = methods.get(path);
    if (method === undefined) return sendStatus(res, { code: grpcCode.notFound, text: "Not Found" });
    const isWebSocket = isWebSocketHandshake(req) && method.kind !== "unary";
    if (req.method !== "POST" && !isWebSocket)
      return sendStatus(res, { code: grpcCode.unimplemented, text: "Method Not Allowed" });
    const { "grpc-timeout": timeout } = req.headers;
    const timeoutMs = timeout === undefined ? undefined : timeoutMsOf(String(timeout));
    if (timeoutMs === "malformed")
      return sendStatus(res, { code: grpcCode.invalidArgument, text: `invalid grpc-timeout: ${timeout}` });
    // A browser presents its certificate for any page, so a page of another origin must bring a token.
    const commonName = acceptsCertificateUser && !isCrossOrigin(req) ? commonNameOf(req) : undefined;
    const routed: RoutedRequest = {
      req,
      res,
      path,
      requestType,
      responseType,
      timeoutMs,
      commonName,
      messageBytesMax,
      observer,
      memory,
      log,
    };
    const served =
      method.kind === "unary"
        ? serveUnary(routed, method)
        : isWebSocket
          ? serveWebSocket(routed, method)
          : serveStream(routed, method);
    requestMemoryOf(res)?.holdUntil(served);
    return served;
  };
}

/** Runs a unary call and sends its response or its error. */
async function serveUnary(routed: RoutedRequest, method: UnaryMethod): Promise<void> {
  const { req, res, responseType: type, memory, log } = routed;
  const call = new GatewayCall(req, res, routed);
  try {
    const bytesMax = await admit(routed, method, call);
    // The request is not kept in a variable, so it can be garbage-collected while the handler runs.
    const message = await readRequest(routed, call, bytesMax).then(
      (request) => method.handle(request, call) as PromiseLike<Buffer> | Buffer,
    );
    if (res.headersSent || res.destroyed) return;
    call.countSent(message);
    call.finish(grpcCode.ok);
    if (message.length < LARGE_BYTES)
      sendBody(res, "application/json", JSON.stringify(toJson(type, message)));
    else await sendLargeResponse(res, { json: jsonChunks(type, message), message, memory });
  } catch (error) {
    const status = statusOf(req, error, log);
    call.finish(status.code);
    sendStatus(res, status);
  }
}

/** Checks a call from its headers, and returns its limit on the size of a request message in JSON, in bytes. */
async function admit(routed: RoutedRequest, method: MethodHandler, call: GatewayCall): Promise<number> {
  const bytesMax = await method.admit?.(call);
  return Math.min(routed.messageBytesMax, jsonBytesMax(bytesMax ?? Number.POSITIVE_INFINITY));
}

/** Reads a request body that holds one message, and converts it to protobuf. */
async function readRequest(routed: RoutedRequest, call: GatewayCall, bytesMax: number): Promise<Buffer> {
  const { req, res, requestType, memory } = routed;
  const body = await readBodyForParsing(req, res, bytesMax, memory);
  return call.countReceived(fromJson(requestType, parseBody(body) ?? {}));
}

/** Runs a streaming call over the bodies of an HTTP request and its response. */
async function serveStream(routed: RoutedRequest, method: StreamingMethod): Promise<void> {
  const context = new GatewayCall(routed.req, routed.res, routed);
  const { messageBytesMax, rejection } = await admitStream(routed, method, context);
  if (routed.res.headersSent || routed.res.destroyed) return;
  const stream = openStream({ ...routed, messageBytesMax, context });
  if (rejection !== undefined) stream.end(rejection);
  else if (method.kind === "duplex") startDuplex(stream, method.handle);
  else
    readRequest(routed, context, messageBytesMax)
      .then((request) => method.handle(request, stream))
      .catch((error: Error) => stream.end(error));
}

/** Checks a streaming call. A rejection is returned, because the client expects it as a message of the stream. */
async function admitStream(
  routed: RoutedRequest,
  method: StreamingMethod,
  call: GatewayCall,
): Promise<{ readonly messageBytesMax: number; readonly rejection?: Error }> {
  try {
    return { messageBytesMax: await admit(routed, method, call) };
  } catch (error) {
    return { messageBytesMax: limits.anonymousRequestBytesMax, rejection: error as Error };
  }
}

/** Accepts a WebSocket handshake and runs a streaming call over the connection. */
async function serveWebSocket(routed: RoutedRequest, method: StreamingMethod): Promise<void> {
  const { req, res } = routed;
  const context = new GatewayCall(req, res, routed);
  const { messageBytesMax, rejection } = await admitStream(routed, method, context);
  if (res.headersSent || res.destroyed) return;
  await acceptWebSocket(req, { ...routed, messageBytesMax }, (body) => {
    const stream = openStream({ ...routed, req: body, res: body, messageBytesMax, context });
    if (rejection !== undefined) return stream.end(rejection);
    if (method.kind === "duplex") return startDuplex(stream, method.handle);
    // The first message is the request, and later ones are ignored.
    let isStarted = false;
    stream.onMessage((request) => {
      if (isStarted) return;
      isStarted = true;
      method.handle(request, stream);
    });
  });
}

function openStream(options: GatewayStreamOptions): GatewayStream {
  const stream = new GatewayStream(options);
  options.context.sendError = ({ code, text }) => stream.end(new StatusError(code, text));
  return stream;
}

function startDuplex(stream: GatewayStream, handle: (stream: GatewayStream) => void): void {
  try {
    handle(stream);
  } catch (error) {
    stream.end(error as Error);
  }
}

function pathOf({ url = "" }: IncomingMessage): string {
  return url.replace(/\?.*$/s, "").replace(/^\/v3beta\//, "/v3/");
}
