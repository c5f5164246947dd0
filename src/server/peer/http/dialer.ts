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
import { HostLookup } from "./dns-cache.ts";

export interface DialRequest {
  /** A peer URL: scheme, host and port, or a Unix socket. */
  readonly url: string;
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly headers: OutgoingHttpHeaders;
}

const REFUSAL_BYTES_MAX = 1_024;
const TEXT_PATTERN = /[^\x20-\x7e]+/g;

/** Begins HTTP requests to other members, over TLS where their URL says so. Sets no timers: callers do. */
export class Dialer {
  readonly #tls: TlsSource | undefined;
  readonly #hosts = new HostLookup();

  constructor(tls: TlsSource | undefined) {
    this.#tls = tls;
  }

  /** Throws Error when the URL cannot be dialled. The caller handles "error", ends the request and limits its time. */
  request(options: DialRequest): ClientRequest {
    const { url, method, path, headers } = options;
    const target = parsePeerUrl(url);
    const common = { ...target.address, method, path, headers, lookup: this.#hosts.lookup };
    return target.isTls
      ? httpsRequest({ ...common, agent: tlsAgent(this.#tls) })
      : httpRequest({ ...common, agent: false });
  }
}

function tlsAgent(tls: TlsSource | undefined): HttpsAgent {
  const createConnection = (target: ConnectionOptions): Socket => connectTls(tls, target);
  return Object.assign(new HttpsAgent(), { createConnection });
}

/** Throws Error: MemberUpdate takes any text for a URL. */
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
    throw new Error(`${JSON.stringify(url.slice(0, 200))} is no URL of the form http://HOST:PORT`);
  }
  const host = (match[2] ?? "").replace(/^\[(.*)\]$/, "$1");
  return { address: { host, port }, isTls: match[1] === "https" };
}

/** The text of an answer that refuses, in printable characters and cut to a length fit for logs. */
export function readRefusal(response: IncomingMessage, done: (text: string) => void): void {
  const parts: Buffer[] = [];
  let bytes = 0;
  let isDone = false;
  const finish = (): void => {
    if (isDone) return;
    isDone = true;
    const text = Buffer.concat(parts).subarray(0, REFUSAL_BYTES_MAX).toString("latin1");
    done(text.replaceAll(TEXT_PATTERN, " ").trim());
  };
  response.on("data", (chunk: Buffer) => {
    if (isDone) return;
    parts.push(chunk);
    bytes += chunk.length;
    if (bytes < REFUSAL_BYTES_MAX) return;
    finish();
    response.destroy();
  });
  response.on("error", finish);
  response.on("close", finish);
  response.on("end", finish);
}
