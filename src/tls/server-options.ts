import { constants } from "node:crypto";
import type { Server as NetServer, Socket } from "node:net";
import type { SecureContext, SecureContextOptions, Server, TLSSocket, TlsOptions } from "node:tls";
import type { Clock } from "../lib/clock.ts";
import type { Log, LogFields } from "../lib/logger.ts";
import { queueHandshakes } from "./handshake-queue.ts";
import { protocolOf, type TlsSource, type Trust } from "./source.ts";
import { admitConnection } from "./verify-peer.ts";

/** What a TLS or HTTPS server is made with, before `secure` takes it over. */
export function listeningOptions(source: TlsSource, handshakeMsMax: number): TlsOptions {
  return {
    ...contextOptions(source),
    handshakeTimeout: handshakeMsMax,
    requestCert: source.rules.isClientCertRequired,
    // `secure` judges: Node would close the connection without saying why.
    rejectUnauthorized: false,
  };
}

function contextOptions({ material, rules }: TlsSource): SecureContextOptions {
  const { cert, key, ca } = material;
  const { secureOptions = 0, ...protocol } = protocolOf(rules);
  // A resumed session does not include the client's intermediate certificates, and one of those may be revoked.
  const noTickets = rules.isClientCertRequired ? constants.SSL_OP_NO_TICKET : 0;
  return { cert, key, ca, ...protocol, secureOptions: secureOptions | noTickets };
}

/** Clients that Node runs say no word about a certificate that they do not trust. The first words are those of etcd's log. */
const LEFT =
  "remote error: tls: bad certificate, or the other side left during the handshake for another reason";

/** For each server, the connections whose handshake has not completed, with the material at the time they were accepted. */
const handshakesByServer = new WeakMap<NetServer, Map<Socket, Trust>>();

export interface SecureOptions {
  readonly source: TlsSource;
  /** For the log. */
  readonly endpoint: "client" | "peer";
  readonly handshakeMsMax: number;
  /** Tells whose certificate is not taken why, and closes the connection; undefined: it is only closed. */
  readonly sayGoodbye?: (socket: TLSSocket, reason: string) => void;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Has a server that does not listen yet take its certificates from `source` for each new connection, begin one handshake at a time
 * (tls/handshake-queue.ts), and hand on only those connections that may stay. The others are closed and logged.
 */
export function secure<S extends Server>(server: S, options: SecureOptions): S {
  const { source, endpoint, sayGoodbye = (socket) => socket.destroy(), clock, log } = options;
  let { material } = source;
  allowPartialChains(server, material);
  const handshakes = new Map<Socket, Trust>();
  handshakesByServer.set(server, handshakes);
  server.prependListener("connection", (socket: Socket) => {
    // Node remembers it from now on, also when the other side has left.
    void socket.remoteAddress;
    if (source.material === material) return;
    material = source.material;
    server.setSecureContext(contextOptions(source));
    allowPartialChains(server, material);
  });
  const note = (socket: TLSSocket, reason: string): void =>
    log.warn(`rejected connection on ${endpoint} endpoint`, { ...fieldsOf(socket), error: reason });
  const accept = server.listeners("secureConnection");
  server.removeAllListeners("secureConnection");
  server.on("secureConnection", (socket: AcceptedSocket) => {
    const tcpSocket = socket._parent ?? socket;
    const handshakeTrust = handshakes.get(tcpSocket) ?? {};
    handshakes.delete(tcpSocket);
    const { isClientCertRequired } = source.rules;
    const objection = isClientCertRequired ? admitConnection(socket, source, handshakeTrust) : undefined;
    if (objection === undefined) {
      for (const listener of accept) listener.call(server, socket);
      return;
    }
    note(socket, objection);
    socket.on("error", () => {});
    sayGoodbye(socket, objection);
  });
  // An HTTPS server would answer in plain text, and wait for the end of the handshake to do so.
  server.removeAllListeners("tlsClientError");
  server.on("tlsClientError", (error, socket) => {
    note(socket, reasonOf(error));
    socket.destroy();
  });
  // A listener that is added after the queue runs when the connection is accepted, not when its handshake begins.
  return queueHandshakes(server, clock, options.handshakeMsMax).on("connection", (socket: Socket) => {
    handshakes.set(socket, source.material);
    socket.once("close", () => handshakes.delete(socket));
  });
}

/** Closes the connections of `server` whose TLS handshake has not completed, so that a shutdown does not wait for them. */
export function abortHandshakes(server: NetServer): void {
  for (const socket of handshakesByServer.get(server)?.keys() ?? []) socket.destroy();
}

/** Makes every certificate in the CA file a trust anchor. `tls.Server` does not pass `allowPartialTrustChain` to its context. */
function allowPartialChains(server: Server, { ca }: Trust): void {
  if (ca === undefined) return;
  (
    server as Server & { readonly _sharedCreds: SecureContext }
  )._sharedCreds.context.setAllowPartialTrustChain();
}

/** OpenSSL's reason, without the place in its sources, and worded as in etcd's log where that is often looked for. */
function reasonOf({ code, reason, message }: NodeJS.ErrnoException & { readonly reason?: string }): string {
  if (code === "ECONNRESET") return LEFT;
  if (reason === undefined) return message;
  if (/^(http request|wrong version number)$/.test(reason)) {
    return "tls: first record does not look like a TLS handshake";
  }
  const [, alert] = /\balert (.*)/.exec(reason) ?? [];
  return alert === undefined ? `tls: ${reason}` : `remote error: tls: ${alert}`;
}

/** `_parent`: the connection below; only its address outlives it. */
type AcceptedSocket = TLSSocket & { readonly servername?: string | false | null; readonly _parent?: Socket };

/** As etcd names them. */
function fieldsOf(socket: AcceptedSocket): LogFields {
  const { remoteAddress = "", remotePort } = socket._parent ?? socket;
  const { servername } = socket;
  const host = remoteAddress.includes(":") ? `[${remoteAddress}]` : remoteAddress;
  const fields = { "remote-addr": `${host}:${remotePort ?? ""}`, "server-name": servername || "" };
  const names = socket.getPeerCertificate()?.subjectaltname?.split(", ");
  if (names === undefined) return fields;
  const of = (kind: string): string[] =>
    names.filter((name) => name.startsWith(kind)).map((name) => name.slice(kind.length));
  return { ...fields, "ip-addresses": of("IP Address:"), "dns-names": of("DNS:") };
}
