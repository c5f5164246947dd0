import { createDigest, digestBytes } from "../../lib/hash/sha256.ts";
import { damaged } from "./chunk-source.ts";

/** The bytes of a backup that are whole: the last 32 are the SHA-256 of all before. */
export interface WholeBytes {
  readonly sizeBytes: number;
  readonly sha256: Buffer;
}

/**
 * Whether all bytes of a backup have come, as etcdctl looks at it: of what they say nothing is read. Throws StorageFailure, and
 * what `blocks` throws.
 */
export async function checkDigest(blocks: AsyncIterable<Uint8Array>, name: string): Promise<WholeBytes> {
  const digest = createDigest();
  let sizeBytes = 0;
  // What may yet turn out to be the end.
  let kept: Uint8Array = new Uint8Array(0);
  for await (const block of blocks) {
    sizeBytes += block.length;
    const bytes = kept.length === 0 ? block : Buffer.concat([kept, block]);
    const end = Math.max(0, bytes.length - digestBytes);
    digest.update(bytes.subarray(0, end));
    kept = bytes.subarray(end);
  }
  const sha256 = Buffer.from(kept);
  if (!sha256.equals(digest.finish())) throw damaged(name, "its SHA-256 does not match");
  return { sizeBytes, sha256 };
}
