/**
 * Binds listening sockets. Every server in this package listens through `bind`, so that its socket belongs to this
 * process. In a worker of `node:cluster`, Node would otherwise ask the primary process to create the socket, and would
 * share it with every worker that uses the same address.
 *
 * A host means what it means to Go's `net.Listen`, and therefore to etcd.
 */

import { lookup } from "node:dns/promises";
import { isIP, type ListenOptions, Server } from "node:net";

/** Number of connections that may wait to be accepted. With Node's 511, the rest of a burst waits a second to retry. */
const BACKLOG = 4_096;

/**
 * Makes `server` listen on an address, or take over the socket of another server. Rejects with the system
 * error if that fails. Later errors, such as a failure to accept a connection, go to `onError`, and are ignored
 * by default.
 */
export async function bind(
  server: Server,
  at: ListenOptions | Server,
  onError: (error: Error) => void = () => {},
): Promise<void> {
  const target = at instanceof Server ? at : { ...at, host: await addressOf(at.host), exclusive: true };
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen(target, BACKLOG, () => {
      server.off("error", reject).on("error", onError);
      resolve();
    });
  });
}

/**
 * Returns the IP address to bind. For a name such as localhost, IPv4 is preferred. For a wildcard of either family, the
 * result is undefined. Node then listens on both families, or on IPv4 if the kernel has no IPv6.
 */
async function addressOf(host = ""): Promise<string | undefined> {
  const bare = host.replace(/^\[(.*)\]$/, "$1");
  if (["", "0.0.0.0", "::"].includes(bare)) return undefined;
  if (isIP(bare) !== 0) return bare;
  const addresses = await lookup(bare, { all: true });
  return (addresses.find(({ family }) => family === 4) ?? addresses[0])?.address ?? bare;
}
