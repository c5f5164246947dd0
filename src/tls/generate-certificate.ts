/** Creates CA, member and client certificates, for the `cert` commands and for self-signed TLS. */

import { createPrivateKey, KeyObject, subtle, type webcrypto } from "node:crypto";
import { isIP } from "node:net";

/** A certificate and its key, both in PEM. */
export interface CertifiedKey {
  readonly cert: string;
  readonly key: string;
}

export interface CertificateRequest {
  /** The subject's common name. */
  readonly name: string;
  /** IP addresses and host names for the Subject Alternative Name extension. */
  readonly hosts: readonly string[];
  readonly startWallMs: number;
  readonly endWallMs: number;
  /** If true, creates a CA certificate, which can sign other certificates. */
  readonly isCa?: boolean;
  /** If true, the certificate does not allow server authentication. */
  readonly isClientOnly?: boolean;
  /**
   * The certificate and private key of the CA that signs the new certificate. If undefined, the new certificate
   * is self-signed.
   */
  readonly issuer?: CertifiedKey;
}

/**
 * Creates an ECDSA P-256 key and its certificate. By default, it is valid for both server and client
 * authentication, because a member needs both.
 *
 * @throws Error if the CA's key is neither RSA nor ECDSA.
 */
export async function generateCertificate(request: CertificateRequest): Promise<CertifiedKey> {
  const x509 = await import("./x509.ts");
  const { issuer: ca } = request;
  const keys = await subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, true, ["sign", "verify"]);
  const subject = new x509.Name([{ CN: [{ utf8String: request.name }] }]);
  const issuerCertificate = ca === undefined ? undefined : new x509.X509Certificate(ca.cert);
  const keyId = await x509.SubjectKeyIdentifierExtension.create(keys.publicKey);
  const issuerKeyId =
    issuerCertificate === undefined
      ? keyId
      : issuerCertificate.getExtension(x509.SubjectKeyIdentifierExtension);
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: issuerCertificate?.subjectName ?? subject,
    notBefore: new Date(request.startWallMs),
    notAfter: new Date(request.endWallMs),
    publicKey: keys.publicKey,
    signingKey: ca === undefined ? keys.privateKey : await importSigningKey(ca.key),
    extensions: [
      ...(await usageExtensions(request)),
      keyId,
      ...(issuerKeyId === null ? [] : [new x509.AuthorityKeyIdentifierExtension(issuerKeyId.keyId)]),
    ],
  });
  const key = KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" }).toString();
  return { cert: `${certificate.toString("pem")}\n`, key };
}

/** Returns the extensions that say what the certificate may be used for, and for which hosts. */
async function usageExtensions({ hosts, isCa = false, isClientOnly = false }: CertificateRequest) {
  const x509 = await import("./x509.ts");
  const { digitalSignature, keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const names = hosts.map(alternativeName);
  return [
    new x509.BasicConstraintsExtension(isCa, undefined, true),
    new x509.KeyUsagesExtension(digitalSignature | (isCa ? keyCertSign | cRLSign : 0), true),
    ...(isCa
      ? []
      : [new x509.ExtendedKeyUsageExtension(isClientOnly ? [clientAuth] : [serverAuth, clientAuth])]),
    ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
  ];
}

function alternativeName(host: string): { type: "dns" | "ip"; value: string } {
  if (isIP(host) === 0) return { type: "dns", value: host };
  // The library encodes an address such as ::ffff:1.2.3.4 wrongly. The URL parser rewrites it in hexadecimal groups.
  return { type: "ip", value: isIP(host) === 4 ? host : new URL(`http://[${host}]`).hostname.slice(1, -1) };
}

/** @throws Error if the key is neither RSA nor ECDSA. */
export function importSigningKey(pem: string): Promise<webcrypto.CryptoKey> {
  const key = createPrivateKey(pem);
  const type = key.asymmetricKeyType;
  if (type !== "rsa" && type !== "ec") throw new Error(`the CA's key is neither RSA nor ECDSA (${type})`);
  const jwk = key.export({ format: "jwk" });
  const algorithm =
    type === "rsa"
      ? { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" }
      : { name: "ECDSA", namedCurve: String(jwk.crv) };
  return subtle.importKey("jwk", jwk, algorithm, false, ["sign"]);
}
