/**
 * Reads the X.509 extensions that Node does not expose (RFC 5280, section 4.2). The values only explain a
 * rejection and never decide one. The X.509 library is not used, because it loads asynchronously and a
 * rejection is reported during the handshake.
 */

import type { X509Certificate } from "node:crypto";

/** One ASN.1 element of a DER-encoded certificate: its tag and its content bytes. */
interface Element {
  readonly tag: number;
  readonly content: Buffer;
}

/** The extensions of a certificate. A field is undefined if the certificate does not have it. */
export interface Extensions {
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

/** Returns the extensions of a certificate. A malformed extension counts as absent. */
export function extensionsOf({ raw }: X509Certificate): Extensions {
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
  for (let at = 0; at + 2 <= bytes.length; ) {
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
