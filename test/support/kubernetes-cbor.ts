/** Encodes a custom resource as kube-apiserver does with the feature gate `CBORServingAndStorage`. */

import { encode, Token, Type } from "cborg";
import type { ByteString } from "../../src/lib/bytes.ts";

const typeEncoders = { string: (text: string) => new Token(Type.bytes, new TextEncoder().encode(text)) };

export function storedCbor(object: object): ByteString {
  return `\xd9\xd9\xf7${Buffer.from(encode(object, { typeEncoders })).toString("latin1")}` as ByteString;
}
