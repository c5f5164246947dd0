/** Builds the TLS credentials of the client's gRPC channels. */

import { isIP } from "node:net";
import { createSecureContext } from "node:tls";
import { type ChannelCredentials, credentials } from "@grpc/grpc-js";
import { trustAnchorOptions, validateServerIdentity } from "../../lib/trust-anchors.ts";
import type { TlsOptions } from "../options.ts";

/** The part of a grpc-js TLS connector that holds the server name (SNI). It is private to grpc-js. */
interface NamingConnector {
  readonly connectionOptions: { servername?: string };
}

/**
 * Returns TLS credentials for a gRPC channel. Unlike the default credentials of grpc-js, they omit the server
 * name (SNI) if the host is an IP address, as RFC 6066 requires. The server's certificate is still verified
 * against that address.
 */
export function tlsCredentials(tls: TlsOptions | undefined): ChannelCredentials {
  const made = createCredentials(tls ?? {});
  const create = made._createSecureConnector.bind(made);
  made._createSecureConnector = (target, ...given) => {
    const connector = create(target, ...given);
    const host = target.path.replace(/:\d+$/, "").replace(/^\[|\]$/g, "");
    if (isIP(host) !== 0) delete (connector as unknown as NamingConnector).connectionOptions.servername;
    return connector;
  };
  return made;
}

function createCredentials(tls: TlsOptions): ChannelCredentials {
  const [ca, cert, key] = [tls.ca, tls.cert, tls.key].map((pem) =>
    pem === undefined ? undefined : Buffer.from(pem),
  );
  const verification = {
    rejectUnauthorized: tls.insecureSkipVerify !== true,
    checkServerIdentity: validateServerIdentity,
  };
  // createSsl() supplies gRPC's default roots and rejects half of a key pair, but it cannot trust an intermediate CA.
  if (ca === undefined || (cert === undefined) !== (key === undefined)) {
    return credentials.createSsl(ca, key, cert, verification);
  }
  const ciphers = process.env["GRPC_SSL_CIPHER_SUITES"];
  const context = createSecureContext({ cert, key, ciphers, ...trustAnchorOptions(ca) });
  return credentials.createFromSecureContext(context, verification);
}
