/** Outgoing TLS connections from the server, such as those to peers. */

import { isIP } from "node:net";
import { type ConnectionOptions, connect, type TLSSocket } from "node:tls";
import { trustAnchorOptions, validateServerIdentity } from "../lib/trust-anchors.ts";
import { explainRejection } from "./incompatibilities.ts";
import { protocolOptions, type TlsSource } from "./source.ts";
import { admitConnection } from "./verify-peer.ts";

/**
 * Opens a TLS connection with the current certificates of `source`. If the server's certificate is rejected,
 * the socket is destroyed with an error before any data is sent. If `source` is undefined, no client
 * certificate is presented and Node's default root CAs are trusted.
 *
 * `options` must not contain a TLS session to resume, because Node would not verify the certificate again.
 */
export function connectTls(source: TlsSource | undefined, options: ConnectionOptions): TLSSocket {
  const { host = "localhost" } = options;
  const common = {
    ...options,
    servername: isIP(host) === 0 ? host : "",
    checkServerIdentity: validateServerIdentity,
  };
  if (source === undefined) return connect({ ...common, minVersion: "TLSv1.2" });
  const { material, rules } = source;
  const { cert, key } = material.dialling ?? material;
  const rejectUnauthorized = rules.isSelfSigned !== true;
  const socket = connect({
    ...common,
    cert,
    key,
    rejectUnauthorized,
    ...trustAnchorOptions(material.ca),
    ...protocolOptions(rules),
  });
  if (!rejectUnauthorized) return socket;
  // Node discards the certificate when it rejects it, which happens in its own listener for this event.
  socket.prependOnceListener("secure", () => {
    const certificate = socket.getPeerCertificate(true);
    socket.prependOnceListener("error", (error) => {
      const explanation = socket.authorized
        ? undefined
        : explainRejection(certificate, material.ca, "server");
      if (explanation !== undefined) error.message += `; ${explanation}`;
    });
  });
  return socket.once("secureConnect", () => {
    const reason = admitConnection(socket, source, material);
    if (reason !== undefined) socket.destroy(new Error(reason));
  });
}
