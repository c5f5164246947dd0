/**
 * Tracks open TLS connections, so that they can be closed when a new CA file or CRL no longer accepts their
 * certificates.
 */

import type { DetailedPeerCertificate, TLSSocket } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../lib/clock.ts";
import { IntMap } from "../lib/collections/int-map.ts";
import { validateChain } from "./chain.ts";
import type { Trust, TrustSource } from "./source.ts";

interface OpenConnection {
  readonly socket: TLSSocket;
  readonly certificate: DetailedPeerCertificate;
}

const connectionsBySource = new WeakMap<TrustSource, IntMap<OpenConnection>>();
let lastId = 0;

/** Registers a verified connection for {@link closeRejectedConnections} until it closes. */
export function trackConnection(source: TrustSource, connection: OpenConnection): void {
  const connections = connectionsBySource.get(source) ?? new IntMap<OpenConnection>();
  connectionsBySource.set(source, connections);
  const id = ++lastId;
  connections.set(id, connection);
  connection.socket.once("close", () => connections.delete(id));
}

export function isSameTrust(left: Trust, right: Trust): boolean {
  return left === right || isDeepStrictEqual([left.ca, left.revoked], [right.ca, right.revoked]);
}

/**
 * Closes the accepted and dialled connections of `source` that its current CA and CRL reject. Call this after replacing the
 * source's material. It checks one connection per event-loop iteration, because each check verifies signatures.
 *
 * @param previous the material that was replaced
 * @returns the number of connections that were closed
 */
export async function closeRejectedConnections(
  source: TrustSource,
  previous: Trust,
  clock: Clock,
): Promise<number> {
  if (isSameTrust(source.material, previous)) return 0;
  let closed = 0;
  for (const { socket, certificate } of connectionsBySource.get(source)?.values() ?? []) {
    await new Promise<void>((resolve) => clock.defer(resolve));
    if (socket.destroyed || validateChain(certificate, source.material) === undefined) continue;
    socket.destroy();
    closed++;
  }
  return closed;
}
