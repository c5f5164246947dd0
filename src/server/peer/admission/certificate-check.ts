/** Determines what a peer's TLS certificate proves about its identity. The admission rules use the result. */

import { X509Certificate } from "node:crypto";
import type { PeerCertificate } from "node:tls";
import { validateServerIdentity } from "../../../lib/trust-anchors.ts";
import type { TlsSource } from "../../../tls/index.ts";
import type { Credential } from "./admission.ts";

const SERVER_AUTH_OID = "1.3.6.1.5.5.7.3.1";

/**
 * The name and peer URLs of a member. A TLS certificate counts as that member's if it was issued for the name
 * or for the host of one of the URLs.
 */
export interface CertificateOwner {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Classifies the certificate of an incoming connection whose chain the TLS listener has already verified.
 *
 * @param certificate undefined on a plain-text listener, where the operator has chosen to trust every sender.
 * @param claimed the member that the sender claims to be.
 */
export function credentialOf(
  tls: TlsSource | undefined,
  certificate: PeerCertificate | undefined,
  claimed: CertificateOwner,
): Credential {
  if (tls?.rules.isClientCertRequired !== true || tls.rules.isSanCheckSkipped === true) return "member";
  if (certificate === undefined) return "member";
  const { allowedNames = [], allowedHosts = [] } = tls.rules;
  // If an allowlist is set, the TLS listener has already matched the certificate against it, and the list
  // names only members.
  const isListed = allowedNames.length + allowedHosts.length > 0;
  const canServe = certificate.ext_key_usage?.includes(SERVER_AUTH_OID) ?? true;
  // With --peer-client-cert-file, members themselves present certificates that are for client authentication only.
  if (!isListed && !canServe && tls.material.dialling === undefined) {
    // The common name of a client-only certificate is a user name, so ignore it. A subject alternative name
    // can still identify a member that uses --peer-client-cert-file.
    const withoutCommonName = { ...certificate, subject: { ...certificate.subject, CN: "" } };
    return isCertificateOf(withoutCommonName, claimed) ? "member" : "client";
  }
  if (isCertificateOf(certificate, claimed)) return "member";
  const { dialling } = tls.material;
  const own = dialling && new X509Certificate(dialling.cert).toLegacyObject();
  // The sender holds the same private key as this member.
  if (own !== undefined && own.fingerprint256 === certificate.fingerprint256) return "member";
  if (namesHost(certificate)) return "host";
  // A certificate without a host cannot name one member. It stands for all of them if the operator has listed
  // it, or has given this member such a certificate with the same subject.
  const isLikeOwn = own?.subject?.CN !== undefined && !namesHost(own) && hasSameSubject(own, certificate);
  return isListed || isLikeOwn ? "member" : "client";
}

function namesHost({ subjectaltname = "" }: PeerCertificate): boolean {
  return /(^|, )(DNS|IP Address):/.test(subjectaltname);
}

function hasSameSubject(left: PeerCertificate, right: PeerCertificate): boolean {
  return JSON.stringify(left.subject) === JSON.stringify(right.subject);
}

/**
 * Returns true if the certificate is issued for the member's name or for the host of one of its peer URLs.
 * Members that dial it require that host name anyway. The connection's source address is not checked, because
 * a NAT or proxy may have changed it.
 */
export function isCertificateOf(certificate: PeerCertificate, { name, peerUrls }: CertificateOwner): boolean {
  if (name !== "" && certificate.subject?.CN === name) return true;
  return peerUrls.some((url) => {
    if (!URL.canParse(url)) return false;
    const host = new URL(url).hostname.replace(/^\[(.*)\]$/, "$1");
    return (
      (host !== "" && certificate.subject?.CN === host) ||
      validateServerIdentity(host, certificate) === undefined
    );
  });
}
