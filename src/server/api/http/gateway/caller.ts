/**
 * Reads the credentials of a JSON gateway request, and keeps other web sites from using those that a browser
 * sends automatically.
 */

import type { IncomingMessage } from "node:http";
import { stampHeaderNames } from "../../../../lib/api/stamp.ts";
import { isCrossOrigin } from "../../../../lib/origin-check.ts";
import { verifiedCommonName } from "../../../../tls/index.ts";
import { isWebSocketHandshake } from "../io/upgrade.ts";

/**
 * Returns the common name of the client certificate of an HTTP request, whether the request arrived over
 * HTTP/1.1 or HTTP/2.
 */
export function commonNameOf({ socket }: IncomingMessage): string | undefined {
  return verifiedCommonName(socket) ?? (socket as { commonName?: string }).commonName;
}

/** Builds the call's metadata from the request's token, the headers of its stamp and its `Grpc-Metadata-*` headers. */
export function metadataOf(req: IncomingMessage): Map<string, string> {
  const metadata = new Map<string, string>();
  for (const [name, value] of Object.entries(req.headers)) {
    const key = name.startsWith("grpc-metadata-") ? name.slice("grpc-metadata-".length) : undefined;
    if (key !== undefined && value !== undefined) metadata.set(key, String(value));
  }
  const token = req.headers.authorization?.replace(/^Bearer /i, "") ?? webSocketTokenOf(req);
  if (token !== undefined) metadata.set("authorization", token);
  for (const name of stampHeaderNames) {
    if (req.headers[name] !== undefined) metadata.set(name, String(req.headers[name]));
  }
  return metadata;
}

/**
 * Returns the token from the subprotocols "Bearer, TOKEN" or from the cookie `token`. etcd accepts both, because
 * a browser cannot add an Authorization header to a WebSocket handshake. The cookie is ignored in a
 * cross-origin request.
 */
function webSocketTokenOf(req: IncomingMessage): string | undefined {
  if (!isWebSocketHandshake(req)) return undefined;
  const { "sec-websocket-protocol": protocols = "", cookie = "" } = req.headers;
  const offered = /^Bearer, *([^\s,]+)/.exec(protocols)?.[1];
  return offered ?? (isCrossOrigin(req) ? undefined : /(?:^|; *)token=([^;]+)/.exec(cookie)?.[1]);
}
