/**
 * Detects that a server's certificate is untrusted, so that a watch can fail instead of reconnecting forever.
 */

import { ChannelCredentials } from "@grpc/grpc-js";

/** Node's error codes for an untrusted certificate. Other TLS errors say nothing about the certificate. */
const untrustedCodes = new Set([
  "CERT_HAS_EXPIRED",
  "CERT_NOT_YET_VALID",
  "CERT_REJECTED",
  "CERT_REVOKED",
  "CERT_SIGNATURE_FAILURE",
  "CERT_UNTRUSTED",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "ERR_TLS_CERT_ALTNAME_INVALID",
  "HOSTNAME_MISMATCH",
  "INVALID_CA",
  "INVALID_PURPOSE",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
]);

type SecureConnector = ReturnType<ChannelCredentials["_createSecureConnector"]>;

/**
 * Wraps channel credentials and records whether handshakes accepted the server's certificate. The methods
 * with a leading underscore are required by the abstract class of grpc-js, whose version is pinned in
 * package.json.
 */
export class ObservedCredentials extends ChannelCredentials {
  /** True if the last handshake rejected the server's certificate and no earlier handshake accepted one. */
  isServerUntrusted = false;
  #wasTrusted = false;
  readonly #credentials: ChannelCredentials;

  constructor(credentials: ChannelCredentials) {
    super();
    this.#credentials = credentials;
  }

  override _isSecure(): boolean {
    return this.#credentials._isSecure();
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(
    ...args: Parameters<ChannelCredentials["_createSecureConnector"]>
  ): SecureConnector {
    const connector = this.#credentials._createSecureConnector(...args);
    return {
      connect: (socket) => {
        const connected = connector.connect(socket);
        connected.then(
          () => {
            this.#wasTrusted = true;
            this.isServerUntrusted = false;
          },
          ({ code }: NodeJS.ErrnoException) => {
            this.isServerUntrusted = !this.#wasTrusted && untrustedCodes.has(code ?? "");
          },
        );
        return connected;
      },
      waitForReady: () => connector.waitForReady(),
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy(),
    };
  }
}
