/**
 * Converts CBOR (RFC 8949) to the JSON that the API server returns for it. With the feature gate `CBORServingAndStorage`,
 * kube-apiserver stores custom resources in this encoding (KEP 4222).
 */

import { decode, type TagDecodeControl, type Token, Tokenizer } from "cborg";
import type { ByteString } from "../lib/text/byte-string.ts";
import { assertDepth, type Json, utf8 } from "./message.ts";
import { countField, DamagedValueError } from "./wire.ts";

const SELF_DESCRIBED_TAG = 55_799;
/** The tag of bytes that JSON has in base64. Kubernetes writes its strings as bytes without a tag. */
const BASE64_TAG = 22;

const options = {
  useMaps: true,
  allowBigInt: true,
  allowIndefinite: true,
  tags: {
    [SELF_DESCRIBED_TAG]: (content: TagDecodeControl) => content(),
    [BASE64_TAG]: (content: TagDecodeControl) =>
      btoa(Array.from(content() as Uint8Array, (byte) => String.fromCharCode(byte)).join("")),
  },
};

/** Applies the limit on fields before the library builds the whole value. */
class CountingTokenizer extends Tokenizer {
  override next(): Token {
    // A field has two tokens, its name and its value.
    countField(0.5);
    return super.next();
  }
}

/** @throws DamagedValueError */
export function parseCbor(value: ByteString): Json {
  const bytes = new Uint8Array(value.length).map((_, index) => value.charCodeAt(index));
  try {
    return toJson(decode(bytes, { ...options, tokenizer: new CountingTokenizer(bytes, options) }), 0);
  } catch (error) {
    // The library's messages can quote the value.
    throw error instanceof DamagedValueError ? error : new DamagedValueError("its CBOR is invalid");
  }
}

function toJson(item: unknown, depth: number): Json {
  if (item instanceof Uint8Array) return utf8.decode(item);
  if (typeof item === "bigint") return Number(item);
  if (typeof item !== "object" || item === null) return (item ?? null) as Json;
  assertDepth(depth);
  if (Array.isArray(item)) return item.map((each) => toJson(each, depth + 1));
  const entries = Array.from(
    item as Map<unknown, unknown>,
    ([name, each]) => [String(toJson(name, depth + 1)), toJson(each, depth + 1)] as const,
  );
  // CBOR has short names first. With the order of a custom resource's JSON, a change of the encoding alone is no difference.
  return Object.fromEntries(entries.sort(([left], [right]) => (left < right ? -1 : 1)));
}
