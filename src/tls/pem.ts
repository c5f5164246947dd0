/** A helper for PEM files that contain several certificates, such as certificate chains and CA bundles. */

const CERTIFICATE_PATTERN = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----/g;

/** Splits a PEM file into its certificates. */
export function certificatesIn(file: Buffer | string): string[] {
  return [...file.toString("latin1").matchAll(CERTIFICATE_PATTERN)].map(([pem]) => pem);
}
