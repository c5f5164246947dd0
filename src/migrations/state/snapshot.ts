/** Before timelines, field 10 of `StateMeta` was a text, the cluster's fingerprint. All other fields have kept their meaning. */

import { decodeStateMeta, Reader } from "../../codec/index.ts";
import { decodeStateChunk, encodeStateChunk } from "../../server/state/index.ts";
import { isFingerprint } from "../fingerprint.ts";

/** The tags of `StateChunk.meta` and of field 10 within it. */
const META_TAG = 0x0a;
const FINGERPRINT_TAG = 0x52;

/** Returns the fingerprint in the first chunk of a snapshot, or undefined if the chunk has none. */
export function fingerprintIn(chunk: Uint8Array): string | undefined {
  const meta = cutField(chunk, META_TAG)?.value;
  const text = meta && cutField(meta, FINGERPRINT_TAG)?.value.toString("latin1");
  return text !== undefined && isFingerprint(text) ? text : undefined;
}

/** Returns a chunk without its fingerprint, so that its timeline is pending. Any other chunk is returned as it is. */
export function upgradeChunk(chunk: Uint8Array): Uint8Array {
  if (fingerprintIn(chunk) === undefined) return chunk;
  const { value, rest } = cutField(chunk, META_TAG)!;
  const meta = decodeStateMeta(cutField(value, FINGERPRINT_TAG)!.rest);
  return encodeStateChunk({ ...decodeStateChunk(rest), meta });
}

/** Splits a message into the value of a length-delimited field with a tag of one byte, and a message with all other fields. */
function cutField(message: Uint8Array, wanted: number): { value: Buffer; readonly rest: Buffer } | undefined {
  const reader = new Reader(message);
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag !== wanted) {
      reader.skip(tag);
      continue;
    }
    const value = reader.view();
    const start = value.byteOffset - message.byteOffset;
    const headerBytes = 1 + Math.ceil(value.length.toString(2).length / 7);
    return {
      value,
      get rest() {
        return Buffer.concat([
          message.subarray(0, start - headerBytes),
          message.subarray(start + value.length),
        ]);
      },
    };
  }
  return undefined;
}
