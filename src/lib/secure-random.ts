/** Cryptographically secure random values. */

import { randomBytes } from "node:crypto";

/** Returns `count` cryptographically secure random bytes. */
export function secretBytes(count: number): Buffer {
  return randomBytes(count);
}

/** Returns a cryptographically secure random unsigned 32-bit integer. */
export function secretUint32(): number {
  return randomBytes(4).readUInt32LE(0);
}
