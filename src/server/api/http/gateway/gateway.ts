/**
 * etcd's JSON gateway (grpc-gateway). It translates `POST /v3/...` requests to protobuf, calls the same
 * handlers as the gRPC server, and translates the responses back to JSON.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { fromJson, hasWritten, httpRoutes } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { grpcCode, StatusError } from "../../../../lib/errors.ts";
import type { Logger } from "../../../../lib/logger.ts";
import { verifiedCommonName } from "../../../../tls/index.ts";
import { timeoutMsOf } from "../../grpc/index.ts";
import { responseBudgetOf } from "../../transport/response-budget.ts";
import { deadlineExceeded } from "../../transport/status.ts";
import type { MethodTable, UnaryHandler } from "../../transport/transport.ts";
import { sendBody, sendPlainError } from "../errors.ts";
import { readBody } from "../io/body.ts";
import { chunkedJson } from "../io/chunked-json.ts";
import { jsonBytesMax } from "../keys/value-limit.ts";
import { GatewayCall, jsonText, sendStatus, statusOf } from "./gateway-call.ts";
import { GatewayStream } from "./gateway-stream.ts";
import { parseBody } from "./json-splitter.ts";

export interface GatewayOptions {
  readonly methods: MethodTable;
  /**
   * The gRPC server's size limit for a request message, in bytes. The JSON gateway's limit for a JSON request
   * is 1.5 times this value.
   */
  readonly messageBytesMax: number;
  /**
   * Returns whether the server identifies gRPC users by their client certificates. The JSON gateway never
   * identifies users that way, because a certificate may belong to a proxy that serves many users.
   */
  isCertificateUser(): boolean;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * etcd's error text for a JSON gateway request that is rejected because its client certificate has a common
 * name.
 */
const COMMON_NAME_IGNORED =
  "CommonName of client sending a request against gateway will be ignored and not used as expected";

/**
 * Maps the response types of Put, DeleteRange and Txn to a function that returns whether a response came from
 * a write rather than a read.
 */
const isWriteResponse: Readonly<Record<string, (message: Buffer) => boolean>> = {
  "etcdserverpb.PutResponse": () => true,
  "etcdserverpb.DeleteRangeResponse": () => true,
  "etcdserverpb.TxnResponse": hasWritten,
};

/**
 * Creates etcd's JSON gateway, which serves RPCs as POST /v3/... by calling the gRPC handlers in this
 * process.
 */
export function createGateway(options: GatewayOptions): (req: IncomingMessage, res: ServerResponse) => void {
  const { methods, messageBytesMax, clock, log } = options;
  const bodyBytesMax = jsonBytesMax(messageBytesMax);

  return (req, res) => {
    if (options.isCertificateUser() && commonNameOf(req))
      return sendPlainError(res, 400, COMMON_NAME_IGNORED);
    const route = httpRoutes[pathOf(req)];
    const [path = "", requestType = "", responseType = ""] = route ?? [];
    const method = methods.get(path);
    if (method === undefined) return sendStatus(res, { code: grpcCode.notFound, text: "Not Found" });
    if (req.method !== "POST")
      return sendStatus(res, { code: grpcCode.unimplemented, text: "Method Not Allowed" });
    const { "grpc-timeout": timeout } = req.headers;
    const timeoutMs = timeout === undefined ? undefined : timeoutMsOf(String(timeout));
    if (timeoutMs === "malformed")
      return sendStatus(res, { code: grpcCode.invalidArgument, text: `invalid grpc-timeout: ${timeout}` });
    let expire = (): void => sendStatus(res, deadlineExceeded);
    const call = new GatewayCall(req, res, timeoutMs, clock, () => expire());
    if (method.kind === "unary") {
      void serveUnary({ req, res, call }, method.handle, { requestType, responseType }, options);
      return;
    }
    const types = { requestType, responseType, messageBytesMax: bodyBytesMax };
    const stream = new GatewayStream({ req, res, context: call, ...types, clock, log });
    expire = () => stream.end(new StatusError(deadlineExceeded.code, deadlineExceeded.text));
    if (method.kind === "duplex") {
      try {
        method.handle(stream);
      } catch (error) {
        stream.end(error as Error);
      }
      return;
    }
    readBody(req, res, bodyBytesMax, clock)
      .then((body) => method.handle(fromJson(requestType, parseBody(body) ?? {}), stream))
      .catch((error: Error) => stream.end(error));
  };
}

/** Runs a unary call and sends its response or its error. */
async function serveUnary(
  { req, res, call }: { req: IncomingMessage; res: ServerResponse; call: GatewayCall },
  handle: UnaryHandler,
  { requestType, responseType }: { requestType: string; responseType: string },
  { messageBytesMax, clock, log }: GatewayOptions,
): Promise<void> {
  try {
    const response = await invoke(
      handle,
      requestType,
      readBody(req, res, jsonBytesMax(messageBytesMax), clock),
      call,
    );
    const json = await jsonOf(responseType, response, res, clock);
    if (!res.headersSent) sendBody(res, "application/json", json);
  } catch (error) {
    sendStatus(res, statusOf(error, log));
  }
}

/**
 * Parses a JSON request body and passes it to a unary gRPC handler. The body is not kept in a variable, so it
 * can be garbage-collected while the handler runs.
 */
function invoke(
  handle: UnaryHandler,
  type: string,
  body: Promise<Buffer>,
  call: GatewayCall,
): Promise<Buffer> {
  return body.then(
    (bytes) => handle(fromJson(type, parseBody(bytes) ?? {}), call) as PromiseLike<Buffer> | Buffer,
  );
}

/**
 * Converts a unary gRPC response to JSON. Rejects with StatusError if the response is too large.
 *
 * The response to a call that puts or deletes keys is exempt from the size limit, because the client cannot
 * repeat the write in smaller parts. While such a response is being converted, it counts towards the server's
 * memory limit for responses that clients have not read yet.
 */
async function jsonOf(
  type: string,
  message: Buffer,
  res: ServerResponse,
  clock: Clock,
): Promise<string | Buffer> {
  if (isWriteResponse[type]?.(message) !== true) return jsonText(type, message);
  responseBudgetOf(clock).add(message.length);
  try {
    return await chunkedJson(type, message, clock, () => !res.destroyed && !res.headersSent);
  } finally {
    responseBudgetOf(clock).add(-message.length);
  }
}

function pathOf({ url = "" }: IncomingMessage): string {
  return url.replace(/\?.*$/s, "").replace(/^\/v3beta\//, "/v3/");
}

/**
 * Returns the common name of the client certificate. A request over HTTP/2 arrives on an in-memory stream
 * that carries the name from its connection.
 */
function commonNameOf({ socket }: IncomingMessage): string | undefined {
  return verifiedCommonName(socket) ?? (socket as { commonName?: string }).commonName;
}
