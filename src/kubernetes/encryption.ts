/**
 * Identifies the key with which kube-apiserver has encrypted a value. The value starts with `k8s:enc:PROVIDER:VERSION:NAME:`, as
 * defined in k8s.io/apiserver/pkg/server/options/encryptionconfig.
 */

import type { ByteString } from "../lib/text/byte-string.ts";
import { asText } from "./message.ts";
import { DamagedValueError, fieldOf } from "./wire.ts";

/** A name can contain colons. k3s, for example, ends it with a time. */
const HEADER = /^(k8s:enc:(\w{1,32}):(v\d{1,3}):)([^:]{1,256}(?::[\w.+/=@-]{1,256}){0,16}):/;
/** The provider `aescbc` pads a value to a multiple of this size. */
export const CBC_BLOCK_BYTES = 16;
/** The field `keyID` of KMS v2's `EncryptedObject`, and its maximum size. */
const KEY_ID = { field: 2, bytesMax: 1_024 };
/** The providers whose ciphertext starts with random bytes and can have any size, so that nothing shows where the name ends. */
const HAS_OPEN_NAME = /^(?:aesgcm|secretbox):/;

export interface EncryptionKey {
  /** `aescbc`, `aesgcm`, `secretbox`, `kms:v1` or `kms:v2`. */
  readonly provider: string;
  /** The name in the configuration. With KMS v2, a colon and the ID of the plugin's key follow, because a rotation changes only that. */
  readonly keyName: string;
}

/** Returns undefined if a value has no valid header. */
export function encryptionKeyOf(value: ByteString): EncryptionKey | undefined {
  const [header, start = "", provider = "", version, longest = ""] = HEADER.exec(value) ?? [];
  if (header === undefined) return undefined;
  const names = longest.split(":").map((_, index, parts) => parts.slice(0, index + 1).join(":"));
  const ciphertextAfter = (name: string) => value.slice(start.length + name.length + 1) as ByteString;
  // The ciphertext of KMS starts with a control character, which ends the name. That of `aescbc` has whole blocks.
  const fits = (name: string) =>
    provider === "aescbc" && ciphertextAfter(name).length % CBC_BLOCK_BYTES === 0;
  const name = names.findLast(fits) ?? longest;
  if (provider !== "kms") return { provider, keyName: asText(name as ByteString) };
  const keyId = version === "v2" ? keyIdOf(ciphertextAfter(name)) : undefined;
  return { provider: `kms:${version}`, keyName: asText((keyId ? `${name}:${keyId}` : name) as ByteString) };
}

function keyIdOf(envelope: ByteString): string | undefined {
  try {
    const keyId = fieldOf(envelope, KEY_ID.field);
    return typeof keyId === "string" ? keyId.slice(0, KEY_ID.bytesMax) : undefined;
  } catch (error) {
    if (error instanceof DamagedValueError) return undefined;
    throw error;
  }
}

/**
 * Compares two keys in the form `PROVIDER:NAME`. Undefined stands for no encryption. Random bytes can look like a further part of a
 * name, so a name also matches one that continues it, as it does in kube-apiserver.
 */
export function isSameEncryptionKey(left = "", right = ""): boolean {
  const continues = (name: string, start: string) =>
    HAS_OPEN_NAME.test(start) && name.startsWith(`${start}:`);
  return left === right || continues(left, right) || continues(right, left);
}
