// Loads the definitions in proto/, with the annotations in their comments. src/codec/DESIGN.md lists the
// annotations. They are comments instead of options, so that other tools read the files without extensions.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import protobuf from "protobufjs";

const knownAnnotations = new Set([
  ...["name", "type", "bigint", "clamped", "anyInt64", "view", "present", "omittable", "packedOnly"],
  ...["discriminator", "slot", "inline", "required", "strict", "closed", "limit"],
  ...["read", "write", "guard", "finish", "adjustLimits", "create", "tags", "readOnly"],
]);

/**
 * Rewrites each annotation comment at the end of a line as an option. protobufjs keeps only one comment per
 * declaration, and the one above it is its documentation.
 */
function withAnnotationsAsOptions(source) {
  return source.replace(/^(.*)([;{]) \/\/ (@.*)$/gm, (_, declaration, end, annotations) => {
    const option = `(codec) = ${JSON.stringify(annotations)}`;
    if (end === "{") return `${declaration}{ option ${option};`;
    return /^\s*rpc /.test(declaration)
      ? `${declaration} { option ${option}; }`
      : `${declaration} [${option}];`;
  });
}

/** Returns every message, enum and service in `folder`. Each has the name of its file in `filename`. */
export function loadDefinitions(folder) {
  const root = new protobuf.Root();
  for (const name of readdirSync(folder).toSorted()) {
    if (!name.endsWith(".proto")) continue;
    protobuf.parse.filename = name;
    const source = withAnnotationsAsOptions(readFileSync(join(folder, name), "utf8"));
    protobuf.parse(source, root, { keepCase: true, alternateCommentMode: true });
  }
  const collect = (node) => [node, ...(node.nestedArray ?? []).flatMap(collect)];
  return collect(root.resolveAll());
}

const linesOf = (node) => node.comment?.split("\n") ?? [];

/** Returns the annotations of a declaration by name. One without an argument has the value true. */
export function annotationsOf(node) {
  const lines = [...linesOf(node).filter((line) => line.startsWith("@")), node.options?.["(codec)"] ?? ""];
  const entries = [...lines.join(" ").matchAll(/@(\w+)([^@]*)/g)].map(([, name, argument]) => {
    if (!knownAnnotations.has(name)) throw new Error(`${node.name} has the unknown annotation @${name}`);
    return [name, argument.trim() || true];
  });
  return Object.fromEntries(entries);
}

/** Returns the comment above a declaration as a doc comment, without its annotations. */
export function docComment(node) {
  const lines = linesOf(node).filter((line) => !line.startsWith("@"));
  if (lines.length === 0) return "";
  return lines.length === 1
    ? `/** ${lines[0]} */\n`
    : `/**\n${lines.map((line) => ` * ${line}\n`).join("")} */\n`;
}

export const isMessage = (node) => node instanceof protobuf.Type;
export const isEnum = (node) => node instanceof protobuf.Enum;
export const isService = (node) => node instanceof protobuf.Service;
export const fullNameOf = (node) => node.fullName.slice(1);

/** Converts a proto name to our spelling, such as `peerURLs` to `peerUrls` and `range_end` to `rangeEnd`. */
function toIdentifier(name) {
  if (name === name.toUpperCase()) return toIdentifier(name.toLowerCase());
  return name
    .replace(/ID|TTL|URL|KV/, (acronym) => acronym[0] + acronym.slice(1).toLowerCase())
    .replace(/_(.)/g, (_, letter) => letter.toUpperCase());
}

export const capitalized = (name) => name[0].toUpperCase() + name.slice(1);
export const uncapitalized = (name) => name[0].toLowerCase() + name.slice(1);

/** Returns the name that a declaration has in TypeScript. */
export const nameOf = (node) => annotationsOf(node).name ?? toIdentifier(node.name);

export const typesOfMethod = (method) => [method.resolvedRequestType, method.resolvedResponseType];

/** Returns `types`, and all message and enum types that they refer to. */
export function reachableFrom(types) {
  const reached = new Set(types);
  for (const type of reached) {
    for (const { resolvedType } of type.fieldsArray ?? []) if (resolvedType) reached.add(resolvedType);
  }
  return [...reached];
}
