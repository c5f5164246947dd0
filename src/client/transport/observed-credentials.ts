import { ChannelCredentials } from "@grpc/grpc-js";

/** Node's codes for a certificate that it does not trust; other errors of TLS say nothing of it. */
const objections = new Set([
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
 * Other credentials, which know whether the server's certificate was found good. The names with an underscore are what the
 * abstract class of grpc-js asks for; its version is fixed in package.json.
 */
export class ObservedCredentials extends ChannelCredentials {
  /** Whether the server's certificate was objected to last, and never found good. */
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
            this.isServerUntrusted = !this.#wasTrusted && objections.has(code ?? "");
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
