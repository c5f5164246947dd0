/**
 * Reads and validates certificate, key, CA and CRL files. The two steps are separate so that the reloader can
 * compare contents before it parses them.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContextOptions } from "node:tls";
import { UsageError } from "../../lib/errors.ts";
import { readWhole } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { type KeyPair, readRevocationList, type TlsMaterial } from "../../tls/index.ts";
import type { NamedFile, PairFiles, TlsFiles } from "../config/index.ts";

const pemHint = "Use a PEM certificate and its matching PEM private key, without a passphrase.";

/**
 * Paths of the TLS files for client or for peer connections. A certificate and key are always present, either
 * configured or self-signed.
 */
export type GivenTlsFiles = TlsFiles & { readonly pair: PairFiles };

/**
 * Maps the path of each TLS file to its contents, or to an error message (a string) if the file could not be
 * read.
 */
export type TlsContents = ReadonlyMap<string, Buffer | string>;

/**
 * Reads the configured certificate, key, CA and CRL files. Never rejects: a read error is recorded in the
 * result instead.
 */
export async function loadTlsFiles(fs: Fs, files: GivenTlsFiles): Promise<TlsContents> {
  const { pair, diallingPair, ca, crl } = files;
  const all = [pair.cert, pair.key, diallingPair?.cert, diallingPair?.key, ca, crl];
  const paths = new Set(all.flatMap((file) => (file === undefined ? [] : [file.path])));
  const contents = new Map<string, Buffer | string>();
  for (const path of paths) {
    const content = readWhole(fs, path).catch((error: unknown) =>
      error instanceof Error ? error.message : String(error),
    );
    contents.set(path, await content);
  }
  return contents;
}

/**
 * Parses and validates the loaded TLS files. Throws UsageError if a file is unreadable or invalid, or if a
 * key does not match its certificate. The error names the flag that specified the file.
 */
export async function tlsMaterialOf(files: GivenTlsFiles, contents: TlsContents): Promise<TlsMaterial> {
  const { pair, diallingPair, ca, crl } = files;
  return {
    ...pairOf(pair, contents),
    dialling: diallingPair === undefined ? undefined : pairOf(diallingPair, contents),
    ca: ca === undefined ? undefined : certificatesOf(ca, contents),
    revoked: crl === undefined ? undefined : await revokedOf(crl, contents),
  };
}

function pairOf({ cert: certFile, key: keyFile }: PairFiles, contents: TlsContents): KeyPair {
  const cert = certificatesOf(certFile, contents);
  const key = bytesOf(keyFile, contents);
  assertUsable({ key }, `${keyFile.flag}: ${keyFile.path} does not contain a valid private key`);
  // OpenSSL accepts a key and a certificate of different types, and would fail only at the first handshake.
  if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
    throw new UsageError(
      `${keyFile.flag}: ${keyFile.path} does not match the certificate ${certFile.path}`,
      pemHint,
    );
  }
  return { cert, key };
}

/**
 * Returns the contents of a certificate or CA file after checking that they parse. Without the check, Node
 * would silently ignore an invalid CA file and then reject every client.
 */
function certificatesOf(file: NamedFile, contents: TlsContents): Buffer {
  const cert = bytesOf(file, contents);
  assertUsable({ cert }, `${file.flag}: ${file.path} does not contain a valid certificate`);
  return cert;
}

async function revokedOf(file: NamedFile, contents: TlsContents): Promise<ReadonlySet<string>> {
  const list = bytesOf(file, contents);
  try {
    return await readRevocationList(list);
  } catch {
    throw new UsageError(
      `${file.flag}: ${file.path} does not contain a valid certificate revocation list`,
      "Use a CRL in PEM or DER format, such as the output of openssl ca -gencrl.",
    );
  }
}

function bytesOf({ flag, path }: NamedFile, contents: TlsContents): Buffer {
  const content = contents.get(path);
  if (content instanceof Buffer) return content;
  throw new UsageError(`${flag}: ${content}`, "Check that the file exists and that this user can read it.");
}

function assertUsable(options: SecureContextOptions, message: string): void {
  try {
    createSecureContext(options);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new UsageError(`${message} (${reason})`, pemHint);
  }
}
