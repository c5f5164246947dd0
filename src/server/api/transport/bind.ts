/** Helpers for binding listening sockets. */

import { lookup } from "node:dns/promises";
import { isIP, type ListenOptions, type Server } from "node:net";

/**
 * Makes `server` listen on an address, or take over the socket of another server. Rejects with the system
 * error if that fails. Later errors, such as a failure to accept a connection, go to `onError`.
 */
export function bind(
  server: Server,
  at: ListenOptions | Server,
  onError: (error: Error) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(at, () => {
      server.off("error", reject).on("error", onError);
      resolve();
    });
  });
}

/**
 * Resolves `host` to the address to bind. An empty host means all interfaces. If a name has several
 * addresses, IPv4 is preferred, as in Go.
 */
export async function addressOf(host: string): Promise<Pick<ListenOptions, "host">> {
  const bare = host.startsWith("[") && host.endsWith("]") ? host.slice(1, -1) : host;
  if (bare === "") return {};
  if (isIP(bare) !== 0) return { host: bare };
  const addresses = await lookup(bare, { all: true });
  const chosen = addresses.find((address) => address.family === 4) ?? addresses[0];
  return { host: chosen?.address ?? bare };
}
