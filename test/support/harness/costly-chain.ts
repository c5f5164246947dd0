/** Builds an untrusted certificate chain whose signatures are as slow to check as OpenSSL allows. */

import { generateKeyPairSync } from "node:crypto";

const MODULUS_BYTES = 384;

/** Encodes one DER element. */
function element(tag: number, ...content: readonly Buffer[]): Buffer {
  const body = Buffer.concat(content);
  const size = body.length;
  const length = size < 0x80 ? [size] : size < 0x100 ? [0x81, size] : [0x82, size >> 8, size & 0xff];
  return Buffer.concat([Buffer.from([tag, ...length]), body]);
}

const sequence = (...content: readonly Buffer[]): Buffer => element(0x30, ...content);
const bitString = (content: Buffer): Buffer => element(0x03, Buffer.alloc(1), content);
const objectId = (hex: string): Buffer => element(0x06, Buffer.from(hex, "hex"));
/** Returns the identifier of a PKCS #1 algorithm (RFC 8017, appendix C). */
const pkcs1 = (number: string): Buffer => sequence(objectId(`2a864886f70d0101${number}`), element(0x05));
const filledInteger = (fill: number): Buffer =>
  element(0x02, Buffer.alloc(1), Buffer.alloc(MODULUS_BYTES, fill));
const commonName = (level: number): Buffer =>
  sequence(element(0x31, sequence(objectId("550403"), element(0x0c, Buffer.from(`level ${level}`)))));

/** Returns a certificate in PEM that names the next level as its issuer. Its signature is invalid. */
function certificateAt(level: number, publicKey: Buffer): string {
  const dates = ["000101000000Z", "491231000000Z"].map((date) => element(0x17, Buffer.from(date)));
  const serial = element(0x02, Buffer.from([1]));
  const body = sequence(
    serial,
    pkcs1("0b"),
    commonName(level + 1),
    sequence(...dates),
    commonName(level),
    publicKey,
  );
  const der = sequence(body, pkcs1("0b"), bitString(Buffer.alloc(MODULUS_BYTES, 0x33)));
  const lines = der.toString("base64").match(/.{1,64}/g) ?? [];
  return ["-----BEGIN CERTIFICATE-----", ...lines, "-----END CERTIFICATE-----\n"].join("\n");
}

/** Returns a client certificate with `issuers` issuers of 1.3 KB each, whose RSA exponents are as long as their moduli. */
export function costlyChain(issuers: number): { readonly cert: string; readonly key: string } {
  const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const slowKey = sequence(pkcs1("01"), bitString(sequence(filledInteger(0xfd), filledInteger(0xe7))));
  const keys = [
    publicKey.export({ type: "spki", format: "der" }),
    ...new Array<Buffer>(issuers).fill(slowKey),
  ];
  return {
    cert: keys.map((key, level) => certificateAt(level, key)).join(""),
    key: String(privateKey.export({ type: "pkcs8", format: "pem" })),
  };
}
