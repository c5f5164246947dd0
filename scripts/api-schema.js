// Makes src/codec/json/api-schema.generated.ts of proto/: `node scripts/api-schema.js && npm run format`. It is what the JSON gateway knows of the messages.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { loadSync } from "@grpc/proto-loader";

const folder = fileURLToPath(new URL("../proto", import.meta.url));
const target = fileURLToPath(new URL("../src/codec/json/api-schema.generated.ts", import.meta.url));

const scalars = new Map([
  ["TYPE_BYTES", "bytes"],
  ["TYPE_STRING", "string"],
  ["TYPE_BOOL", "bool"],
  ["TYPE_INT64", "int64"],
  ["TYPE_UINT64", "uint64"],
  ["TYPE_INT32", "int32"],
  ["TYPE_UINT32", "uint32"],
]);

/** What src/codec/json/api-schema.generated.ts holds. */
export function describeApi() {
  const files = readdirSync(folder).filter((name) => name.endsWith(".proto"));
  const loaded = loadSync(files, { keepCase: true, enums: String, includeDirs: [folder] });
  const texts = files.map((name) => readFileSync(join(folder, name), "utf8"));
  const paths = httpPaths(texts);
  const oneofNames = namesInOneofs(texts);
  const messages = new Map();
  const enums = new Map();
  for (const [name, definition] of Object.entries(loaded)) {
    if (definition.format?.includes("EnumDescriptor")) enums.set(name, valuesOf(definition.type));
  }
  const routes = [];
  for (const service of Object.values(loaded).filter(({ format }) => format === undefined)) {
    for (const { path, requestType, responseType } of Object.values(service)) {
      const served = paths.get(path) ?? [];
      if (served.length === 0) continue;
      const types = [requestType, responseType].map(({ type }) => fullName(loaded, type));
      for (const each of types) collect(each, loaded, messages, enums, oneofNames);
      for (const http of served) routes.push([http, [path, ...types]]);
    }
  }
  return {
    messageFields: Object.fromEntries(messages),
    enumValues: Object.fromEntries(enums),
    httpRoutes: Object.fromEntries(routes),
  };
}

function textOf({ messageFields, enumValues, httpRoutes }) {
  return `// Made by \`node scripts/api-schema.js && npm run format\` of proto/; do not edit.

/** A field: its number, its name, its type, and what else it is. */
export type FieldRow = readonly [number: number, name: string, type: string, kind?: "list" | "oneof"];

/** By full name, in the order of the field numbers. */
export const messageFields: Readonly<Record<string, readonly FieldRow[]>> = ${JSON.stringify(messageFields)};

export const enumValues: Readonly<Record<string, Readonly<Record<string, number>>>> = ${JSON.stringify(enumValues)};

/** Of each HTTP path: the gRPC path, and the types of request and response. */
export const httpRoutes: Readonly<Record<string, readonly [path: string, request: string, response: string]>> = ${JSON.stringify(httpRoutes)};
`;
}

/** The loader says of every field of a message with a oneof that it is in it. */
function namesInOneofs(texts) {
  const bodies = texts.flatMap((text) => [...text.matchAll(/^\s*oneof \w+ \{([^}]*)\}/gm)]);
  return new Set(bodies.flatMap(([, body]) => [...body.matchAll(/(\w+) = \d+/g)].map(([, name]) => name)));
}

/** By gRPC path: the comment above each method names its HTTP paths. */
function httpPaths(texts) {
  const found = new Map();
  for (const text of texts) {
    const [, scope] = /^package (\S+);/m.exec(text);
    for (const [, service, body] of text.matchAll(/^service (\w+) \{\n(.*?)^\}/gms)) {
      for (const [, paths, name] of body.matchAll(
        /\/\/ POST ([^\n]+)\n(?:\s*\/\/[^\n]*\n)*\s*rpc (\w+)\(/g,
      )) {
        found.set(`/${scope}.${service}/${name}`, paths.split(/,\s*/));
      }
    }
  }
  return found;
}

function valuesOf({ value }) {
  return Object.fromEntries(value.map(({ name, number }) => [name, number]));
}

function fullName(loaded, type) {
  const entry = Object.entries(loaded).find(([, definition]) => definition.type === type);
  if (entry !== undefined) return entry[0];
  return Object.entries(loaded).find(
    ([name, each]) => each.type?.name === type.name && name.endsWith(type.name),
  )[0];
}

function collect(name, loaded, messages, enums, oneofNames) {
  if (messages.has(name)) return;
  const rows = [];
  messages.set(name, rows);
  const { type } = loaded[name];
  for (const nested of type.enumType ?? []) enums.set(`${name}.${nested.name}`, valuesOf(nested));
  for (const field of [...type.field].sort((left, right) => left.number - right.number)) {
    const scalar = scalars.get(field.type);
    const of = scalar ?? resolve(field.typeName, name, loaded, enums);
    const isList = field.label === "LABEL_REPEATED";
    const isOneof = type.oneofDecl?.length > 0 && oneofNames.has(field.name);
    rows.push([field.number, field.name, of, ...(isList ? ["list"] : isOneof ? ["oneof"] : [])]);
    if (field.type === "TYPE_MESSAGE") collect(of, loaded, messages, enums, oneofNames);
  }
}

/** From the scope of the message outwards, as protobuf looks names up. */
function resolve(typeName, scope, loaded, enums) {
  const bare = typeName.replace(/^\./, "");
  const scopes = scope.split(".");
  for (let depth = scopes.length; depth >= 0; depth--) {
    const candidate = [...scopes.slice(0, depth), bare].join(".");
    if (candidate in loaded || enums.has(candidate)) return candidate;
  }
  throw new Error(`${typeName} in ${scope} is unknown`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(target, textOf(describeApi()));
