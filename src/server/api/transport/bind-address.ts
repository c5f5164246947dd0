/** Chooses the IP address on which a client listener binds. */

import { lookup } from "node:dns/promises";
import { isIP, type ListenOptions } from "node:net";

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
