import { Reader } from "../protobuf/wire-reader.ts";
import { messageFields } from "./api-schema.generated.ts";
import { fieldsOf, readValue, toJson } from "./json-codec.ts";

/** A message of no more is one piece: it takes a millisecond or several. */
const WHOLE_BYTES = 1 << 13;

/**
 * The JSON text of a message piece by piece: toJson would hold everybody else up where it is long. The entries of a list stand together
 * in `bytes`, as our encoders put them. Throws DecodeError for malformed bytes.
 */
export function* jsonPieces(type: string, bytes: Uint8Array): Generator<string, void, void> {
  if (bytes.length <= WHOLE_BYTES) {
    yield JSON.stringify(toJson(type, bytes));
    return;
  }
  const fields = fieldsOf(type);
  const reader = new Reader(bytes);
  let separator = "{";
  /** The name of the list whose entries are being read. */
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
    if (fieldType in messageFields) yield* jsonPieces(fieldType, reader.view());
    else yield JSON.stringify(readValue(reader, fieldType));
  }
  yield `${list === "" ? "" : "]"}${separator === "{" ? "{" : ""}}`;
}
