/** The messages of proto/, with codecs that convert them to and from protobuf and JSON. See DESIGN.md. */

export { toAuthHistory } from "./auth-history.ts";
export { type AuthChangeKind, authChangeKinds, nestedOpsMax } from "./custom-fields.ts";
export { httpRoutes } from "./json/api-schema.generated.ts";
export { jsonChunks } from "./json/json-chunks.ts";
export { fromJson, toJson } from "./json/json-codec.ts";
export { parseJson } from "./json/json-parser.ts";
export * from "./messages.generated.ts";
export { permissionText, toGrantedPermission } from "./permission.ts";
export { decoder, encodeInto, encoder } from "./protobuf/codec.ts";
export { type DecodeLimits, NO_BYTES, Reader, UnknownFieldError } from "./protobuf/wire-reader.ts";
export { Writer } from "./protobuf/wire-writer.ts";
export { spliceWatchEvents, type WatchId } from "./watch-events.ts";
