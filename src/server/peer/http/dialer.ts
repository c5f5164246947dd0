/** The HTTP client for requests to other members' peer URLs. */

import {
  type ClientRequest,
  request as httpRequest,
  type IncomingMessage,
  type OutgoingHttpHeaders,
} from "node:http";
import { Agent as HttpsAgent, request as httpsRequest } from "node:https";
import type { Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { connectTls, type TlsSource } from "../../../tls/index.ts";
import { DnsCache } from "./dns-cache.ts";

export interface DialRequest {
  /** A peer URL: scheme, host and port, or a Unix socket. */
  readonly url: string;
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly headers: OutgoingHttpHeaders;
}

const ERROR_BODY_BYTES_MAX = 1_024;
const NON_PRINTABLE_PATTERN = /[^\x20-\x7e]+/g;

/**
 * Starts HTTP requests to other members, using TLS for https and unixs URLs. Callers are responsible for
 * timeouts.
 */
export class Dialer {
  readonly #tls: TlsSource | undefined;
  readonly #dns = new DnsCache();

  constructor(tls: TlsSource | undefined) {
    this.#tls = tls;
  }

  /**
   * Starts an HTTP request to a peer, and throws if the URL is invalid. The caller must handle the "error"
   * event, end the request and enforce a timeout.
   */
  request(options: DialRequest): ClientRequest {
    const { url, method, path, headers } = options;
    const target = parsePeerUrl(url);
    const common = { ...target.address, method, path, headers, lookup: this.#dns.lookup };
    return target.isTls
      ? httpsRequest({ ...common, agent: tlsAgent(this.#tls) })
      : httpRequest({ ...common, agent: false });
  }
}

function tlsAgent(tls: TlsSource | undefined): HttpsAgent {
  const createConnection = (target: ConnectionOptions): Socket => connectTls(tls, target);
  return Object.assign(new HttpsAgent(), { createConnection });
}

/**
 * Parses a peer URL and throws if it is invalid. The URL may come from another member, so it is not assumed
 * to be valid.
 */
function parsePeerUrl(url: string): {
  readonly address: { readonly host: string } & ({ readonly port: number } | { readonly socketPath: string });
  readonly isTls: boolean;
} {
  const [, socketScheme, socketPath] = /^(unixs?):\/\/([^\s\0]{1,200})$/.exec(url) ?? [];
  if (socketPath !== undefined) {
    return { address: { host: "localhost", socketPath }, isTls: socketScheme === "unixs" };
  }
  const match = /^(https?):\/\/(\[[0-9a-fA-F:.]{2,45}\]|[\w.-]{1,253}):(\d{1,5})\/?$/.exec(url);
  const port = Number(match?.[3] ?? 0);
  if (match === null || port < 1 || port > 65_535) {
    throw new Error(`${JSON.stringify(url.slice(0, 200))} is not a URL of the form http://HOST:PORT`);
  }
  const host = (match[2] ?? "").replace(/^\[(.*)\]$/, "$1");
  return { address: { host, port }, isTls: match[1] === "https" };
}

/**
 * Reads the body of an error response for logging. The text is truncated, and non-printable characters are
 * replaced by spaces.
 */
export function readErrorBody(response: IncomingMessage, done: (text: string) => void): void {
  const parts: Buffer[] = [];
  let bytes = 0;
  let isDone = false;
  const finish = (): void => {
    if (isDone) return;
    isDone = true;
    const text = Buffer.concat(parts).subarray(0, ERROR_BODY_BYTES_MAX).toString("latin1");
    done(text.replaceAll(NON_PRINTABLE_PATTERN, " ").trim());
  };
  response.on("data", (chunk: Buffer) => {
    if (isDone) return;
    parts.push(chunk);
    bytes += chunk.length;
    if (bytes < ERROR_BODY_BYTES_MAX) return;
    finish();
    response.destroy();
  });
  response.on("error", finish);
  response.on("close", finish);
  response.on("end", finish);
}
