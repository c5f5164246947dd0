/**
 * Explains why OpenSSL rejects a certificate that etcd accepts, and how to reissue it. OpenSSL's own errors,
 * such as INVALID_PURPOSE, do not name the extension. Nothing here affects whether a certificate is accepted.
 */

import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, PeerCertificate } from "node:tls";
import { anchorsIn, reportedIssuers } from "./chain.ts";
import { extensionsOf } from "./extensions.ts";

/** The side of a TLS connection that presents a certificate. */
type Role = "client" | "server";

/** Maximum number of presented CA certificates to examine. It limits the signature checks for an untrusted client. */
const INTERMEDIATES_MAX = 3;
const ANY_USAGE_OID = "2.5.29.37.0";
/**
 * What OpenSSL requires of a client certificate and of a server certificate. `oid` is the required extended key
 * usage. `keyUsage` and `nsCertType` are bit masks: if the certificate has such an extension, at least one of
 * the bits must be set.
 */
const requirements = {
  client: { oid: "1.3.6.1.5.5.7.3.2", keyUsage: 0x88, nsCertType: 0x80 },
  server: { oid: "1.3.6.1.5.5.7.3.1", keyUsage: 0xa8, nsCertType: 0x40 },
};

/**
 * Returns a description of each known reason why OpenSSL would reject this certificate although etcd accepts
 * it.
 *
 * @param cas - CA certificates, among which the certificate's issuer is looked up.
 * @param roles - Whether to check the certificate for use by a client, a server or both. A role for which etcd
 *   would also reject the certificate is skipped.
 */
export function incompatibilitiesOf(
  certificate: X509Certificate,
  cas: readonly X509Certificate[],
  roles: readonly Role[] = ["client", "server"],
): string[] {
  const issuers = issuersOf(certificate, cas);
  const problems = [
    ...roles.flatMap((role) => usageProblems(certificate, role)),
    ...issuers.flatMap((issuer) => issuerProblem(certificate, issuer) ?? []),
  ];
  return [...new Set(problems)];
}

/**
 * Explains OpenSSL's rejection of the certificate chain of a connection. Returns undefined if the chain has no
 * known incompatibility, or if no certificate in the CA file `ca` has signed it.
 */
export function explainRejection(
  presented: PeerCertificate,
  ca: Buffer | undefined,
  role: Role,
): string | undefined {
  if (presented.raw === undefined) return undefined;
  try {
    return explainChain(presented, anchorsIn(ca), role);
  } catch {
    // The certificates are untrusted input, and a failure to read them must not hide the rejection.
    return undefined;
  }
}

function explainChain(
  presented: PeerCertificate,
  anchors: readonly X509Certificate[],
  role: Role,
): string | undefined {
  const intermediates = reportedIssuers(presented as DetailedPeerCertificate).slice(0, INTERMEDIATES_MAX);
  const candidates = new Set([...anchors, ...intermediates]);
  const problems: string[] = [];
  let isTrusted = false;
  for (let next = new X509Certificate(presented.raw) as X509Certificate | undefined; next !== undefined; ) {
    const current: X509Certificate = next;
    const issuers = isTrusted ? [] : issuersOf(current, [...candidates]);
    next = issuers.find((issuer) => current.checkIssued(issuer)) ?? issuers[0];
    const name = JSON.stringify(current.subject?.replaceAll("\n", ", ") ?? "");
    for (const problem of incompatibilitiesOf(current, next === undefined ? [] : [next], [role]))
      problems.push(`certificate ${name}: ${problem}`);
    if (next === undefined) break;
    candidates.delete(next);
    isTrusted = anchors.includes(next);
  }
  return isTrusted && problems.length > 0 ? problems.join("; ") : undefined;
}

/** Returns the CA certificates in `cas` that have signed `certificate`, except those with the same public key. */
function issuersOf(certificate: X509Certificate, cas: readonly X509Certificate[]): X509Certificate[] {
  return cas.filter((ca) => {
    if (!ca.ca || ca.subject !== certificate.issuer) return false;
    try {
      return !ca.publicKey.equals(certificate.publicKey) && certificate.verify(ca.publicKey);
    } catch {
      // Node cannot read a key of an unknown type.
      return false;
    }
  });
}

function usageProblems(certificate: X509Certificate, role: Role): string[] {
  const needed = requirements[role];
  // Despite its name, this property of Node lists the extended key usages.
  const usages: readonly string[] | undefined = certificate.keyUsage;
  const problems: string[] = [];
  if (usages?.includes(needed.oid) === false) {
    if (!usages.includes(ANY_USAGE_OID)) return [];
    problems.push(
      `its extendedKeyUsage has anyExtendedKeyUsage but not ${role}Auth, which OpenSSL requires of a ${role}; reissue it with ${role}Auth in extendedKeyUsage`,
    );
  }
  if (certificate.ca) return problems;
  const { keyUsage = needed.keyUsage, nsCertType = needed.nsCertType } = extensionsOf(certificate);
  if ((keyUsage & needed.keyUsage) === 0)
    problems.push(
      `its keyUsage lacks digitalSignature, so OpenSSL rejects it as a ${role} certificate; reissue it with digitalSignature in keyUsage`,
    );
  if ((nsCertType & needed.nsCertType) === 0)
    problems.push(
      `its nsCertType lacks "${role}", so OpenSSL rejects it as a ${role} certificate; reissue it without nsCertType`,
    );
  return problems;
}

function issuerProblem(certificate: X509Certificate, issuer: X509Certificate): string | undefined {
  const { authorityKeyId, authoritySerial } = extensionsOf(certificate);
  const { subjectKeyId } = extensionsOf(issuer);
  const remedy = "reissue it from this CA certificate with authorityKeyIdentifier=keyid";
  const trimmed = (serial: string): string => serial.replace(/^(00)+(?=.)/, "");
  if (authoritySerial !== undefined && trimmed(authoritySerial) !== trimmed(issuer.serialNumber))
    return `its authorityKeyIdentifier names the CA certificate with serial number ${trimmed(authoritySerial)}, but the CA certificate has serial number ${issuer.serialNumber}, and OpenSSL requires a match; ${remedy} (omit the "issuer" option of that extension)`;
  if (authorityKeyId !== undefined && subjectKeyId !== undefined && authorityKeyId !== subjectKeyId)
    return `its authorityKeyIdentifier has the key id ${authorityKeyId}, but the CA certificate's subjectKeyIdentifier is ${subjectKeyId}, and OpenSSL requires a match; ${remedy}`;
  if (authorityKeyId === undefined && certificate.subject === certificate.issuer)
    return "its subject equals its CA's and it has no authorityKeyIdentifier, so OpenSSL treats it as self-signed; reissue it with a different subject";
  return undefined;
}
