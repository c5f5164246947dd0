import { constants } from "node:crypto";
import type { SecureContextOptions, SecureVersion } from "node:tls";

/** A certificate with those that lead to its authority, and its key, in PEM. */
export interface KeyPair {
  readonly cert: Buffer | string;
  readonly key: Buffer | string;
}

/** What may change while the process runs. */
export interface TlsMaterial extends KeyPair, Trust {
  /** Shown to servers that are dialled; undefined: the same as to those that come. */
  readonly dialling?: KeyPair | undefined;
}

/** What the certificates of clients and peers are verified against. */
export interface Trust {
  /** The trust anchors, in PEM. If undefined, Node's default roots are trusted. */
  readonly ca?: Buffer | undefined;
  /** Serial numbers of revoked certificates, as returned by `readRevocationList`. */
  readonly revoked?: ReadonlySet<string> | undefined;
}

/** The part of a {@link TlsSource} that is needed to verify certificates. */
export interface TrustSource {
  readonly rules: Partial<TlsRules>;
  readonly material: Trust;
}

/** What does not change before the next start. */
export interface TlsRules {
  /** Whoever connects must show a certificate that the authority has signed. */
  readonly isClientCertRequired: boolean;
  /** The certificate must have one of these as its common name; empty: any. */
  readonly allowedNames?: readonly string[];
  /** The certificate must be made out to one of these hosts or addresses; empty: to any. */
  readonly allowedHosts?: readonly string[];
  readonly versionMin?: SecureVersion;
  readonly versionMax?: SecureVersion;
  /** In OpenSSL's words; undefined: those that HTTP/2 allows (RFC 9113, appendix A). */
  readonly ciphers?: string | undefined;
  /** A certificate of the authority is enough for a member, whoever it is made out to (--peer-skip-client-san-verification). */
  readonly isAnyNameTaken?: boolean;
  /** Certificates are self-signed: nobody can tell whose they are, and traffic is only encrypted. */
  readonly isSelfSigned?: boolean;
}

/** With forward secrecy and authenticated encryption, the quicker ones first. */
const CIPHERS = [
  ...["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"],
  ...["AES128-GCM-SHA256", "AES256-GCM-SHA384", "CHACHA20-POLY1305"].flatMap((cipher) => [
    `ECDHE-ECDSA-${cipher}`,
    `ECDHE-RSA-${cipher}`,
  ]),
].join(":");

/** How either side of a connection speaks. */
export function protocolOf({ versionMin, versionMax, ciphers }: TlsRules): SecureContextOptions {
  return {
    minVersion: versionMin ?? "TLSv1.2",
    maxVersion: versionMax ?? "TLSv1.3",
    ciphers: ciphers ?? CIPHERS,
    // A second handshake could replace the verified certificate, and Node would still report the socket as authorized.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
  };
}

/** Where listeners and dialers get what they need for TLS: asked anew for each connection. */
export interface TlsSource {
  readonly rules: TlsRules;
  readonly material: TlsMaterial;
}
