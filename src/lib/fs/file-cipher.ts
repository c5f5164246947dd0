/**
 * Encrypts a temporary file with a key that is never stored, so that data which is otherwise kept encrypted does not
 * remain in the free blocks of a disk. The file is not authenticated, and each position may be written only once.
 */

import { createCipheriv } from "node:crypto";
import { secretBytes } from "../secure-random.ts";

const AES_BLOCK_BYTES = 16;

/** Encrypts or decrypts the bytes at a position in a file. The two operations are the same. */
export type FileCipher = (bytes: Uint8Array, position: number) => Buffer;

/** Returns AES in counter mode. A given key must have 32 bytes, and must not be used for another file. */
export function newFileCipher(key: Uint8Array = secretBytes(32)): FileCipher {
  return (bytes, position) => {
    const counter = Buffer.alloc(AES_BLOCK_BYTES);
    counter.writeBigUInt64BE(BigInt(Math.floor(position / AES_BLOCK_BYTES)), 8);
    const cipher = createCipheriv("aes-256-ctr", key, counter);
    cipher.update(Buffer.alloc(position % AES_BLOCK_BYTES));
    return cipher.update(bytes);
  };
}
