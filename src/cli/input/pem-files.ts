import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { UsageError } from "../../lib/errors.ts";

/**
 * The PEM file of --cacert.
 *
 * @throws UsageError when it cannot be read or holds no certificate, which OpenSSL would pass over in silence
 */
export async function readAuthorities(path: string): Promise<Buffer> {
  const pem = await readPem(path);
  certificateIn(pem, "--cacert", path);
  return pem;
}

/**
 * The PEM files of --cert and --key.
 *
 * @throws UsageError when one cannot be read or holds something else, or the key is that of another certificate
 */
export async function readPair(certPath: string, keyPath: string): Promise<{ cert: Buffer; key: Buffer }> {
  const cert = await readPem(certPath);
  const key = await readPem(keyPath);
  if (!certificateIn(cert, "--cert", certPath).checkPrivateKey(privateKeyIn(key, keyPath))) {
    throw new UsageError(
      `${keyPath} is not the key of ${certPath}`,
      "give --key the key that belongs to --cert",
    );
  }
  return { cert, key };
}

async function readPem(path: string): Promise<Buffer> {
  try {
    return await readFile(path);
  } catch (error) {
    throw new UsageError(
      `cannot read ${path}: ${(error as Error).message}`,
      "check the path of the PEM file",
    );
  }
}

function certificateIn(pem: Buffer, flag: "--cacert" | "--cert", path: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch {
    throw new UsageError(
      `${flag}: ${path} holds no certificate`,
      "name a PEM file: it has a line BEGIN CERTIFICATE",
    );
  }
}

function privateKeyIn(pem: Buffer, path: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch {
    throw new UsageError(
      `--key: ${path} holds no private key that can be used`,
      "name a PEM file with a key that has no passphrase",
    );
  }
}
