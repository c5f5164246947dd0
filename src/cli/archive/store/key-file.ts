/** Writes a new secret key to a file, in the format of `age-keygen`. */

import { open, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { errorCode, UsageError } from "../../../lib/errors.ts";
import { NodeFs } from "../../../lib/fs/fs.ts";
import { generateKeyPair } from "./keys.ts";

/**
 * Creates a key pair, and returns its public key once the secret key is on disk. Throws UsageError if the file exists or
 * cannot be written.
 */
export async function createKeyFile(path: string): Promise<string> {
  const { identity, recipient } = await generateKeyPair();
  let isCreated = false;
  try {
    const file = await open(path, "wx", 0o600);
    isCreated = true;
    try {
      await file.writeFile(
        `# created: ${new Date().toISOString()}\n# public key: ${recipient}\n${identity}\n`,
      );
      await file.sync();
    } finally {
      await file.close();
    }
    await new NodeFs(process.platform, false).syncDirectory(dirname(path));
    return recipient;
  } catch (error) {
    if (isCreated) await rm(path, { force: true });
    throw errorCode(error) === "EEXIST"
      ? new UsageError(
          `${path} already exists`,
          "Choose another name. Data that was encrypted to an old key still needs that key.",
        )
      : new UsageError(
          `cannot create ${path}: ${(error as Error).message}`,
          "Check the directory, its permissions and its free space.",
        );
  }
}
