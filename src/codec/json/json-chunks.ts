/**
 * Converts a protobuf message to JSON incrementally, so that a large gateway response does not block the
 * event loop.
 */

import { Reader } from "../protobuf/wire-reader.ts";
import { messageFields } from "./api-schema.generated.ts";
import { fieldsOf, readValue, toJson } from "./json-codec.ts";

/**
 * Size limit, in bytes, up to which a protobuf message is converted to JSON in one step. A larger message is
 * converted field by field.
 */
const SINGLE_CHUNK_BYTES_MAX = 1 << 13;

/**
 * Converts an encoded protobuf message to JSON, and yields the text in chunks. The elements of each repeated
 * field must be adjacent in the input. MetaStore's own protobuf encoders guarantee that.
 *
 * @throws DecodeError if the bytes are malformed.
 */
export function* jsonChunks(type: string, bytes: Uint8Array): Generator<string, void, void> {
  if (bytes.length <= SINGLE_CHUNK_BYTES_MAX) {
    yield JSON.stringify(toJson(type, bytes));
    return;
  }
  const fields = fieldsOf(type);
  const reader = new Reader(bytes);
  let separator = "{";
  /** Name of the repeated protobuf field whose JSON array is being written, or "" if no array is open. */
  let list = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    const field = fields.find(([number]) => number === tag >>> 3);
    if (field === undefined) {
      reader.skip(tag);
      continue;
    }
    const [, name, fieldType, kind] = field;
    const isList = kind === "list";
    if (name === list) yield ",";
    else yield `${list === "" ? "" : "]"}${separator}"${name}":${isList ? "[" : ""}`;
    separator = ",";
    list = isList ? name : "";
    if (fieldType in messageFields) yield* jsonChunks(fieldType, reader.view());
    else yield JSON.stringify(readValue(reader, fieldType));
  }
  yield `${list === "" ? "" : "]"}${separator === "{" ? "{" : ""}}`;
}
