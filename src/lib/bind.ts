/**
 * Binds listening sockets. Every server in this package listens through `bind`, so that its socket belongs to this
 * process. In a worker of `node:cluster`, Node would otherwise ask the primary process to create the socket, and would
 * share it with every worker that uses the same address.
 */

import { type ListenOptions, Server } from "node:net";

/** Number of connections that may wait to be accepted. With Node's 511, the rest of a burst waits a second to retry. */
const BACKLOG = 4_096;

/**
 * Makes `server` listen on an address, or take over the socket of another server. Rejects with the system
 * error if that fails. Later errors, such as a failure to accept a connection, go to `onError`, and are ignored
 * by default.
 */
export function bind(
  server: Server,
  at: ListenOptions | Server,
  onError: (error: Error) => void = () => {},
): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(at instanceof Server ? at : { ...at, exclusive: true }, BACKLOG, () => {
      server.off("error", reject).on("error", onError);
      resolve();
    });
  });
}
