import { constants } from "node:crypto";
import type { Socket } from "node:net";
import type { SecureContextOptions, Server, TLSSocket, TlsOptions } from "node:tls";
import type { Clock } from "../lib/clock.ts";
import { queueHandshakes } from "../lib/handshake-queue.ts";
import type { Log, LogFields } from "../lib/log.ts";
import { objectionToClient, recordIdentity } from "./admission.ts";
import { protocolOf, type TlsSource } from "./source.ts";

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
 * (lib/handshake-queue.ts), and hand on only those connections that may stay. The others are closed and logged.
 */
export function secure<S extends Server>(server: S, options: SecureOptions): S {
  const { source, endpoint, sayGoodbye = (socket) => socket.destroy(), clock, log } = options;
  let { material } = source;
  server.prependListener("connection", (socket: Socket) => {
    // Node remembers it from now on, also when the other side has left.
    void socket.remoteAddress;
    if (source.material === material) return;
    material = source.material;
    server.setSecureContext(contextOptions(source));
  });
  const note = (socket: TLSSocket, reason: string): void =>
    log.warn(`rejected connection on ${endpoint} endpoint`, { ...fieldsOf(socket), error: reason });
  const accept = server.listeners("secureConnection");
  server.removeAllListeners("secureConnection");
  server.on("secureConnection", (socket) => {
    const objection = objectionToClient(socket, source);
    if (objection === undefined) {
      recordIdentity(socket);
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
  return queueHandshakes(server, clock, options.handshakeMsMax);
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
