/** Parses and binds the listen address of `gateway` and `grpc-proxy`. */

import type { Server } from "node:net";
import { UsageError } from "../../lib/errors.ts";
import { bind } from "../../lib/bind.ts";

/**
 * Parses HOST:PORT, with an IPv6 address in brackets.
 * @throws UsageError if the text has another form.
 */
export function parseListenAddress(text: string): { readonly host: string; readonly port: number } {
  const [, host, port] = /^(\[[^\]]+\]|[^:]+):(\d{1,5})$/.exec(text) ?? [];
  if (host === undefined || Number(port) > 65_535) {
    throw new UsageError(`invalid address ${JSON.stringify(text)}`, "use HOST:PORT, such as 127.0.0.1:23790");
  }
  return { host: host.replace(/^\[|\]$/g, ""), port: Number(port) };
}

/**
 * Starts listening and returns the bound port, which the system chooses if `port` is 0. Rejects with the
 * system error, such as EADDRINUSE.
 */
export async function listenOn(server: Server, host: string, port: number): Promise<number> {
  await bind(server, { host, port });
  const address = server.address();
  return typeof address === "object" && address !== null ? address.port : port;
}
