/**
 * Turns functions that write or read a message's protobuf fields into functions that encode it to a buffer or
 * decode it from one.
 */

import { type DecodeLimits, Reader } from "./wire-reader.ts";
import { Writer } from "./wire-writer.ts";

/** The writer of all encoders. Encoding is synchronous, so they never use it at the same time. */
export const sharedWriter = new Writer();

/** Returns a function that encodes one message. Later calls never modify a buffer that it has returned. */
export function encoder<T>(write: (writer: Writer, message: T) => void): (message: T) => Buffer {
  return (message) => {
    sharedWriter.begin();
    write(sharedWriter, message);
    return sharedWriter.finish();
  };
}

/** Encodes one message at `offset` in `target`, which must be large enough. Returns the offset after the message. */
export function encodeInto<T>(
  target: Buffer,
  offset: number,
  write: (writer: Writer, message: T) => void,
  message: T,
): number {
  sharedWriter.begin();
  write(sharedWriter, message);
  return sharedWriter.finishInto(target, offset);
}

/**
 * Returns a function that decodes one message and throws DecodeError if the bytes are malformed.
 * @param adjustLimits - Converts the caller's limits to those for this type of message.
 */
export function decoder<T>(
  read: (reader: Reader) => T,
  adjustLimits?: (limits: DecodeLimits) => DecodeLimits | undefined,
): (bytes: Uint8Array, limits?: DecodeLimits) => T {
  if (adjustLimits === undefined) return (bytes, limits) => read(new Reader(bytes, limits));
  return (bytes, limits) => read(new Reader(bytes, limits && adjustLimits(limits)));
}
