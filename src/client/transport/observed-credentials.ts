/**
 * Detects that a server's certificate is untrusted, so that a watch can fail instead of reconnecting forever.
 */

import { ChannelCredentials } from "@grpc/grpc-js";

/** The TLS error codes of Node that the client takes to mean that the server's certificate is untrusted. */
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

export type SecureConnector = ReturnType<ChannelCredentials["_createSecureConnector"]>;

/**
 * Wraps gRPC channel credentials to record whether the client accepted the server's certificate in each TLS
 * handshake. It implements internal methods of grpc-js, so package.json pins the version of that library.
 */
export class ObservedCredentials extends ChannelCredentials {
  /**
   * True if the client rejected the server's certificate in the last TLS handshake and has never accepted a
   * certificate from this server.
   */
  isServerUntrusted = false;
  /** The error of the last TLS handshake, or undefined if that handshake succeeded. */
  handshakeError: Error | undefined;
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
            this.handshakeError = undefined;
          },
          (error: NodeJS.ErrnoException) => {
            this.handshakeError = error;
            this.isServerUntrusted = !this.#wasTrusted && untrustedCodes.has(error.code ?? "");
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
