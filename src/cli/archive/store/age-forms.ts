/**
 * Recognizes the forms in which the age command writes a file (https://age-encryption.org/v1). MetaStore decrypts only the binary
 * form with age's own keys. The other forms are named in an error, so that nobody discards a sound file as corrupt.
 */

import { UsageError } from "../../../lib/errors.ts";

const BINARY_MAGIC = "age-encryption.org/";
const ARMOR_MAGIC = "-----BEGIN AGE ENCRYPTED FILE-----";
/** Number of bytes that `isAgeFile` needs. */
export const AGE_MAGIC_BYTES = ARMOR_MAGIC.length;
/** The types of recipient whose secret keys `--identity` accepts. */
const NATIVE_TYPES = ["X25519", "mlkem768x25519"];

const startsWith = (bytes: Buffer, magic: string): boolean =>
  bytes.toString("latin1", 0, magic.length) === magic;

/** Returns whether `start` is the beginning of an age file in any form. */
export function isAgeFile(start: Buffer): boolean {
  return startsWith(start, BINARY_MAGIC) || startsWith(start, ARMOR_MAGIC);
}

/**
 * Checks that some key of `--identity` could decrypt the age file `name`, whose first bytes must contain its whole header.
 * @throws UsageError if only the age command can decrypt the file, and Error if the header is incomplete.
 */
export function assertSupportedForm(start: Buffer, name: string): void {
  if (startsWith(start, ARMOR_MAGIC)) throw unsupportedFormError(`${name} is in the ASCII armor of age`);
  const headerEnd = start.indexOf("\n--- ");
  if (headerEnd < 0) throw new Error("its age header has no end");
  const types: string[] = start.toString("latin1", 0, headerEnd).match(/(?<=^-> )\S+/gm) ?? [];
  if (types.length === 0) throw new Error("its age header has no recipient");
  if (types.some((type) => NATIVE_TYPES.includes(type))) return;
  if (types.includes("scrypt")) throw unsupportedFormError(`${name} is encrypted with a passphrase`);
  const key = types.some((type) => type.startsWith("ssh-")) ? "an SSH key" : "the key of an age plugin";
  throw unsupportedFormError(`${name} is encrypted to ${key}`);
}

/** Returns the error for a file or a key that only the age command can use. `fact` says what it is. */
export function unsupportedFormError(fact: string): UsageError {
  return new UsageError(
    `${fact}, which MetaStore does not support`,
    "Decrypt the data with `age -d`, and pass the result without --identity.",
  );
}
