/** Builds the TLS credentials of the client's gRPC channels. */

import { isIP } from "node:net";
import { createSecureContext } from "node:tls";
import { CallCredentials, ChannelCredentials, credentials } from "@grpc/grpc-js";
import { trustAnchorOptions, validateServerIdentity } from "../../lib/trust-anchors.ts";
import type { ClientClock } from "../clock.ts";
import { publishRetry } from "../diagnostics.ts";
import { checkTls, type ResolvedOptions, type TlsOptions } from "../options.ts";
import { CredentialSource } from "./credential-source.ts";
import type { SecureConnector } from "./observed-credentials.ts";

/** The part of a grpc-js TLS connector that holds the server name (SNI). It is private to grpc-js. */
interface NamingConnector {
  readonly connectionOptions: { servername?: string };
}

/**
 * Returns the TLS credentials for the client's gRPC channels.
 *
 * @param closed - A signal that is aborted when the client's connections are closed.
 */
export function tlsCredentials({ tls, clock }: ResolvedOptions, closed: AbortSignal): ChannelCredentials {
  return typeof tls === "function" ? new RotatingCredentials(tls, clock, closed) : fixedCredentials(tls);
}

/** Credentials that call the application's function before each TLS handshake. */
class RotatingCredentials extends ChannelCredentials {
  readonly #source: CredentialSource<ChannelCredentials>;

  constructor(supply: () => TlsOptions | Promise<TlsOptions>, clock: ClientClock, closed: AbortSignal) {
    super();
    // Creating the credentials also detects a certificate that was read together with the key of another.
    const load = async (): Promise<ChannelCredentials> => fixedCredentials(checkTls(await supply()));
    this.#source = new CredentialSource("tls", load, clock, closed);
  }

  override _isSecure(): boolean {
    return true;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(
    ...args: Parameters<ChannelCredentials["_createSecureConnector"]>
  ): SecureConnector {
    return {
      connect: async (socket) => {
        const { value, failure } = await this.#source.get();
        if (failure !== undefined) publishRetry("/tls", 0, () => failure.toError(args[0].path));
        if (socket.destroyed) throw new Error("the socket was closed");
        return value._createSecureConnector(...args).connect(socket);
      },
      waitForReady: async () => undefined,
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => undefined,
    };
  }
}

/**
 * Returns credentials for settings that do not change. Unlike the default credentials of grpc-js, they omit the server
 * name (SNI) if the host is an IP address, as RFC 6066 requires. The server's certificate is still verified
 * against that address.
 */
function fixedCredentials(tls: TlsOptions | undefined): ChannelCredentials {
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
