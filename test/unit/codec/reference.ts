/**
 * Reference codecs that @grpc/proto-loader builds from proto/, for comparison with the codecs in src/codec.
 */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { loadSync, type MessageTypeDefinition, type PackageDefinition } from "@grpc/proto-loader";

const protoFolder = fileURLToPath(new URL("../../../proto", import.meta.url));

/** The definitions of all proto files, loaded with @grpc/proto-loader as an independent reference. */
export const packages: PackageDefinition = loadSync(readdirSync(protoFolder), {
  includeDirs: [protoFolder],
  keepCase: true,
  longs: String,
  enums: Number,
  defaults: true,
  oneofs: false,
});

/** A message in proto-loader's form, with proto field names, int64 as decimal strings and bytes as Buffers. */
export type WireObject = Record<string, unknown>;

export interface ReferenceCodec {
  encode(message: WireObject): Buffer;
  decode(bytes: Uint8Array): WireObject;
}

/** Returns proto-loader's codec for the message `name`, such as "etcdserverpb.PutRequest". */
export function referenceCodec(name: string): ReferenceCodec {
  const definition = packages[name];
  assert(definition !== undefined && isMessage(definition), `${name} is not in proto/`);
  return {
    encode: (message) => definition.serialize(message),
    decode: (bytes) => definition.deserialize(Buffer.from(bytes)) as WireObject,
  };
}

function isMessage(
  definition: PackageDefinition[string],
): definition is MessageTypeDefinition<object, object> {
  return definition.format === "Protocol Buffer 3 DescriptorProto";
}
