/**
 * Reads the Prometheus metrics and the clocks of members over HTTP, for the cluster monitor and for the
 * commands `doctor` and `version`.
 */

import { Agent as HttpAgent, get as httpGet, type IncomingMessage } from "node:http";
import { Agent as HttpsAgent, get as httpsGet } from "node:https";
import type { Endpoint, TlsOptions } from "../client/index.ts";
import { socketLookup } from "../lib/host-lookup.ts";
import { parseMetrics } from "../lib/metrics/metrics-parser.ts";
import { trustAnchorOptions } from "../lib/trust-anchors.ts";
import type { MemberMetrics } from "./model/cluster-sample.ts";

/** Maximum accepted length of a member's /metrics response, in characters. Real responses are far smaller. */
const responseSizeBytesMax = 16 * 1024 * 1024;

interface Page {
  readonly body: string;
  /** The value of the HTTP response's Date header. */
  readonly date: string | undefined;
}

/** Fetches /metrics from members over HTTP/1.1, keeping the connections open between requests. */
export class MetricsRequester {
  readonly #http = new HttpAgent({ keepAlive: true, maxSockets: 1 });
  readonly #https: HttpsAgent;
  readonly #isTls: boolean;

  constructor(tls: TlsOptions | undefined) {
    this.#isTls = tls !== undefined;
    this.#https = new HttpsAgent({
      keepAlive: true,
      maxSockets: 1,
      rejectUnauthorized: tls?.insecureSkipVerify !== true,
      ...trustAnchorOptions(tls?.ca),
      ...(tls?.cert === undefined ? {} : { cert: tls.cert }),
      ...(tls?.key === undefined ? {} : { key: tls.key }),
    });
  }

  /** Returns a member's metrics, or undefined on any failure or timeout, because metrics are optional. */
  async metrics(endpoint: Endpoint, timeoutMs: number): Promise<MemberMetrics | undefined> {
    const page = await this.#get(endpoint, "/metrics", timeoutMs);
    return page && parseMetrics(page.body);
  }

  /**
   * Returns the time on a member's clock in milliseconds since the Unix epoch, rounded down to a second, or
   * undefined on any failure or timeout.
   */
  async wallMs(endpoint: Endpoint, timeoutMs: number): Promise<number | undefined> {
    const wallMs = Date.parse((await this.#get(endpoint, "/version", timeoutMs))?.date ?? "");
    return Number.isNaN(wallMs) ? undefined : wallMs;
  }

  async #get({ name, target, secure }: Endpoint, path: string, timeoutMs: number): Promise<Page | undefined> {
    if (target.startsWith("unix:")) return undefined;
    const url = `${(secure ?? this.#isTls) ? "https" : "http"}://${name}${path}`;
    return new Promise((resolve) => {
      const signal = AbortSignal.timeout(Math.ceil(timeoutMs));
      const onResponse = (response: IncomingMessage): void => {
        response.setEncoding("utf8");
        let body = "";
        response.on("data", (chunk: string) => {
          body += chunk;
          if (body.length > responseSizeBytesMax) response.destroy();
        });
        response.on("end", () =>
          resolve(response.statusCode === 200 ? { body, date: response.headers.date } : undefined),
        );
        response.on("close", () => resolve(undefined));
        response.on("error", () => resolve(undefined));
      };
      const request = url.startsWith("https:")
        ? httpsGet(url, { agent: this.#https, signal, lookup: socketLookup }, onResponse)
        : httpGet(url, { agent: this.#http, signal, lookup: socketLookup }, onResponse);
      request.on("error", () => resolve(undefined));
    });
  }

  close(): void {
    this.#http.destroy();
    this.#https.destroy();
  }
}
