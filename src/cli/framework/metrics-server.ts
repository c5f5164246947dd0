/** Serves the Prometheus metrics of a command that runs as a service. */

import { createServer, type Server } from "node:http";
import { Flags } from "@oclif/core";
import { hostAndPortOf } from "../../lib/addresses.ts";
import { bind } from "../../lib/bind.ts";
import { UsageError } from "../../lib/errors.ts";
import { guardServer } from "../../lib/exceptions/guard-server.ts";
import type { Logger } from "../../lib/logger.ts";
import { admitOrigin, defaultOriginPolicy } from "../../lib/origin-check.ts";

const METRICS_CONNECTIONS_MAX = 64;
const METRICS_IDLE_TIMEOUT_MS = 10_000;

export const metricsAddressFlag = Flags.string({
  description: "Serve Prometheus metrics at /metrics on this address.",
  helpValue: "<host:port>",
});

/** The part of the server's `MetricsRegistry` that a scrape needs. */
interface Registry {
  readonly contentType: string;
  collectProcessMetrics(): void;
  render(): Promise<string>;
}

/** Listens on the value of {@link metricsAddressFlag}, if there is one. */
export async function serveMetrics(
  metrics: Registry,
  address: string | undefined,
  log: Logger,
): Promise<Server | undefined> {
  if (address === undefined) return undefined;
  const { host, port } = parseListenAddress(address);
  metrics.collectProcessMetrics();
  const server = createServer((request, response) => {
    if (!admitOrigin(request, response, defaultOriginPolicy)) return;
    if (request.url?.split("?")[0] !== "/metrics") return void response.writeHead(404).end();
    metrics.render().then(
      (text) => response.writeHead(200, { "content-type": metrics.contentType }).end(text),
      () => response.writeHead(500).end(),
    );
  });
  guardServer(server, log);
  server.maxConnections = METRICS_CONNECTIONS_MAX;
  server.timeout = METRICS_IDLE_TIMEOUT_MS;
  await bind(server, { host, port }).catch((error: Error) => {
    throw new UsageError(`cannot listen: ${error.message}`, "choose another --metrics-addr");
  });
  return server;
}

/**
 * Parses HOST:PORT or PORT, which is on the loopback interface. An empty host means all interfaces.
 * @throws UsageError if the text has another form.
 */
function parseListenAddress(text: string): { readonly host: string; readonly port: number } {
  const { host = "127.0.0.1", port } = hostAndPortOf(text) ?? {};
  if (port === undefined || port > 65_535) {
    throw new UsageError(`invalid address ${JSON.stringify(text)}`, "use HOST:PORT, such as 127.0.0.1:23790");
  }
  return { host, port };
}
