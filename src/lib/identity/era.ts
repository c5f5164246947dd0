/**
 * Divides the Raft terms into eras. `--force-new-cluster` starts a new era, so that an archive or a client can distinguish the
 * new log from that of the lost members.
 */

/** Number of consecutive terms in an era. Elections alone rarely reach the next era. */
export const termsPerEra = 10_000;

export function eraOf(term: number): number {
  return Math.floor(term / termsPerEra);
}
