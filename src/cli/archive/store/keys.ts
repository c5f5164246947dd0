/** The keys of age (https://age-encryption.org/v1). A recipient is a public key, and an identity is a secret key. */

import { readFile } from "node:fs/promises";
import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { decodeText } from "../../../lib/text/decode-text.ts";
import { isAgeFile, unsupportedFormError } from "./age-forms.ts";

/** How objects are written. There is no default, so that every writer must choose. */
export type Encryption =
  | { readonly kind: "age"; readonly recipients: readonly [string, ...string[]] }
  | { readonly kind: "plaintext" };

export interface KeyPair {
  /** The secret key, `AGE-SECRET-KEY-1...`. */
  readonly identity: string;
  /** The public key, `age1...`. */
  readonly recipient: string;
}

const SECRET_KEY = /AGE-SECRET-KEY-/i;
const SSH_KEY = /^-----BEGIN (OPENSSH|RSA) PRIVATE KEY-----/;

export async function generateKeyPair(): Promise<KeyPair> {
  const age = await import("./libraries.ts");
  const identity = await age.generateX25519Identity();
  return { identity, recipient: await age.identityToRecipient(identity) };
}

/** The values of `encryptionFlags`. */
export interface EncryptionFlagValues {
  readonly "encrypt-to"?: readonly string[] | undefined;
  readonly plaintext?: boolean | undefined;
}

/** Returns the encryption that the flags choose. Throws UsageError unless they choose exactly one that is valid. */
export async function encryptionOf(flags: EncryptionFlagValues): Promise<Encryption> {
  const given = flags["encrypt-to"];
  if (flags.plaintext === true && given === undefined) return { kind: "plaintext" };
  const hint = `Pass --encrypt-to with the public key (age1...) that ${commandText("archive keygen")} prints`;
  if (flags.plaintext === true)
    throw new UsageError("--encrypt-to and --plaintext cannot be combined", "Omit one of the two flags.");
  const [first, ...others] = new Set(given?.flatMap((value) => value.trim().split(/[\s,]+/)));
  if (first === undefined) {
    throw new UsageError(
      "no encryption was chosen",
      `${hint}, or --plaintext to store all keys, values and credentials unencrypted.`,
    );
  }
  if (given?.some((value) => SECRET_KEY.test(value))) {
    throw new UsageError(
      "--encrypt-to was given a secret key",
      `${hint}. Other users of this host can see a command line, so consider replacing the key pair.`,
    );
  }
  const age = await import("./libraries.ts");
  for (const recipient of [first, ...others]) {
    try {
      const encrypter = new age.Encrypter();
      encrypter.addRecipient(recipient);
      await encrypter.encrypt("");
    } catch {
      // Any other text could be a part of a secret.
      const value = recipient === "" || recipient.startsWith("age1") ? `"${recipient}"` : "a value";
      throw new UsageError(
        `--encrypt-to was given ${value}, which is not a valid age public key`,
        `${hint}.`,
      );
    }
  }
  return { kind: "age", recipients: [first, ...others] };
}

/**
 * Returns the secret keys in the files that `--identity` names, which have the format of `age-keygen`. The result is
 * empty only if no file is named. Throws UsageError if a file is unreadable or invalid.
 */
export async function identitiesOf(flags: {
  readonly identity?: readonly string[] | undefined;
}): Promise<string[]> {
  const hint = `Pass --identity with the path of a file from ${commandText("archive keygen")} or age-keygen.`;
  const identities: string[] = [];
  for (const path of flags.identity ?? []) {
    if (SECRET_KEY.test(path))
      throw new UsageError("--identity was given a secret key instead of a file", hint);
    const contents = await readFile(path).catch((error: Error) => {
      throw new UsageError(`cannot read the identity file ${path}: ${error.message}`, hint);
    });
    if (isAgeFile(contents)) throw unsupportedFormError(`the identity file ${path} is itself encrypted`);
    if (SSH_KEY.test(contents.toString("latin1"))) throw unsupportedFormError(`${path} is an SSH key`);
    const lines = decodeText(contents, path)
      .split("\n")
      .map((line) => line.trim());
    const keys = lines.filter((line) => line !== "" && !line.startsWith("#"));
    if (keys.length === 0) throw new UsageError(`${path} contains no secret key`, hint);
    const age = await import("./libraries.ts");
    for (const key of keys) {
      try {
        new age.Decrypter().addIdentity(key);
      } catch {
        // The library's message can contain the key.
        throw new UsageError(`line ${lines.indexOf(key) + 1} of ${path} is not a valid age secret key`, hint);
      }
    }
    identities.push(...keys);
  }
  return identities;
}
