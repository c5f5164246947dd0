/** Parses certificate revocation lists (RFC 5280, section 5). */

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
  const { X509Crl } = await import("./x509.ts");
  const blocks = [...file.toString("latin1").matchAll(PEM_PATTERN)].map(([, text = ""]) =>
    Buffer.from(text, "base64"),
  );
  const entries = (blocks.length === 0 ? [file] : blocks).flatMap(
    (der) => new X509Crl(new Uint8Array(der), PARSE_OPTIONS).entries,
  );
  // Node formats a serial number as whole bytes, except that zero is "0".
  return new Set(
    entries.map(({ serialNumber }) => (serialNumber === "00" ? "0" : serialNumber.toUpperCase())),
  );
}
