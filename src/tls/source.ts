/**
 * The TLS configuration that listeners and outgoing connections share. It consists of certificates, which can
 * be reloaded, and settings that are fixed at startup.
 */

import { constants } from "node:crypto";
import type { SecureContextOptions, SecureVersion } from "node:tls";

/** A certificate followed by its intermediates, and its private key, in PEM. */
export interface KeyPair {
  readonly cert: Buffer | string;
  readonly key: Buffer | string;
}

/**
 * The certificates, private keys and certificate revocation list that TLS uses. They can be reloaded while
 * the process runs.
 */
export interface TlsMaterial extends KeyPair, Trust {
  /** The client certificate for outgoing connections. If undefined, the server certificate is used. */
  readonly dialling?: KeyPair | undefined;
}

/**
 * The trusted CAs and the revocation list against which the certificates of clients and peers are verified.
 */
export interface Trust {
  /** The trust anchors, in PEM. If undefined, Node's default roots are trusted. */
  readonly ca?: Buffer | undefined;
  /** Serial numbers of the revoked certificates, from the certificate revocation list. */
  readonly revoked?: ReadonlySet<string> | undefined;
}

/** The part of a {@link TlsSource} that is needed to verify certificates. */
export interface TrustSource {
  readonly rules: Partial<TlsRules>;
  readonly material: Trust;
}

/** The TLS settings that change only with a restart. */
export interface TlsRules {
  /** If true, every client must present a certificate signed by a trusted CA. */
  readonly isClientCertRequired: boolean;
  /** Allowed common names of the other side's certificate. If empty, any name is allowed. */
  readonly allowedNames?: readonly string[];
  /**
   * Allowed host names and IP addresses. The other side's certificate must be valid for at least one of them.
   * If empty, any host is allowed.
   */
  readonly allowedHosts?: readonly string[];
  readonly versionMin?: SecureVersion;
  readonly versionMax?: SecureVersion;
  /** Cipher suites in OpenSSL's notation. The default is a set that HTTP/2 allows (RFC 9113, appendix A). */
  readonly ciphers?: string | undefined;
  /**
   * If true, any certificate signed by the CA identifies a member, regardless of its Subject Alternative
   * Names (--peer-skip-client-san-verification).
   */
  readonly isSanCheckSkipped?: boolean;
  /**
   * If true, this member uses a self-signed certificate and does not verify the other side's certificate.
   * Traffic is encrypted but not authenticated.
   */
  readonly isSelfSigned?: boolean;
}

/** Default cipher suites, in order of preference. All have forward secrecy and authenticated encryption. */
const CIPHERS = [
  "TLS_AES_128_GCM_SHA256",
  "TLS_AES_256_GCM_SHA384",
  "TLS_CHACHA20_POLY1305_SHA256",
  ...["AES128-GCM-SHA256", "AES256-GCM-SHA384", "CHACHA20-POLY1305"].flatMap((cipher) => [
    `ECDHE-ECDSA-${cipher}`,
    `ECDHE-RSA-${cipher}`,
  ]),
].join(":");

/** Returns the protocol versions, cipher suites and OpenSSL options for either side of a connection. */
export function protocolOptions({ versionMin, versionMax, ciphers }: TlsRules): SecureContextOptions {
  return {
    minVersion: versionMin ?? "TLSv1.2",
    maxVersion: versionMax ?? "TLSv1.3",
    ciphers: ciphers ?? CIPHERS,
    // Disable renegotiation. A second handshake could replace the verified certificate, and Node would still
    // report the socket as authorized.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
  };
}

/**
 * Supplies the TLS configuration to listeners and outgoing connections. The certificates are looked up for
 * each new connection, so that a reload takes effect.
 */
export interface TlsSource {
  readonly rules: TlsRules;
  readonly material: TlsMaterial;
}
