/** Loads the keys for signing and verifying JSON Web Tokens from disk when a member starts. */

import { UsageError } from "../../lib/errors.ts";
import { readWhole } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { toUtf8Pem } from "../../lib/text/decode-text.ts";
import type { JwtSettings } from "../api/index.ts";
import type { Config } from "../config/index.ts";

/**
 * Reads the key files named in --auth-token=jwt,... Returns undefined if simple tokens are used. Throws UsageError if
 * a file is unreadable.
 */
export async function readJwtKeys(fs: Fs, { jwt }: Config): Promise<JwtSettings | undefined> {
  if (jwt === undefined) return undefined;
  const { signMethod, ttlMs, publicKeyFile, privateKeyFile } = jwt;
  // As in etcd, an HMAC key is the bytes of its file.
  const isPem = !signMethod.startsWith("HS");
  const publicKey = await readKey(fs, publicKeyFile, isPem);
  const privateKey = await readKey(fs, privateKeyFile, isPem);
  return { signMethod, ttlMs, publicKey, privateKey };
}

async function readKey(fs: Fs, path: string | undefined, isPem: boolean): Promise<Buffer | undefined> {
  if (path === undefined) return undefined;
  try {
    const contents = await readWhole(fs, path);
    return isPem ? toUtf8Pem(contents, path) : contents;
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new UsageError(
      `--auth-token: ${reason}`,
      "Check that the pub-key and priv-key files exist and that this user can read them.",
    );
  }
}
