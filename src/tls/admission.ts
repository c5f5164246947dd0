import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import {
  checkServerIdentity,
  type DetailedPeerCertificate,
  type PeerCertificate,
  type TLSSocket,
} from "node:tls";
import { certificatesIn } from "./pem.ts";
import type { TlsSource } from "./source.ts";

const untrusted = "x509: certificate signed by unknown authority";

/** OpenSSL's verdicts in the words of etcd's log; others stay as they are. */
const verdicts = new Map([
  ["DEPTH_ZERO_SELF_SIGNED_CERT", untrusted],
  ["SELF_SIGNED_CERT_IN_CHAIN", untrusted],
  ["UNABLE_TO_GET_ISSUER_CERT", untrusted],
  ["UNABLE_TO_GET_ISSUER_CERT_LOCALLY", untrusted],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE", untrusted],
  ["CERT_HAS_EXPIRED", "x509: certificate has expired or is not yet valid"],
  ["CERT_NOT_YET_VALID", "x509: certificate has expired or is not yet valid"],
]);

/** Why the client at the other end may not stay; undefined: it may. */
export function objectionToClient(socket: TLSSocket, source: TlsSource): string | undefined {
  if (!source.rules.isClientCertRequired) return undefined;
  const certificate = socket.getPeerCertificate(true);
  if (certificate.raw === undefined) return "tls: client didn't provide a certificate";
  if (!socket.authorized) {
    // Node has the code here, whatever its types say.
    const code = String(socket.authorizationError);
    return `tls: failed to verify certificate: ${verdicts.get(code) ?? code}`;
  }
  return objectionTo(certificate, source);
}

/** What speaks against a certificate that its authority has signed; undefined: nothing. */
export function objectionTo(
  certificate: DetailedPeerCertificate,
  { rules: { allowedNames = [], allowedHosts = [] }, material: { revoked, ca } }: TlsSource,
): string | undefined {
  const isNamed = allowedNames.length === 0 || allowedNames.includes(commonNameIn(certificate) ?? "");
  const isAtHome = allowedHosts.length === 0 || isMadeOutTo(certificate, allowedHosts);
  if (!isNamed || !isAtHome) return "client certificate authentication failed";
  return revoked === undefined ? undefined : objectionToChain(certificate, revoked, ca);
}

/** None of the certificates up to the authority's own may be revoked. */
function objectionToChain(
  certificate: DetailedPeerCertificate,
  revoked: ReadonlySet<string>,
  ca: Buffer | undefined,
): string | undefined {
  for (let each = certificate; ; each = each.issuerCertificate) {
    const serial = each.serialNumber;
    if (revoked.has(serial)) return `transport: certificate serial ${serial.toLowerCase()} revoked`;
    if (each.issuerCertificate === each) return undefined;
    if (each.issuerCertificate !== undefined) continue;
    // Some builds of Node, 24.21 among them, leave out the others (nodejs/node#65579).
    if (isSignedBy(ca, each)) return undefined;
    return "whether the certificate that has signed this one is revoked cannot be seen in this version of Node";
  }
}

function isSignedBy(ca: Buffer | undefined, { raw }: DetailedPeerCertificate): boolean {
  const certificate = new X509Certificate(raw);
  return certificatesIn(ca ?? "").some((pem) => {
    const authority = new X509Certificate(pem);
    return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
  });
}

/** Why the certificate is not that of `host`, an address or a name; undefined: it is. */
export function objectionToHost(host: string, certificate: PeerCertificate): Error | undefined {
  const error = checkServerIdentity(host, certificate);
  if (error === undefined || isIP(host) !== 6) return error;
  // Node 22.23 finds no IPv6 address in any certificate.
  return new X509Certificate(certificate.raw).checkIP(host) === undefined ? error : undefined;
}

interface Identity {
  readonly certificate: PeerCertificate;
  readonly commonName: string | undefined;
}

const identities = new WeakMap<object, Identity>();

/** Records the verified certificate of a connection. Call this once, when the handshake completes. */
export function recordIdentity(socket: TLSSocket): void {
  if (!socket.authorized) return;
  const certificate = socket.getPeerCertificate();
  identities.set(socket, { certificate, commonName: commonNameIn(certificate) });
}

/** Returns the certificate that was verified in the connection's handshake, if any. */
export function certificateOf(socket: object): PeerCertificate | undefined {
  return identities.get(socket)?.certificate;
}

/** Returns the common name of the certificate that was verified in the connection's handshake, if any. */
export function verifiedCommonName(socket: object): string | undefined {
  return identities.get(socket)?.commonName;
}

/** The last one, as Go reads a subject that has several: Node gives a list of them. */
function commonNameIn({ subject }: PeerCertificate): string | undefined {
  const name: string | readonly string[] | undefined = subject?.CN;
  return typeof name === "string" ? name : name?.at(-1);
}

/** The common name is no host: only what the certificate lists as such. */
function isMadeOutTo({ raw }: DetailedPeerCertificate, hosts: readonly string[]): boolean {
  const certificate = new X509Certificate(raw);
  return hosts.some((host) =>
    isIP(host) === 0
      ? certificate.checkHost(host, { subject: "never" }) !== undefined
      : certificate.checkIP(host) !== undefined,
  );
}
