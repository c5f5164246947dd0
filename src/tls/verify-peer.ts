/**
 * Verifies the other side's certificate after a TLS handshake, and records it as the identity of the
 * connection.
 */

import type { DetailedPeerCertificate, PeerCertificate, TLSSocket } from "node:tls";
import { validateServerIdentity } from "../lib/trust-anchors.ts";
import { validateChain } from "./chain.ts";
import { explainRejection } from "./incompatibilities.ts";
import { isSameTrust, trackConnection } from "./open-connections.ts";
import type { Trust, TrustSource } from "./source.ts";

const untrusted = "x509: certificate signed by unknown authority";

/**
 * Maps OpenSSL's verification error codes to the wording of etcd's log. Other codes are reported unchanged.
 */
const verificationErrors = new Map([
  ["DEPTH_ZERO_SELF_SIGNED_CERT", untrusted],
  ["SELF_SIGNED_CERT_IN_CHAIN", untrusted],
  ["UNABLE_TO_GET_ISSUER_CERT", untrusted],
  ["UNABLE_TO_GET_ISSUER_CERT_LOCALLY", untrusted],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE", untrusted],
  ["CERT_HAS_EXPIRED", "x509: certificate has expired or is not yet valid"],
  ["CERT_NOT_YET_VALID", "x509: certificate has expired or is not yet valid"],
]);

/**
 * The property of a socket that holds its verified certificate. It is a registered symbol because a test
 * runner may load this module twice.
 */
const IDENTITY = Symbol.for("metastore.verifiedCertificate");

/**
 * Decides whether the other side's certificate is acceptable. If it is, records it as the connection's
 * identity, and checks it again whenever the CA or CRL changes. Call this once, when the TLS handshake
 * completes.
 *
 * @param handshakeTrust the CA certificates and CRL that were current when the handshake began
 * @returns the reason for rejecting the connection, or undefined if it is accepted
 */
export function admitConnection(
  socket: TLSSocket,
  source: TrustSource,
  handshakeTrust: Trust,
): string | undefined {
  const certificate = socket.getPeerCertificate(true);
  if (certificate.raw === undefined) return "tls: client didn't provide a certificate";
  if (!socket.authorized) {
    // Node stores the error code in `authorizationError`, although its type declarations say Error.
    const code = String(socket.authorizationError);
    const explanation = explainRejection(certificate, handshakeTrust.ca, "client");
    const reason = `tls: failed to verify certificate: ${verificationErrors.get(code) ?? code}`;
    return explanation === undefined ? reason : `${reason}; ${explanation}`;
  }
  const { rules, material } = source;
  if (!isAllowed(certificate, rules)) return "client certificate authentication failed";
  if (material.revoked !== undefined || !isSameTrust(material, handshakeTrust)) {
    const reason = validateChain(certificate, material);
    if (reason !== undefined) return reason;
  }
  Object.defineProperty(socket, IDENTITY, { value: certificate });
  trackConnection(source, { socket, certificate });
  return undefined;
}

function isAllowed(
  certificate: DetailedPeerCertificate,
  { allowedNames = [], allowedHosts = [] }: TrustSource["rules"],
): boolean {
  if (allowedNames.length > 0 && !allowedNames.includes(commonNameIn(certificate) ?? "")) return false;
  return (
    allowedHosts.length === 0 ||
    allowedHosts.some((host) => validateServerIdentity(host, certificate) === undefined)
  );
}

/** Returns the certificate that was verified in the connection's handshake, if any. */
export function certificateOf(socket: object): PeerCertificate | undefined {
  return (socket as { readonly [IDENTITY]?: PeerCertificate })[IDENTITY];
}

/** Returns the common name of the certificate that was verified in the connection's handshake, if any. */
export function verifiedCommonName(socket: object): string | undefined {
  const certificate = certificateOf(socket);
  return certificate === undefined ? undefined : commonNameIn(certificate);
}

/**
 * Returns the subject's common name. If there are several, Node reports a list; the last one is used, as in
 * Go.
 */
function commonNameIn({ subject }: PeerCertificate): string | undefined {
  const name: string | readonly string[] | undefined = subject?.CN;
  return typeof name === "string" ? name : name?.at(-1);
}
