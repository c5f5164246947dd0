/**
 * Reads `metadata.deletionTimestamp` from a stored object, which is the only part of a Kubernetes value that undo decodes. The protobuf
 * envelope is described at https://kubernetes.io/docs/reference/using-api/api-concepts/#protobuf-encoding.
 */

import { Reader } from "../../codec/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";

const PROTOBUF_MAGIC = "k8s\0";
/** The numbers of the fields `Unknown.raw`, the object's `metadata` and `ObjectMeta.deletionTimestamp`. */
const FIELD_PATH = [2, 1, 9];
const LENGTH_DELIMITED = 2;

/** Returns undefined if the value is encrypted, or neither valid protobuf nor valid JSON. */
export function hasDeletionTimestamp(value: ByteString): boolean | undefined {
  try {
    if (!value.startsWith(PROTOBUF_MAGIC))
      return typeof JSON.parse(value).metadata.deletionTimestamp === "string";
    let message: Buffer | undefined = toBytes(value).subarray(PROTOBUF_MAGIC.length);
    for (const number of FIELD_PATH) message &&= fieldOf(message, number);
    return message !== undefined;
  } catch {
    return undefined;
  }
}

function fieldOf(message: Buffer, number: number): Buffer | undefined {
  for (const reader = new Reader(message); reader.hasMore; ) {
    const tag = reader.tag();
    if (tag === ((number << 3) | LENGTH_DELIMITED)) return reader.view();
    reader.skip(tag);
  }
  return undefined;
}
