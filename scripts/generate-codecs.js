// Generates the codecs of the auth, cluster, maintenance, lock and election services, and the schema that the
// JSON gateway uses, from the files in proto/. Run it with `npm run generate` after changing one of those files.
//
// protobufjs parses the definitions. The generated functions use the Reader and Writer of src/codec, so they
// have the same value types and reject the same malformed input as the hand-written codecs, and the program
// does not load a protobuf library at startup.
import { execFileSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import protobuf from "protobufjs";

const repository = fileURLToPath(new URL("..", import.meta.url));
const banner = "// Generated from proto/ by scripts/generate-codecs.js (npm run generate). Do not edit.\n";

const generatedServices = ["Auth", "Cluster", "Maintenance", "Lock", "Election"];
/** Messages that the generated ones embed, but whose codecs are on the hot path and written by hand. */
const handWritten = ["ResponseHeader", "KeyValue"];

/** For each scalar type: the protobuf wire type, the default value, and the Reader and Writer methods. */
const scalars = {
  bool: { wireType: 0, initial: "false", read: "bool", write: "bool" },
  int32: { wireType: 0, initial: "0", read: "int32", write: "int64" },
  uint32: { wireType: 0, initial: "0", read: "uint32", write: "int64" },
  int64: { wireType: 0, initial: "0", read: "int64", write: "int64" },
  uint64: { wireType: 0, initial: "0", read: "uint64", write: "int64" },
  string: { wireType: 2, initial: '""', read: "text", write: "text", writeList: "texts" },
  bytes: { wireType: 2, initial: "EMPTY", read: "bytes", write: "bytes" },
};

/** Member and lease ids use all 64 bits, so these fields are bigints. */
const idFields = ["ID", "memberID", "targetID", "leader", "lease"];
const idScalars = {
  int64: { wireType: 0, initial: "0n", read: "bigInt64", write: "bigInt64" },
  uint64: { wireType: 0, initial: "0n", read: "bigUint64", write: "bigUint64" },
};

/** Fields that are not decoded in the usual way for their type. */
const specialFields = {
  "HashKVRequest.revision": { ...scalars.int64, read: "clampedInt64" },
  "SnapshotResponse.blob": { wireType: 2, initial: "Buffer.alloc(0)", read: "view", write: "rawBytes" },
};

/** Converts a proto name to our spelling, such as `peerURLs` to `peerUrls` and `range_end` to `rangeEnd`. */
const toIdentifier = (name) =>
  name
    .replace(/^ID$/, "id")
    .replace(/ID|URL|KV/, (acronym) => acronym[0] + acronym.slice(1).toLowerCase())
    .replace(/_(.)/g, (_, letter) => letter.toUpperCase());

const isMessage = (type) => type instanceof protobuf.Type;
const fieldsOf = (type) => type.fieldsArray.toSorted((left, right) => left.id - right.id);
const nameOf = (type) => type.fullName.slice(1);

function loadServices() {
  const folder = join(repository, "proto");
  const files = readdirSync(folder).map((name) => join(folder, name));
  const root = new protobuf.Root().loadSync(files, { keepCase: true, alternateCommentMode: true });
  const collect = (node) =>
    node instanceof protobuf.Service ? node : (node.nestedArray ?? []).flatMap(collect);
  return collect(root.resolveAll());
}

/** Returns the request and response types of `methods`, and all message and enum types that they refer to. */
function typesOf(methods) {
  const types = new Set(
    methods.flatMap((method) => [method.resolvedRequestType, method.resolvedResponseType]),
  );
  for (const type of types) {
    for (const { resolvedType } of type.fieldsArray ?? []) if (resolvedType) types.add(resolvedType);
  }
  return [...types];
}

/** Returns the default value of a field, and the statements that write and read it. */
function fieldCode(field) {
  const property = `message.${toIdentifier(field.name)}`;
  const embedded = isMessage(field.resolvedType) ? toIdentifier(field.resolvedType.name) : undefined;
  const scalar = embedded
    ? { wireType: 2, initial: "undefined", read: "message", write: "message", writeList: "messages" }
    : (specialFields[`${field.parent.name}.${field.name}`] ??
      (idFields.includes(field.name) ? idScalars : scalars)[field.resolvedType ? "int32" : field.type]);
  const method = field.repeated ? scalar?.writeList : scalar?.write;
  if (method === undefined || field.partOf || field.map) {
    throw new Error(
      `cannot generate a codec for ${nameOf(field)}: add its type to scripts/generate-codecs.js`,
    );
  }
  const tag = (field.id << 3) | scalar.wireType;
  const value = `reader.${scalar.read}(${embedded ? `read${embedded}` : ""})`;
  return {
    initial: `${toIdentifier(field.name)}: ${field.repeated ? "[]" : scalar.initial}`,
    write: `writer.${method}(${tag}, ${property}${embedded ? `, write${embedded}` : ""});`,
    read: `if (tag === ${tag}) ${field.repeated ? `${property}.push(${value})` : `${property} = ${value}`};`,
  };
}

function messageCode(type) {
  const name = toIdentifier(type.name);
  const fields = fieldsOf(type).map(fieldCode);
  // The Writer fills its buffer from the end, so the fields are written in descending order.
  return `
export function write${name}(writer: Writer, message: api.${name}): void {
  ${fields
    .map(({ write }) => write)
    .reverse()
    .join("\n")}
}

export function read${name}(reader: Reader): api.${name} {
  const message: api.${name} = { ${fields.map(({ initial }) => initial).join(", ")} };
  while (reader.hasMore) {
    const tag = reader.tag();
    ${fields.map(({ read }) => `${read}\nelse `).join("")}reader.skip(tag);
  }
  return message;
}

export const encode${name} = encoder(write${name});
export const decode${name} = decoder(read${name});
`;
}

function codecsCode(services) {
  const methods = services
    .filter(({ name }) => generatedServices.includes(name))
    .flatMap((each) => each.methodsArray);
  // Messages that are empty or hold only a header share the codecs of header-codec.ts.
  const needsCodec = (type) =>
    !handWritten.includes(type.name) && type.fieldsArray.some(({ name }) => name !== "header");
  return `${banner}import { EMPTY } from "../../lib/bytes.ts";
import type * as api from "../messages.ts";
import { decoder, encoder } from "../protobuf/codec.ts";
import type { Reader } from "../protobuf/wire-reader.ts";
import type { Writer } from "../protobuf/wire-writer.ts";
import { readResponseHeader, writeResponseHeader } from "./header-codec.ts";
import { readKeyValue, writeKeyValue } from "./key-value-codec.ts";
${typesOf(methods).filter(isMessage).filter(needsCodec).map(messageCode).join("")}`;
}

function schemaCode(services) {
  // The comment above an RPC lists its HTTP paths, as in "POST /v3/kv/put".
  const pathsOf = (method) => /^POST (.+)$/m.exec(method.comment ?? "")?.[1].split(/,\s*/) ?? [];
  const methods = services
    .flatMap((each) => each.methodsArray)
    .filter((method) => pathsOf(method).length > 0);
  const routes = methods.flatMap((method) => {
    const types = [method.resolvedRequestType, method.resolvedResponseType].map(nameOf);
    return pathsOf(method).map((path) => [path, [`/${nameOf(method.parent)}/${method.name}`, ...types]]);
  });
  const rowOf = ({ id, name, type, resolvedType, repeated, partOf }) => [
    id,
    name,
    resolvedType ? nameOf(resolvedType) : type,
    ...(repeated ? ["list"] : partOf ? ["oneof"] : []),
  ];
  const types = typesOf(methods);
  const messages = types.filter(isMessage).map((type) => [nameOf(type), fieldsOf(type).map(rowOf)]);
  const enums = types.filter((type) => !isMessage(type)).map((type) => [nameOf(type), type.values]);
  const literal = (entries) => JSON.stringify(Object.fromEntries(entries));
  return `${banner}
/** Describes one field of a message. \`kind\` is set if the field is repeated or belongs to a oneof. */
export type FieldRow = readonly [number: number, name: string, type: string, kind?: "list" | "oneof"];

/** Maps the full name of each message to its fields, in ascending order of field number. */
export const messageFields: Readonly<Record<string, readonly FieldRow[]>> = ${literal(messages)};

/** Maps the full name of each enum to its values by name. */
export const enumValues: Readonly<Record<string, Readonly<Record<string, number>>>> = ${literal(enums)};

/** Maps each HTTP path of the gateway to its gRPC method and that method's request and response types. */
export const httpRoutes: Readonly<Record<string, readonly [path: string, request: string, response: string]>> = ${literal(routes)};
`;
}

/** Returns the formatted text of each generated file, by its path in the repository. */
export function generateFiles() {
  const services = loadServices();
  const biome = join(repository, "node_modules/@biomejs/biome/bin/biome");
  const format = (path, input) => [
    path,
    execFileSync(process.execPath, [biome, "format", `--stdin-file-path=${path}`], {
      cwd: repository,
      input,
      encoding: "utf8",
    }),
  ];
  return new Map([
    format("src/codec/services/service-codecs.generated.ts", codecsCode(services)),
    format("src/codec/json/api-schema.generated.ts", schemaCode(services)),
  ]);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  for (const [path, text] of generateFiles()) writeFileSync(join(repository, path), text);
}
