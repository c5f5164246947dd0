import type { Server } from "node:net";
import { UsageError } from "../../lib/errors.ts";

/** HOST:PORT, an IPv6 address in brackets. Throws UsageError. */
export function parseListenAddress(text: string): { readonly host: string; readonly port: number } {
  const [, host, port] = /^(\[[^\]]+\]|[^:]+):(\d{1,5})$/.exec(text) ?? [];
  if (host === undefined || Number(port) > 65_535) {
    throw new UsageError(`${JSON.stringify(text)} is no address`, "write it as HOST:PORT: 127.0.0.1:23790");
  }
  return { host: host.replace(/^\[|\]$/g, ""), port: Number(port) };
}

/** Rejects with the system's error (EADDRINUSE); answers the port, which is another one for port 0. */
export function listenOn(server: Server, host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ host, port }, () => {
      const address = server.address();
      resolve(typeof address === "object" && address !== null ? address.port : port);
    });
  });
}
