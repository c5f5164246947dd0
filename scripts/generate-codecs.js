// Generates the types and codecs of all messages, the client's table of methods, and the schema of the JSON gateway
// from the files in proto/. Run it with `npm run generate` after changing one of those files.
//
// protobufjs parses the definitions. The generated functions use the Reader and Writer of src/codec, so the program
// does not load a protobuf library.
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  annotationsOf,
  fullNameOf,
  isEnum,
  isMessage,
  isService,
  loadDefinitions,
  nameOf,
  reachableFrom,
  typesOfMethod,
  uncapitalized,
} from "./codecs/definitions.js";
import { enumCode, messageCode } from "./codecs/message-code.js";

const repository = fileURLToPath(new URL("..", import.meta.url));
const banner = "// Generated from proto/ by scripts/generate-codecs.js (npm run generate). Do not edit.\n";

/**
 * Throws if a strict message embeds a message of its own package that skips unknown fields. The requests of RPCs are
 * exempt, because clients may send fields that the server does not know.
 */
function assertStrictThroughout(types, methods) {
  const requests = methods.map((method) => method.resolvedRequestType);
  for (const outer of types.filter((type) => annotationsOf(type).strict)) {
    for (const { resolvedType: inner } of outer.fieldsArray) {
      if (!isMessage(inner) || inner.parent !== outer.parent || requests.includes(inner)) continue;
      if (!annotationsOf(inner).strict)
        throw new Error(`${inner.name} is part of ${outer.name}, so it needs @strict`);
    }
  }
}

function unaryMethodsCode(methods) {
  const rows = methods
    .filter((method) => !method.requestStream && !method.responseStream)
    .map((method) => {
      const [request, response] = typesOfMethod(method).map(nameOf);
      const path = `/${fullNameOf(method.parent)}/${method.name}`;
      const isRead = annotationsOf(method).readOnly === true;
      return `${uncapitalized(nameOf(method))}: { path: "${path}", isRead: ${isRead}, encode: encode${request}, decode: decode${response} }`;
    });
  return `/** The path of each unary RPC, and the functions with which a client encodes its request and decodes its response. */
    export const unaryMethods = { ${rows} } as const;`;
}

function messagesCode(types, methods) {
  // Other messages refer to the codecs of the two shared ones, which must therefore be initialized first.
  const isShared = ({ name }) => name === "EmptyMessage" || name === "HeaderOnlyResponse";
  const declarations = types
    .toSorted((left, right) => isShared(right) - isShared(left))
    .map((type) => (isEnum(type) ? enumCode(type) : messageCode(type, true)));
  return `${banner}import { type ByteString, EMPTY } from "../lib/bytes.ts";
    import { DecodeError } from "../lib/errors.ts";
    import * as custom from "./custom-fields.ts";
    import { decoder, encoder } from "./protobuf/codec.ts";
    import { NO_BYTES, type Reader, UnknownFieldError } from "./protobuf/wire-reader.ts";
    import type { Writer } from "./protobuf/wire-writer.ts";

    ${[...declarations, unaryMethodsCode(methods)].join("\n\n")}`;
}

/** The peer messages use Raft's types, which src/codec may not import. */
function peerMessagesCode(messages) {
  return `${banner}import { NO_BYTES, type Reader, type Writer } from "../../../codec/index.ts";
    import { DecodeError } from "../../../lib/errors.ts";
    import type * as raft from "../../raft/index.ts";
    import * as custom from "./raft-messages.ts";

    ${messages.map((message) => messageCode(message, false)).join("\n\n")}`;
}

function schemaCode(allMethods) {
  // The comment above an RPC lists its HTTP paths, as in "POST /v3/kv/put".
  const pathsOf = (method) => /^POST (.+)$/m.exec(method.comment ?? "")?.[1].split(/,\s*/) ?? [];
  const methods = allMethods.filter((method) => pathsOf(method).length > 0);
  const routes = methods.flatMap((method) => {
    const types = typesOfMethod(method).map(fullNameOf);
    return pathsOf(method).map((path) => [path, [`/${fullNameOf(method.parent)}/${method.name}`, ...types]]);
  });
  const rowOf = ({ id, name, type, resolvedType, repeated, partOf }) => [
    id,
    name,
    resolvedType ? fullNameOf(resolvedType) : type,
    ...(repeated ? ["list"] : partOf ? ["oneof"] : []),
  ];
  const types = reachableFrom(methods.flatMap(typesOfMethod));
  const fieldsOf = (type) => type.fieldsArray.toSorted((left, right) => left.id - right.id);
  const messages = types.filter(isMessage).map((type) => [fullNameOf(type), fieldsOf(type).map(rowOf)]);
  const enums = types.filter((type) => !isMessage(type)).map((type) => [fullNameOf(type), type.values]);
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
export function generateFiles(protoFolder = join(repository, "proto")) {
  const definitions = loadDefinitions(protoFolder);
  const methods = definitions.filter(isService).flatMap((service) => service.methodsArray);
  const ownMessages = (file) => definitions.filter((node) => isMessage(node) && node.filename === file);
  const shared = reachableFrom([...ownMessages("metastore.proto"), ...methods.flatMap(typesOfMethod)]);
  assertStrictThroughout(shared, methods);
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
    format(
      "src/codec/messages.generated.ts",
      messagesCode(
        definitions.filter((node) => shared.includes(node)),
        methods,
      ),
    ),
    format("src/server/peer/stream/peer-messages.generated.ts", peerMessagesCode(ownMessages("peer.proto"))),
    format("src/codec/json/api-schema.generated.ts", schemaCode(methods)),
  ]);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  for (const [path, text] of generateFiles()) writeFileSync(join(repository, path), text);
}
