/** Derives the size limits of HTTP request bodies from the limits of the gRPC API. */

import type { ByteString } from "../../../../lib/bytes.ts";
import { limits } from "../../../../lib/limits.ts";

/**
 * Returns the size of the largest value that an HTTP PUT can store under `key`, in bytes. The key uses up
 * part of the request size limit: once for the put itself, and once more for each precondition. The result is
 * negative if the key alone is too large.
 */
export function valueBytesMax(requestBytesMax: number, key: ByteString, conditions: number): number {
  return requestBytesMax - limits.httpWriteOverheadBytes - key.length * (1 + conditions);
}

/**
 * Factor by which a JSON gateway request may exceed the size limit of a gRPC request. JSON is larger than
 * protobuf because of base64 and field names.
 */
const JSON_SIZE_FACTOR = 1.5;

/** Returns the maximum size of a JSON gateway request body, given the maximum size of a protobuf message. */
export function jsonBytesMax(messageBytesMax: number): number {
  return Math.ceil(messageBytesMax * JSON_SIZE_FACTOR);
}
