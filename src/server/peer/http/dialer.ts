/** The HTTP client for requests to other members' peer URLs. */

import {
  type ClientRequest,
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
} from "node:http";
import { Agent as HttpsAgent, request as httpsRequest } from "node:https";
import type { Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import type { Clock } from "../../../lib/clock.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { connectTls, type TlsSource } from "../../../tls/index.ts";
import { peerLimits } from "../limits.ts";
import { DnsCache } from "./dns-cache.ts";

export interface DialRequest {
  /** A peer URL: scheme, host and port, or a Unix socket. */
  readonly url: string;
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly headers: OutgoingHttpHeaders;
  readonly signal?: AbortSignal | undefined;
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
    const { url, method, path, headers, signal } = options;
    const target = parsePeerUrl(url);
    const common = { ...target.address, method, path, headers, signal, lookup: this.#dns.lookup };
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

/** Makes a request and reads the whole response. Rejects on a timeout, a connection error or a body that is too large. */
export function fetchText(
  dialer: Dialer,
  options: DialRequest,
  timeoutMs: number,
  clock: Clock,
): Promise<{ readonly status: number; readonly headers: IncomingHttpHeaders; readonly body: string }> {
  return new Promise((resolve, reject) => {
    const request = dialer.request(options);
    const timer = clock.after(timeoutMs, () =>
      request.destroy(new Error(`no response within ${timeoutMs} ms`)),
    );
    request.on("error", reject);
    request.on("close", () => {
      timer.cancel();
      reject(new Error("the connection was closed"));
    });
    request.on("response", (response) => {
      response.on("error", reject);
      readBody(response).then(
        (body) => resolve({ status: response.statusCode ?? 0, headers: response.headers, body }),
        (error: Error) => {
          reject(error);
          request.destroy();
        },
      );
    });
    request.end();
  });
}

async function readBody(response: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > peerLimits.membersBytesMax)
      throw new DecodeError(
        `the peer's member list is too large: the limit is ${peerLimits.membersBytesMax} bytes`,
      );
    parts.push(chunk);
  }
  return Buffer.concat(parts).toString("utf8");
}

/** Prepares text from a peer for logging, by replacing non-printable characters with spaces. */
export function printable(text: string): string {
  return text.replaceAll(NON_PRINTABLE_PATTERN, " ").trim();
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
    done(printable(text));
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
