/**
 * Builds the TLS options that say which CA certificates to trust and which host names a certificate covers. The
 * client library, the CLI and the server share them so that they accept the same certificates.
 */

import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { ConnectionOptions, PeerCertificate } from "node:tls";

/**
 * Returns the TLS options that verify a server as etcd does. Every certificate in `ca` is a trust anchor, whereas by default
 * OpenSSL accepts only chains that end in a self-signed root. If `ca` is undefined, Node's default roots are trusted.
 */
export function trustAnchorOptions(ca: string | Buffer | undefined): ConnectionOptions {
  return {
    checkServerIdentity: validateServerIdentity,
    ...(ca === undefined ? {} : { ca, allowPartialTrustChain: true }),
  };
}

/**
 * Returns an error if the certificate is not valid for `host` (a name or an IP address), and undefined
 * otherwise.
 *
 * The rules are etcd's, which differ from Node's in three ways. The common name is ignored. A wildcard must be
 * the whole first label. One label after the wildcard is enough, as in `*.store`.
 */
export function validateServerIdentity(host: string, certificate: PeerCertificate): Error | undefined {
  const address = host.replace(/^\[(.*)\]$/, "$1");
  const names = certificate.subjectaltname;
  // Node quotes a name that contains special characters and escapes its commas, so splitting is safe.
  const isValid =
    isIP(address) === 0
      ? names?.split(", ").some((name) => name.startsWith("DNS:") && matchesHost(name.slice(4), host))
      : new X509Certificate(certificate.raw).checkIP(address.replace(/%.*/, "")) !== undefined;
  if (isValid === true) return undefined;
  const reason =
    names === undefined
      ? `it has no subjectAltName extension, and the common name is ignored; reissue it with ${host} in subjectAltName`
      : `its subjectAltName is ${names}; connect with one of those names, or reissue the certificate with ${host} in subjectAltName`;
  const error = new Error(`the certificate is not valid for ${host}: ${reason}`);
  return Object.assign(error, { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
}

function matchesHost(pattern: string, host: string): boolean {
  const name = host.toLowerCase().replace(/\.$/, "");
  if (!pattern.startsWith("*.")) return [name, host.toLowerCase()].includes(pattern.toLowerCase());
  return /^\w[\w-]*(\..+)$/.exec(name)?.[1] === pattern.slice(1).toLowerCase();
}
