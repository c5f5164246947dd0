/** Parses and creates certificate revocation lists (RFC 5280, section 5). */

import { type CertifiedKey, importSigningKey } from "./generate-certificate.ts";

const PEM_PATTERN = /-----BEGIN X509 CRL-----([\s\S]*?)-----END X509 CRL-----/g;

/**
 * Options that lift the ASN.1 parser's limit on the number of elements. The default limit is meant for
 * untrusted input, and would reject a certificate revocation list with a few thousand entries.
 */
const PARSE_OPTIONS = { berOptions: { maxNodes: Number.POSITIVE_INFINITY } };

/**
 * Returns the serial numbers in a certificate revocation list (CRL), in the format of `X509Certificate.serialNumber`. As in etcd,
 * the CRL's issuer, signature and dates are not checked.
 *
 * @param file one CRL in DER, or one or more in PEM
 * @throws Error if the file contains no CRL, or a malformed one.
 */
export async function readRevocationList(file: Buffer): Promise<ReadonlySet<string>> {
  return new Set((await entriesIn(file)).keys());
}

/**
 * Creates a CRL with the entries of the CRL `previous` and the given serial numbers. The result is in DER, the only format that
 * etcd reads. Its next update is due when the CA expires, so it never has to be renewed.
 *
 * @throws Error if `previous` is malformed.
 */
export async function generateRevocationList(
  ca: CertifiedKey,
  serials: readonly string[] = [],
  previous?: Buffer,
): Promise<Buffer> {
  const x509 = await import("./x509.ts");
  const issuer = new x509.X509Certificate(ca.cert);
  const keyId = issuer.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const dates = new Map([
    ...serials.map((serial) => [serial, new Date()] as const),
    ...(previous === undefined ? [] : await entriesIn(previous)),
  ]);
  const list = await x509.X509CrlGenerator.create({
    issuer: issuer.subjectName,
    nextUpdate: issuer.notAfter,
    signingKey: await importSigningKey(ca.key),
    // The library replaces the name with that of the key's algorithm.
    signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
    extensions: keyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(keyId)],
    // Without a reason, the library writes an empty list of extensions, which RFC 5280 forbids.
    entries: [...dates].map(([serialNumber, revocationDate]) => ({
      serialNumber,
      revocationDate,
      reason: x509.X509CrlReason.privilegeWithdrawn,
    })),
  });
  return Buffer.from(list.rawData);
}

/** Returns the revocation dates in a CRL file, by serial number. */
async function entriesIn(file: Buffer): Promise<Map<string, Date>> {
  const { X509Crl } = await import("./x509.ts");
  const blocks = [...file.toString("latin1").matchAll(PEM_PATTERN)].map(([, text = ""]) =>
    Buffer.from(text, "base64"),
  );
  const entries = (blocks.length === 0 ? [file] : blocks).flatMap(
    (der) => new X509Crl(new Uint8Array(der), PARSE_OPTIONS).entries,
  );
  // Node formats a serial number as whole bytes, except that zero is "0".
  return new Map(
    entries.map(({ serialNumber, revocationDate }) => [
      serialNumber === "00" ? "0" : serialNumber.toUpperCase(),
      revocationDate,
    ]),
  );
}
