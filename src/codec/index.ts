/** The message types of the etcd v3 API, with codecs that convert them to and from protobuf and JSON. */
export { httpRoutes } from "./json/api-schema.generated.ts";
export { jsonChunks } from "./json/json-chunks.ts";
export { fromJson, toJson } from "./json/json-codec.ts";
export { parseJson } from "./json/json-parser.ts";
export * from "./messages.ts";
export { decoder, encoder } from "./protobuf/codec.ts";
export type { DecodeLimits } from "./protobuf/wire-reader.ts";
export { Reader } from "./protobuf/wire-reader.ts";
export { Writer } from "./protobuf/wire-writer.ts";
export * from "./services/commit-times-codec.ts";
export * from "./services/header-codec.ts";
export * from "./services/health-codec.ts";
export * from "./services/key-value-codec.ts";
export * from "./services/kv-codec.ts";
export * from "./services/lease-codec.ts";
export * from "./services/service-codecs.generated.ts";
export * from "./services/txn-codec.ts";
export * from "./services/watch-codec.ts";
