/** Reads and validates the PEM files of the TLS flags. */

import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { UsageError } from "../../../lib/errors.ts";
import { toUtf8Pem } from "../../../lib/text/decode-text.ts";

/**
 * How error messages refer to the CA, certificate and key files, for example by their flags `--cacert`,
 * `--cert` and `--key`.
 */
export interface PemFlags {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export const clientPemFlags: PemFlags = { ca: "--cacert", cert: "--cert", key: "--key" };

/**
 * Reads a file of CA certificates, such as the one given with `--cacert`.
 * @throws UsageError if the file cannot be read or contains no certificate. OpenSSL would silently ignore
 *   such a file.
 */
export async function readCaFile(path: string, flags: PemFlags): Promise<Buffer> {
  const pem = await readPem(path, flags.ca);
  certificateIn(pem, flags.ca, path);
  return pem;
}

/**
 * Reads a certificate and its private key, such as those given with `--cert` and `--key`.
 * @throws UsageError if a file cannot be read or parsed, or if the key does not match the certificate.
 */
export async function readPair(
  certPath: string,
  keyPath: string,
  flags: PemFlags,
): Promise<{ cert: Buffer; key: Buffer }> {
  const cert = await readPem(certPath, flags.cert);
  const key = await readPem(keyPath, flags.key);
  if (!certificateIn(cert, flags.cert, certPath).checkPrivateKey(privateKeyIn(key, flags.key, keyPath))) {
    throw new UsageError(
      `the key ${keyPath} does not match the certificate ${certPath}`,
      `pass the private key of the ${flags.cert} certificate to ${flags.key}`,
    );
  }
  return { cert, key };
}

async function readPem(path: string, flag: string): Promise<Buffer> {
  // Later messages quote the path, so it must not be a private key. The second form is PEM text in base64.
  if (/-----BEGIN |^LS0tLS1CRUdJTi/.test(path)) {
    throw new UsageError(
      `${flag} must be the path of a PEM file, not its contents`,
      "write the contents to a file and specify its path",
    );
  }
  try {
    return toUtf8Pem(await readFile(path), path);
  } catch (error) {
    throw new UsageError(
      `cannot read ${path}: ${(error as Error).message}`,
      `check the path of the PEM file in ${flag}`,
    );
  }
}

function certificateIn(pem: Buffer, flag: string, path: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch {
    throw new UsageError(
      `${flag}: ${path} contains no certificate`,
      "specify a PEM file that contains a BEGIN CERTIFICATE line",
    );
  }
}

function privateKeyIn(pem: Buffer, flag: string, path: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch {
    throw new UsageError(
      `${flag}: ${path} contains no usable private key`,
      "specify a PEM file with a key that has no passphrase",
    );
  }
}
