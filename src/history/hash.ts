/** The hash behind the check values of IDs and in stored streaks, so it must never change. It detects accidents, and is no protection against an attacker. */

/** Returns 32 bits. This is FNV-1a with a final mix, because check values are sums of hashes of similar texts. */
export function hashOf(text: string): number {
  let hash = 0x811c_9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x0100_0193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** Returns the last `length` digits of 32 bits in base 36. */
export function hashText(hash: number, length: number): string {
  return (hash >>> 0).toString(36).padStart(length, "0").slice(-length);
}
