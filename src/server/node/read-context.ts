/** Encodes the context that identifies a ReadIndex request to Raft and comes back with its response. */

import type { ReadState } from "../raft/index.ts";
import type { ConfirmedRead } from "./read-index.ts";

const CONTEXT_BYTES = 12;

/**
 * Encodes the context of a ReadIndex request from the process's random nonce (4 bytes) and the number of the
 * request (8 bytes).
 */
export function encodeReadContext(nonce: number, context: number): Uint8Array {
  const bytes = new Uint8Array(CONTEXT_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, nonce);
  view.setFloat64(4, context);
  return bytes;
}

/**
 * Returns the ReadIndex responses that belong to requests from this process. Each request carries a random
 * per-process nonce, so responses to requests from before a restart are recognized and dropped.
 */
export function decodeOwnReads(nonce: number, states: readonly ReadState[]): ConfirmedRead[] {
  const reads: ConfirmedRead[] = [];
  for (const { index, context } of states) {
    // The bytes come from another member and may be malformed.
    if (context.length !== CONTEXT_BYTES) continue;
    const view = new DataView(context.buffer, context.byteOffset, context.byteLength);
    if (view.getUint32(0) === nonce) reads.push({ index, context: view.getFloat64(4) });
  }
  return reads;
}
