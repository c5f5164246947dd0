/**
 * 3ab0233c exits on a log entry with an operation, and 0.1.0 writes such entries, but both report cluster version 6. Of what they
 * tell a peer, only the status report differs.
 */
export function readsOperations(statusReport: Uint8Array): boolean {
  return JSON.parse(Buffer.from(statusReport).toString()).metrics?.undoImpaired !== undefined;
}
