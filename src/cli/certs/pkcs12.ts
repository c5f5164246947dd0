/**
 * Encodes PKCS#12 files (RFC 7292) with node-forge. Import this module only with `await import()`, because the library is
 * large.
 *
 * The file uses 3DES, a SHA-1 MAC and salts of 8 bytes, because the keychain of macOS and older versions of Windows
 * reject AES and SHA-256. The library's `toPkcs12Asn1` accepts only RSA keys, so this module arranges the structure and
 * leaves the cryptography and the encoding to the library.
 */

import { createHash, type KeyObject, type X509Certificate } from "node:crypto";
import forge from "node-forge";
import { secretBytes } from "../../lib/secure-random.ts";

type Asn1 = forge.asn1.Asn1;

const { asn1, pki } = forge;
const { Class, Type } = asn1;
const ITERATIONS = 2_048;
const SALT_BYTES = 8;
const SHA1_BYTES = 20;
/** The purpose byte with which the key of a MAC is derived (RFC 7292, appendix B.3). */
const MAC_KEY_ID = 3;

export interface Pkcs12Contents {
  /** The name under which a browser lists the certificate. */
  readonly name: string;
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
  /** Must not be empty, because platforms derive different keys from an empty password. */
  readonly password: string;
}

/** Returns a PKCS#12 file with one certificate and its encrypted key. It omits the CA, which an import might make trusted. */
export function encodePkcs12({ name, certificate, key, password }: Pkcs12Contents): Buffer {
  const keyId = createHash("sha1").update(certificate.raw).digest("binary");
  const attributes = set(
    sequence(oid("friendlyName"), set(primitive(Type.BMPSTRING, name))),
    sequence(oid("localKeyId"), set(octets(keyId))),
  );
  const bag = (type: string, value: Asn1): Asn1 =>
    data(der(sequence(sequence(oid(type), explicit(value), attributes))));
  const encryptedKey = pki.encryptPrivateKeyInfo(
    asn1.fromDer(key.export({ type: "pkcs8", format: "der" }).toString("binary")),
    password,
    { algorithm: "3des", count: ITERATIONS, saltSize: SALT_BYTES },
  );
  const contents = der(
    sequence(
      bag("certBag", sequence(oid("x509Certificate"), explicit(octets(certificate.raw.toString("binary"))))),
      bag("pkcs8ShroudedKeyBag", encryptedKey),
    ),
  );
  return Buffer.from(der(sequence(integer(3), data(contents), macData(contents, password))), "binary");
}

function macData(contents: string, password: string): Asn1 {
  const salt = secretBytes(SALT_BYTES).toString("binary");
  const hmac = forge.hmac.create();
  hmac.start(
    "sha1",
    forge.pkcs12.generateKey(password, forge.util.createBuffer(salt), MAC_KEY_ID, ITERATIONS, SHA1_BYTES),
  );
  hmac.update(contents);
  const digest = sequence(sequence(oid("sha1"), primitive(Type.NULL, "")), octets(hmac.digest().getBytes()));
  return sequence(digest, octets(salt), integer(ITERATIONS));
}

// The library represents bytes as strings with one character per byte.
const der = (value: Asn1): string => asn1.toDer(value).getBytes();
const primitive = (type: forge.asn1.Type, bytes: string): Asn1 =>
  asn1.create(Class.UNIVERSAL, type, false, bytes);
const octets = (bytes: string): Asn1 => primitive(Type.OCTETSTRING, bytes);
const integer = (value: number): Asn1 => primitive(Type.INTEGER, asn1.integerToDer(value).getBytes());
const oid = (name: string): Asn1 => primitive(Type.OID, asn1.oidToDer(String(pki.oids[name])).getBytes());
const sequence = (...items: Asn1[]): Asn1 => asn1.create(Class.UNIVERSAL, Type.SEQUENCE, true, items);
const set = (...items: Asn1[]): Asn1 => asn1.create(Class.UNIVERSAL, Type.SET, true, items);
const explicit = (value: Asn1): Asn1 => asn1.create(Class.CONTEXT_SPECIFIC, 0, true, [value]);
/** Wraps bytes in a ContentInfo of the type `data` (RFC 2315, section 8). */
const data = (bytes: string): Asn1 => sequence(oid("data"), explicit(octets(bytes)));
