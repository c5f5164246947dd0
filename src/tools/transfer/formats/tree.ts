/**
 * Converts the nested values of JSON and YAML to keys. docs/reference/formats.md has the rules. A tree differs from
 * the result of `JSON.parse` in that it keeps the text of numbers, repeated names and line numbers.
 */

import { base64Bytes, type Entry, type EntrySink, readSource, textBytes } from "./entry.ts";
import { fromSourceToken, type Source } from "./source.ts";

export type Tree =
  | { readonly kind: "string"; readonly text: string }
  /** A number, a boolean or null, in JSON's syntax. */
  | { readonly kind: "literal"; readonly text: string }
  | { readonly kind: "list"; readonly items: readonly Tree[] }
  | { readonly kind: "mapping"; readonly fields: readonly Field[] };

export interface Field {
  readonly name: string;
  readonly value: Tree;
  readonly line: number;
}

/**
 * The name of the field with the source token of a JSON export. No key has this name. Earlier releases therefore reject
 * the export, instead of storing the token as a key and overwriting later changes.
 */
export const SOURCE_FIELD = "";

/** Adds a top-level field of a mapping to `sink`. `source` is from the comment of a YAML export. */
export function addField(sink: EntrySink, field: Field, source?: Source): void {
  const { name, value, line } = field;
  const text = value.kind === "string" ? value.text : "";
  // The user's filter may have changed the name or the token, so either one identifies the field.
  const isToken =
    name === SOURCE_FIELD ? text.includes("__") : !(source ?? sink.source) && fromSourceToken(text);
  if (isToken) sink.source = readSource(text, line);
  else for (const entry of entriesOf(field)) sink.add({ ...entry, ...source });
}

/** Yields an entry for each value in a field that is not a mapping. Its key is the path of names, joined with slashes. */
function* entriesOf({ name, value, line }: Field): Generator<Entry> {
  const what = `the value of ${JSON.stringify(name)}`;
  const entry = (bytes: Buffer): Entry => ({
    key: textBytes(name, "the key", line),
    value: bytes,
    origin: line,
  });
  if (value.kind !== "mapping") yield entry(textBytes(valueText(value), what, line));
  else if (value.fields.length === 1 && value.fields[0]!.name === "valueB64")
    yield entry(base64Bytes(valueText(value.fields[0]!.value), what, line));
  else {
    const parent = name.endsWith("/") ? name : `${name}/`;
    for (const field of value.fields) yield* entriesOf({ ...field, name: parent + field.name });
  }
}

function valueText(value: Tree): string {
  if (value.kind === "string") return value.text;
  return value.kind === "literal" && value.text === "null" ? "" : jsonText(value);
}

function jsonText(value: Tree): string {
  switch (value.kind) {
    case "string":
      return JSON.stringify(value.text);
    case "literal":
      return value.text;
    case "list":
      return `[${value.items.map(jsonText).join(",")}]`;
    case "mapping":
      return `{${value.fields.map((field) => `${JSON.stringify(field.name)}:${jsonText(field.value)}`).join(",")}}`;
  }
}

/** Matches a string, a literal, a bracket, a brace or a line feed. In valid JSON, commas and colons add no information. */
const jsonToken = /"[^"\\]*(?:\\.[^"\\]*)*"|[^\s"{}[\],:]+|[{}[\]\n]/g;

/** Parses the text `"name": value`, which must be valid JSON and starts on `firstLine`. */
export function parseJsonField(text: string, firstLine: number): Field {
  const tokens = text.matchAll(jsonToken);
  let line = firstLine;
  const next = (): string => {
    for (; ; line++) {
      const [token] = tokens.next().value!;
      if (token !== "\n") return token;
    }
  };
  const until = <T>(closing: string, parse: (token: string) => T): T[] => {
    const parts: T[] = [];
    for (let token = next(); token !== closing; token = next()) parts.push(parse(token));
    return parts;
  };
  const field = (token: string): Field => ({ name: JSON.parse(token), line, value: value(next()) });
  const value = (token: string): Tree => {
    if (token === "{") return { kind: "mapping", fields: until("}", field) };
    if (token === "[") return { kind: "list", items: until("]", value) };
    return token.startsWith('"')
      ? { kind: "string", text: JSON.parse(token) }
      : { kind: "literal", text: token };
  };
  return field(next());
}
