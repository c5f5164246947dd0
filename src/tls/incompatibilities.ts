/**
 * Explains why OpenSSL rejects a certificate that etcd accepts, and how to reissue it. OpenSSL's own errors,
 * such as INVALID_PURPOSE, do not name the extension. Nothing here affects whether a certificate is accepted.
 */

import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, PeerCertificate } from "node:tls";
import { anchorsIn, reportedIssuers } from "./chain.ts";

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
  for (let next = new X509Certificate(presented.raw) as X509Certificate | undefined; next !== undefined;) {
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

/** One ASN.1 element of a DER-encoded certificate: its tag and its content bytes. */
interface Element {
  readonly tag: number;
  readonly content: Buffer;
}

/** The extensions of a certificate. A field is undefined if the certificate does not have it. */
interface Extensions {
  /** The first byte of the certificate's keyUsage bit field. For example, bit 0x80 is digitalSignature. */
  readonly keyUsage: number | undefined;
  /**
   * The bit field of the certificate's legacy Netscape certificate type extension. Bit 0x80 allows use as a TLS
   * client, and 0x40 as a TLS server.
   */
  readonly nsCertType: number | undefined;
  /** The certificate's subjectKeyIdentifier extension, in upper-case hexadecimal. */
  readonly subjectKeyId: string | undefined;
  readonly authorityKeyId: string | undefined;
  /**
   * The serial number of the issuing CA's certificate, as given in this certificate's authorityKeyIdentifier
   * extension.
   */
  readonly authoritySerial: string | undefined;
}

/** The extensions' object identifiers, as the hexadecimal content of their DER encodings. */
const oids = {
  subjectKeyIdentifier: "551d0e",
  keyUsage: "551d0f",
  authorityKeyIdentifier: "551d23",
  nsCertType: "6086480186f8420101",
};
const tags = { extensions: 0xa3, keyIdentifier: 0x80, authorityCertSerialNumber: 0x82 };

/**
 * Reads the X.509 extensions that Node does not expose (RFC 5280, section 4.2). A malformed extension counts as
 * absent. The X.509 library is not used, because it loads asynchronously and a rejection is reported during the
 * handshake.
 */
function extensionsOf({ raw }: X509Certificate): Extensions {
  const signedFields = childrenOf(childrenOf(elementsIn(raw)[0])[0]);
  const [list] = childrenOf(signedFields.find(({ tag }) => tag === tags.extensions));
  const extensions = childrenOf(list).map(childrenOf);
  const valueFor = (oid: string): Element | undefined =>
    childrenOf(extensions.find(([id]) => id?.content.toString("hex") === oid)?.at(-1))[0];
  const hex = (element: Element | undefined) => element?.content.toString("hex").toUpperCase();
  const authority = childrenOf(valueFor(oids.authorityKeyIdentifier));
  return {
    // The first byte of a bit string is the number of unused bits.
    keyUsage: valueFor(oids.keyUsage)?.content[1],
    nsCertType: valueFor(oids.nsCertType)?.content[1],
    subjectKeyId: hex(valueFor(oids.subjectKeyIdentifier)),
    authorityKeyId: hex(authority.find(({ tag }) => tag === tags.keyIdentifier)),
    authoritySerial: hex(authority.find(({ tag }) => tag === tags.authorityCertSerialNumber)),
  };
}

function childrenOf(element: Element | undefined): Element[] {
  return element === undefined ? [] : elementsIn(element.content);
}

/** Splits consecutive DER values. Stops at the first value that is malformed. */
function elementsIn(bytes: Buffer): Element[] {
  const elements: Element[] = [];
  for (let at = 0; at + 2 <= bytes.length;) {
    const first = bytes.readUInt8(at + 1);
    const lengthBytes = first > 0x80 ? first - 0x80 : 0;
    const start = at + 2 + lengthBytes;
    if (lengthBytes > 4 || start > bytes.length) break;
    const end = start + (lengthBytes === 0 ? first : bytes.readUIntBE(at + 2, lengthBytes));
    if (end > bytes.length) break;
    elements.push({ tag: bytes.readUInt8(at), content: bytes.subarray(start, end) });
    at = end;
  }
  return elements;
}
