import type { IncomingMessage, ServerResponse } from "node:http";
import { fromJson, hasWritten, httpRoutes } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { grpcCode, StatusError } from "../../../../lib/errors.ts";
import type { Log } from "../../../../lib/logger.ts";
import { verifiedCommonName } from "../../../../tls/index.ts";
import { timeoutMsOf } from "../../grpc/index.ts";
import { unreadAnswers } from "../../transport/response-budget.ts";
import { deadlineExceeded } from "../../transport/status.ts";
import type { MethodTable, UnaryHandler } from "../../transport/transport.ts";
import { sendBody, sendPlainError } from "../errors.ts";
import { readBody } from "../io/body.ts";
import { longJson } from "../io/chunked-json.ts";
import { jsonBytesMax } from "../keys/value-limit.ts";
import { GatewayCall, jsonText, sendStatus, statusOf } from "./gateway-call.ts";
import { GatewayStream } from "./gateway-stream.ts";
import { parsed } from "./json-splitter.ts";

export interface GatewayOptions {
  readonly methods: MethodTable;
  /** Of the largest message; its JSON may be half as large again. */
  readonly messageBytesMax: number;
  /** Whether a certificate tells gRPC who calls: not here, where it may be that of a proxy for many. */
  isCertificateUser(): boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/** etcd's words. */
const COMMON_NAME_IGNORED =
  "CommonName of client sending a request against gateway will be ignored and not used as expected";

/** Answers to writes, by their type. */
const writeAnswers: Readonly<Record<string, (message: Buffer) => boolean>> = {
  "etcdserverpb.PutResponse": () => true,
  "etcdserverpb.DeleteRangeResponse": () => true,
  "etcdserverpb.TxnResponse": hasWritten,
};

/** Creates etcd's JSON gateway, which serves every RPC as POST /v3/... by calling the gRPC handlers in this process. */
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
    readBody(req, res, bodyBytesMax)
      .then((body) => method.handle(fromJson(requestType, parsed(body) ?? {}), stream))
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
      readBody(req, res, jsonBytesMax(messageBytesMax)),
      call,
    );
    const json = await jsonOf(responseType, response, res, clock);
    if (!res.headersSent) sendBody(res, "application/json", json);
  } catch (error) {
    sendStatus(res, statusOf(error, log));
  }
}

/** Calls a unary handler. No variable holds the body, so that it can be collected while the call waits. */
function invoke(
  handle: UnaryHandler,
  type: string,
  body: Promise<Buffer>,
  call: GatewayCall,
): Promise<Buffer> {
  return body.then(
    (bytes) => handle(fromJson(type, parsed(bytes) ?? {}), call) as PromiseLike<Buffer> | Buffer,
  );
}

/**
 * What was written cannot be asked for in smaller parts: it is answered however long that is. Until then the message counts as what
 * waits over gRPC does: others that are long are not made meanwhile, where that is much. Rejects with StatusError.
 */
async function jsonOf(
  type: string,
  message: Buffer,
  res: ServerResponse,
  clock: Clock,
): Promise<string | Buffer> {
  if (writeAnswers[type]?.(message) !== true) return jsonText(type, message);
  unreadAnswers.add(message.length);
  try {
    return await longJson(type, message, clock, () => !res.destroyed && !res.headersSent);
  } finally {
    unreadAnswers.add(-message.length);
  }
}

function pathOf({ url = "" }: IncomingMessage): string {
  return url.replace(/\?.*$/s, "").replace(/^\/v3beta\//, "/v3/");
}

/** That of the client's certificate. A request over HTTP/2 comes on a stream in memory, which has it from its connection. */
function commonNameOf({ socket }: IncomingMessage): string | undefined {
  return verifiedCommonName(socket) ?? (socket as { commonName?: string }).commonName;
}
