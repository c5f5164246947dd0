import { createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContextOptions } from "node:tls";
import { UsageError } from "../../lib/errors.ts";
import { readWhole } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { type KeyPair, readRevocationList, type TlsMaterial } from "../../tls/index.ts";
import type { NamedFile, PairFiles, TlsFiles } from "../config/index.ts";

const pemHint = "Name PEM files of a certificate and of its own key, without a passphrase.";

/** The files of one side, where a self-signed pair has been made already. */
export type GivenTlsFiles = TlsFiles & { readonly pair: PairFiles };

/** What is in each file, by its path; a text says why it cannot be read. */
export type TlsContents = ReadonlyMap<string, Buffer | string>;

/** Never rejects. */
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
 * What the files say, checked. Throws UsageError, naming the flag, when one could not be read, holds something else, or a key is not
 * its certificate's.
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
  refuseUnusable({ key }, `${keyFile.flag}: ${keyFile.path} holds no private key`);
  // OpenSSL itself takes a pair of different kinds, and fails at the first handshake.
  if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
    throw new UsageError(`${keyFile.flag}: ${keyFile.path} is not the key of ${certFile.path}`, pemHint);
  }
  return { cert, key };
}

/** An authority that cannot be parsed would be passed over in silence, and every client refused. */
function certificatesOf(file: NamedFile, contents: TlsContents): Buffer {
  const cert = bytesOf(file, contents);
  refuseUnusable({ cert }, `${file.flag}: ${file.path} holds no certificate`);
  return cert;
}

async function revokedOf(file: NamedFile, contents: TlsContents): Promise<ReadonlySet<string>> {
  const list = bytesOf(file, contents);
  try {
    return await readRevocationList(list);
  } catch {
    throw new UsageError(
      `${file.flag}: ${file.path} holds no list of revoked certificates`,
      "Name a list in PEM or DER, as openssl ca -gencrl makes it.",
    );
  }
}

function bytesOf({ flag, path }: NamedFile, contents: TlsContents): Buffer {
  const content = contents.get(path);
  if (content instanceof Buffer) return content;
  throw new UsageError(`${flag}: ${content}`, "Name a file that this user may read.");
}

function refuseUnusable(options: SecureContextOptions, message: string): void {
  try {
    createSecureContext(options);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new UsageError(`${message} (${reason})`, pemHint);
  }
}
