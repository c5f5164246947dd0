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

/**
 * Tracks a verified TLS connection until it closes, so that its certificate can be checked again when the CA
 * file or CRL changes.
 */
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
 * Closes the incoming and outgoing TLS connections whose certificates the current CA file and CRL reject.
 * Call this after reloading those files. It checks one connection per event-loop iteration, because verifying
 * signatures is slow.
 *
 * @param previous the CA certificates and CRL from before the reload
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
