/**
 * Configures TLS servers: reloads their certificates, verifies client certificates, and logs rejected
 * connections as etcd does.
 */

import { constants } from "node:crypto";
import type { Server as NetServer, Socket } from "node:net";
import type { SecureContextOptions, Server, TLSSocket, TlsOptions } from "node:tls";
import type { Clock } from "../lib/clock.ts";
import type { LogFields, Logger } from "../lib/logger.ts";
import { acceptedSocketOf, allowPartialChains } from "../lib/node-internals.ts";
import { remoteAddressOf } from "../lib/remote-address.ts";
import { queueHandshakes } from "./handshake-queue.ts";
import { protocolOptions, type TlsSource, type Trust } from "./source.ts";
import { admitConnection } from "./verify-peer.ts";

/** Returns the options for creating a TLS or HTTPS server. Pass the server to `secureServer` afterwards. */
export function listeningOptions(source: TlsSource, handshakeMsMax: number): TlsOptions {
  return {
    ...contextOptions(source),
    handshakeTimeout: handshakeMsMax,
    requestCert: source.rules.isClientCertRequired,
    // `secureServer` verifies client certificates, because Node would close the connection without reporting
    // the reason.
    rejectUnauthorized: false,
  };
}

function contextOptions({ material, rules }: TlsSource): SecureContextOptions {
  const { cert, key, ca } = material;
  const { secureOptions = 0, ...protocol } = protocolOptions(rules);
  // Disable session tickets if client certificates are required. A resumed session does not include the
  // client's intermediate certificates, and one of those may be revoked.
  const noTickets = rules.isClientCertRequired ? constants.SSL_OP_NO_TICKET : 0;
  return { cert, key, ca, ...protocol, secureOptions: secureOptions | noTickets };
}

/**
 * The log message for a connection that is reset during the TLS handshake. Node clients do this when they
 * distrust the server's certificate, so the message starts with etcd's wording for a rejected certificate.
 */
const CLIENT_DISCONNECTED =
  "remote error: tls: bad certificate, or the client disconnected during the handshake for another reason";

/**
 * Maps each TLS server to its connections that have not finished the TLS handshake. Each connection is stored
 * with the CA certificates and the certificate revocation list that were in effect when it was accepted.
 */
const handshakesByServer = new WeakMap<NetServer, Map<Socket, Trust>>();

export interface SecureOptions {
  readonly source: TlsSource;
  /** The kind of listener, used in log messages. */
  readonly endpoint: "client" | "peer";
  readonly handshakeMsMax: number;
  /**
   * Tells a client why its certificate was rejected, and closes the connection. If this option is omitted,
   * the connection is closed without a reason.
   */
  readonly sendRejection?: (socket: TLSSocket, reason: string) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Prepares a TLS server. Call this before the server listens. The server then:
 *
 * - uses the latest certificates for each new connection;
 * - limits the bytes and the CPU time of unfinished handshakes;
 * - logs and closes rejected connections, without emitting "secureConnection" for them.
 */
export function secureServer<S extends Server>(server: S, options: SecureOptions): S {
  const { source, endpoint, sendRejection = (socket) => socket.destroy(), clock, log } = options;
  let { material } = source;
  if (material.ca !== undefined) allowPartialChains(server);
  const handshakes = new Map<Socket, Trust>();
  handshakesByServer.set(server, handshakes);
  server.prependListener("connection", (socket: Socket) => {
    // Reading the address makes Node cache it, so that it can still be logged after the client has
    // disconnected.
    void socket.remoteAddress;
    if (source.material === material) return;
    material = source.material;
    server.setSecureContext(contextOptions(source));
    if (material.ca !== undefined) allowPartialChains(server);
  });
  const logRejection = (socket: TLSSocket, reason: string): void =>
    log.warn(`rejected connection on ${endpoint} endpoint`, { ...fieldsOf(socket), error: reason });
  const accept = server.listeners("secureConnection");
  server.removeAllListeners("secureConnection");
  server.on("secureConnection", (socket: TLSSocket) => {
    const tcpSocket = acceptedSocketOf(socket);
    const handshakeTrust = handshakes.get(tcpSocket) ?? {};
    handshakes.delete(tcpSocket);
    const { isClientCertRequired } = source.rules;
    const rejection = isClientCertRequired ? admitConnection(socket, source, handshakeTrust) : undefined;
    if (rejection === undefined) {
      for (const listener of accept) listener.call(server, socket);
      return;
    }
    logRejection(socket, rejection);
    socket.on("error", () => {});
    sendRejection(socket, rejection);
  });
  // The default listener of an HTTPS server would try to send an HTTP error response, which waits for the
  // handshake to complete.
  server.removeAllListeners("tlsClientError");
  server.on("tlsClientError", (error, socket) => {
    logRejection(socket, reasonOf(error));
    socket.destroy();
  });
  // This listener is added after the handshake queue is installed, so it runs when a connection is accepted,
  // not when its handshake begins.
  return queueHandshakes(server, clock, options.handshakeMsMax).on("connection", (socket: Socket) => {
    handshakes.set(socket, source.material);
    socket.once("close", () => handshakes.delete(socket));
  });
}

/** Closes the connections of `server` whose TLS handshake has not completed, so that a shutdown does not wait for them. */
export function abortHandshakes(server: NetServer): void {
  for (const socket of handshakesByServer.get(server)?.keys() ?? []) socket.destroy();
}

/**
 * Returns the log text for a handshake error: OpenSSL's reason without its source location, in etcd's wording
 * for the common cases.
 */
function reasonOf({ code, reason, message }: NodeJS.ErrnoException & { readonly reason?: string }): string {
  if (code === "ECONNRESET") return CLIENT_DISCONNECTED;
  if (reason === undefined) return message;
  if (/^(http request|wrong version number)$/.test(reason)) {
    return "tls: first record does not look like a TLS handshake";
  }
  const [, alert] = /\balert (.*)/.exec(reason) ?? [];
  return alert === undefined ? `tls: ${reason}` : `remote error: tls: ${alert}`;
}

/** Returns the log fields that describe a connection, with the same names as in etcd's log. */
function fieldsOf(socket: TLSSocket & { readonly servername?: string | false | null }): LogFields {
  // The TCP socket keeps the remote address after the connection has closed.
  const accepted = acceptedSocketOf(socket);
  const remoteAddress = remoteAddressOf(accepted) ?? "";
  const { servername } = socket;
  const host = remoteAddress.includes(":") ? `[${remoteAddress}]` : remoteAddress;
  const fields = { "remote-addr": `${host}:${accepted.remotePort ?? ""}`, "server-name": servername || "" };
  const names = socket.getPeerCertificate()?.subjectaltname?.split(", ");
  if (names === undefined) return fields;
  const of = (kind: string): string[] =>
    names.filter((name) => name.startsWith(kind)).map((name) => name.slice(kind.length));
  return { ...fields, "ip-addresses": of("IP Address:"), "dns-names": of("DNS:") };
}
