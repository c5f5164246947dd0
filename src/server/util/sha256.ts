/** A small wrapper around Node's SHA-256, used for the integrity digests of backups and snapshot files. */

import { createHash } from "node:crypto";

/** An incremental SHA-256 computation. */
export interface Digest {
  update(bytes: Uint8Array): void;
  /** Returns the 32-byte digest. No data can be added afterwards. */
  finish(): Uint8Array;
}

/** Size of a SHA-256 digest, in bytes. */
export const digestBytes = 32;

export function createDigest(): Digest {
  const hash = createHash("sha256");
  return {
    update: (bytes) => {
      hash.update(bytes);
    },
    finish: () => hash.digest(),
  };
}
