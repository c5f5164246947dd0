/** Wraps the handling of a REST request in authentication, audit logging and metrics. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { stampHeaderNames } from "../../../../lib/api/stamp.ts";
import { type GrpcCode, grpcCode, RequestError, StatusError } from "../../../../lib/errors.ts";
import { silentLogger } from "../../../../lib/logger.ts";
import { isCrossOrigin } from "../../../../lib/origin-check.ts";
import { finishAudit } from "../../dispatch/audit.ts";
import { type RpcPath, rpcByPath } from "../../dispatch/rpc-table.ts";
import { isAnonymous, noteOf, operationOf, unverifiedNameOf } from "../../origin.ts";
import type { CallPolicy } from "../../request-guard.ts";
import type { CallContext, TransportObserver } from "../../transport/transport.ts";
import { HttpError, sendBody, toHttpError } from "../errors.ts";
import { commonNameOf } from "../gateway/caller.ts";
import { GatewayCall } from "../gateway/gateway-call.ts";
import { ProblemError } from "./problem.ts";
import type { Reply, RestRequest, RestServices, Route } from "./route.ts";

const rootOnly: CallPolicy = { access: "root", servedBy: "voters" };

const unobserved: TransportObserver = { started() {}, received() {}, sent() {}, handled() {} };

/**
 * Admits a request under the policy of its route, runs `handle` and sends its reply. Rejects, without responding,
 * if a step fails. `handle` receives the limit on the size of the request, in bytes.
 * The metrics count the request only if its route has an `rpc`.
 */
export async function runCall(
  services: RestServices,
  {
    rpc,
    policy = rpc === undefined ? rootOnly : rpcByPath[rpc],
    metadata: routeMetadata = {},
  }: Pick<Route, "rpc" | "policy" | "metadata">,
  req: IncomingMessage,
  res: ServerResponse,
  handle: (call: CallContext, requestBytesMax: number) => Promise<Reply | undefined>,
): Promise<void> {
  const metadata = new Map(Object.entries(routeMetadata));
  const call: GatewayCall & CallContext = new GatewayCall(req, res, {
    path: rpc ?? "",
    metadata,
    timeoutMs: undefined,
    memory: services.memory,
    // A browser presents its certificate for any page, so a page of another origin must bring a token.
    commonName:
      services.config.isGatewayCertificateUser && !isCrossOrigin(req) ? commonNameOf(req) : undefined,
    observer: rpc === undefined ? unobserved : services.observer,
  });
  call.audit = services.audit?.(`${req.method} ${withoutSecrets(req.url ?? "")}`, call.peer);
  const finished = Promise.withResolvers<void>();
  call.holdUntil(finished.promise);
  // The audit record is written when the operation ends, whether or not the client is still connected.
  try {
    const { authorization } = req.headers;
    if (authorization !== undefined && services.operations.node.authorizer.users.isEnabled)
      metadata.set("token", await tokenOf(authorization, services, call));
    const { requestSizeBytesMax } = services.config;
    const bytesMax = (await services.operations.guard.admit(policy, call)) ?? requestSizeBytesMax;
    for (const name of stampHeaderNames) {
      if (req.headers[name] !== undefined) metadata.set(name, String(req.headers[name]));
    }
    // An invalid header is rejected before the first step of a request that takes several, such as a put with a TTL.
    noteOf(call);
    operationOf(call);
    if (isAnonymous(call, services.operations.node.authorizer.users)) unverifiedNameOf(call);
    const reply = await handle(call, Math.min(bytesMax, requestSizeBytesMax));
    call.finish(grpcCode.ok);
    if (reply !== undefined) sendReply(res, reply);
    call.audit?.finish({ status: res.statusCode });
  } catch (error) {
    call.finish(grpcCodeOf(error));
    call.audit?.finish({ status: toHttpError(error, silentLogger).status });
    const isDenied = error instanceof RequestError && error.code === "permissionDenied";
    if (!isDenied || policy.access !== "root") throw error;
    throw new ProblemError(
      403,
      "permission-denied",
      error.message,
      "send the request as a user that has the root role",
    );
  } finally {
    finished.resolve();
  }
}

/**
 * Starts to record a request's work as a call of a gRPC method, in the audit log and in traces. It replaces
 * `call.audit`. The returned function ends the record.
 */
export function recordAs(path: RpcPath, { call, audit, tracer }: RestRequest): (code: GrpcCode) => void {
  const endSpan = tracer?.(path)(call);
  const entry = audit?.(path, call.peer);
  call.audit = entry;
  return (code) => {
    if (entry !== undefined) finishAudit(entry, rpcByPath[path].kind, code);
    endSpan?.(code);
  };
}

/** Hides the values of options such as `?password=`. No route accepts them, but a client may send them by mistake. */
function withoutSecrets(url: string): string {
  return url.replace(/([?&](?:password|token|access_token|authorization)=)[^&]*/gi, "$1REDACTED");
}

/** Returns the token in an Authorization header. Basic credentials are exchanged for a new token. */
async function tokenOf(authorization: string, services: RestServices, call: CallContext): Promise<string> {
  const basic = /^Basic(?: +(.*))?$/i.exec(authorization);
  if (basic === null) return authorization.replace(/^Bearer +/i, "");
  const text = Buffer.from(basic[1] ?? "", "base64").toString("utf8");
  const colon = text.indexOf(":");
  if (colon < 0) {
    throw new ProblemError(
      401,
      "unauthenticated",
      "the Basic credentials are malformed: they contain no colon",
      "send NAME:PASSWORD in base64, for example with curl --user NAME:PASSWORD",
    );
  }
  return await logIn(services, text.slice(0, colon), text.slice(colon + 1), call);
}

/** Verifies a password and returns a new token. Rejects with `authFailed` also if the user has no password. */
export async function logIn(
  { operations }: RestServices,
  name: string,
  password: string,
  call: CallContext,
  isUnique = false,
): Promise<string> {
  try {
    return await operations.credentials.authenticate(name, password, call, isUnique);
  } catch (error) {
    call.audit?.setRequest({ name: operations.credentials.nameToLog(name) });
    if (
      error instanceof RequestError &&
      error.kind === "unavailable" &&
      error.code !== "stopped" &&
      operations.node.leaderId === 0n
    ) {
      throw new ProblemError(
        503,
        "no-leader",
        "cannot verify the password: this member sees no quorum",
        'retry in a moment; if this continues, start the stopped members, or run "metastore doctor"',
      );
    }
    const hasNoPassword = operations.node.authorizer.users.user(name)?.hasNoPassword === true;
    throw error instanceof StatusError && hasNoPassword ? new RequestError("authFailed") : error;
  }
}

function sendReply(res: ServerResponse, { status, headers = {}, json, bytes, contentType }: Reply): void {
  res.statusCode = status;
  for (const [name, value] of Object.entries(headers)) if (value !== undefined) res.setHeader(name, value);
  if (bytes !== undefined) sendBody(res, contentType ?? "application/octet-stream", bytes);
  else if (json !== undefined) sendBody(res, "application/json", `${JSON.stringify(json)}\n`);
  else res.end();
}

/** Returns the status code under which the metrics count a failed request. */
function grpcCodeOf(error: unknown): GrpcCode {
  if (error instanceof RequestError || error instanceof StatusError) return error.grpc;
  if (!(error instanceof HttpError)) return grpcCode.unknown;
  // Over gRPC, a missing key and a failed comparison are successful calls.
  if (error.status === 404 || error.status === 412) return grpcCode.ok;
  if (error.status === 401) return grpcCode.unauthenticated;
  return error.status === 503 ? grpcCode.unavailable : grpcCode.invalidArgument;
}
