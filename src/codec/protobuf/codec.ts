/**
 * Turns functions that write or read a message's protobuf fields into functions that encode it to a buffer or
 * decode it from one.
 */

import { type DecodeLimits, Reader } from "./wire-reader.ts";
import { Writer } from "./wire-writer.ts";

const writer = new Writer();

/** Returns a function that encodes one message. Later calls never modify a buffer that it has returned. */
export function encoder<T>(write: (writer: Writer, message: T) => void): (message: T) => Buffer {
  return (message) => {
    writer.begin();
    write(writer, message);
    return writer.finish();
  };
}

/** Returns a function that decodes one message and throws DecodeError if the bytes are malformed. */
export function decoder<T>(read: (reader: Reader) => T): (bytes: Uint8Array, limits?: DecodeLimits) => T {
  return (bytes, limits) => read(new Reader(bytes, limits));
}
