/** Serves health checks and metrics on --listen-metrics-urls while a member with --rejoin waits for its peers. */

import type { RequestListener } from "node:http";
import { admitOrigin } from "../../lib/origin-check.ts";
import { HttpServer } from "../api/http/index.ts";
import { ClientMemory, ConnectionLimiter, metricsConnectionsMax } from "../api/index.ts";
import type { StartContext } from "../bootstrap/index.ts";
import { descriptorsMax } from "../util/fd-limit.ts";

/**
 * Opens the metrics ports, and resolves with a function that closes them. The member is alive, so that it is not
 * restarted, but it is not ready.
 */
export async function openWaitingPorts(
  { config, metrics, tls, connectionClock: clock, log }: StartContext,
  reason: () => string,
): Promise<() => Promise<void>> {
  const listener: RequestListener = (request, response) => {
    if (!admitOrigin(request, response, config.originPolicy)) return;
    const send = (status: number, body: string, type = "text/plain; charset=utf-8"): void =>
      void response.writeHead(status, { "Content-Type": type }).end(body);
    const path = request.url?.split("?", 1)[0];
    if (path === "/livez") send(200, "ok\n");
    else if (path !== "/metrics") send(503, `waiting for the other members: ${reason()}\n`);
    else {
      metrics.render().then(
        (page) => send(200, page, metrics.contentType),
        (error: unknown) => send(500, `${error}\n`),
      );
    }
  };
  const memory = new ClientMemory({
    bytesMax: config.memory.clientBytes,
    messageBytesMax: config.messageBytesMax,
    responseBytesMax: config.memory.responseBytesMax,
    isAuthEnabled: () => false,
    clock,
    log,
  });
  const connectionLimiter = new ConnectionLimiter(metricsConnectionsMax(descriptorsMax()), clock, log, "any");
  const shared = { listener, bodyBytesMax: 0, connectionLimiter, memory, clock, log };
  const servers = config.metricsListeners.map(
    ({ host, port, path, isTls }) =>
      new HttpServer({
        ...shared,
        address: path === undefined ? { host, port, reusePort: config.isPortReused } : { path },
        tls: isTls ? tls.client : undefined,
      }),
  );
  const close = async (): Promise<void> => void (await Promise.all(servers.map((each) => each.close(0))));
  try {
    for (const server of servers) await server.listen();
  } catch (error) {
    await close();
    throw error;
  }
  return close;
}
