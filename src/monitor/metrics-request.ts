/**
 * Downloads the Prometheus metrics of members for the cluster monitor, which supplies the data of the
 * terminal dashboard.
 */

import { Agent as HttpAgent, get as httpGet, type IncomingMessage } from "node:http";
import { Agent as HttpsAgent, get as httpsGet } from "node:https";
import type { TlsOptions } from "../client/index.ts";
import { trustAnchorOptions } from "../lib/trust-anchors.ts";

/** Maximum accepted length of a member's /metrics response, in characters. Real responses are far smaller. */
const responseSizeBytesMax = 16 * 1024 * 1024;

/** Fetches /metrics from members over HTTP/1.1, keeping the connections open between requests. */
export class MetricsRequester {
  readonly #http = new HttpAgent({ keepAlive: true, maxSockets: 1 });
  readonly #https: HttpsAgent;

  constructor(tls: TlsOptions | undefined) {
    this.#https = new HttpsAgent({
      keepAlive: true,
      maxSockets: 1,
      rejectUnauthorized: tls?.insecureSkipVerify !== true,
      ...trustAnchorOptions(tls?.ca),
      ...(tls?.cert === undefined ? {} : { cert: tls.cert }),
      ...(tls?.key === undefined ? {} : { key: tls.key }),
    });
  }

  /** Returns the response body, or undefined on any failure or timeout, because metrics are optional. */
  request(url: string, timeoutMs: number): Promise<string | undefined> {
    return new Promise((resolve) => {
      const signal = AbortSignal.timeout(timeoutMs);
      const onResponse = (response: IncomingMessage): void => {
        response.setEncoding("utf8");
        let body = "";
        response.on("data", (chunk: string) => {
          body += chunk;
          if (body.length > responseSizeBytesMax) response.destroy();
        });
        response.on("end", () => resolve(response.statusCode === 200 ? body : undefined));
        response.on("close", () => resolve(undefined));
        response.on("error", () => resolve(undefined));
      };
      const request = url.startsWith("https:")
        ? httpsGet(url, { agent: this.#https, signal }, onResponse)
        : httpGet(url, { agent: this.#http, signal }, onResponse);
      request.on("error", () => resolve(undefined));
    });
  }

  close(): void {
    this.#http.destroy();
    this.#https.destroy();
  }
}
