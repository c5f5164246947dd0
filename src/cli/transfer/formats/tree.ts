/** Converts the nested values of JSON and YAML to keys, and back. docs/reference/formats.md has the rules. */

import { type ByteString, toBase64, toUtf8IfValid } from "../../../lib/bytes.ts";
import type { Field, Tree } from "../../../lib/documents/tree.ts";
import { assertEntrySize, base64Bytes, type Entry, type EntrySink, readSource, textBytes } from "./entry.ts";
import { fromSourceToken, type Source } from "./source.ts";

/**
 * The name of the field with the source token of a JSON export. No key has this name. Earlier releases therefore reject
 * the export, instead of storing the token as a key and overwriting later changes.
 */
export const SOURCE_FIELD = "";

/** Encodes a value for a JSON or YAML export: as a string, or as base64 in `{valueB64}` if it is not UTF-8. */
export function toMappedValue(value: ByteString): string | { valueB64: string } {
  return toUtf8IfValid(value) ?? { valueB64: toBase64(value) };
}

/** Adds a top-level field of a mapping to `sink`. `source` is from the comment of a YAML export. */
export function addField(sink: EntrySink, field: Field, source?: Source): void {
  const { name, value, line } = field;
  const text = value.kind === "string" ? value.text : "";
  // The user's filter may have changed the name or the token, so either one identifies the field.
  const isToken =
    name === SOURCE_FIELD ? text.includes("__") : !(source ?? sink.source) && fromSourceToken(text);
  if (isToken) {
    sink.source = readSource(text, line);
    sink.isPartial ||= sink.source.isIncomplete === true;
  } else for (const entry of entriesOf(field)) sink.add({ ...entry, ...source });
}

/** Yields an entry for each value in a field that is not a mapping. Its key is the path of names, joined with slashes. */
function* entriesOf({ name, value, line }: Field): Generator<Entry> {
  const what = `the value of ${JSON.stringify(name)}`;
  const entry = (bytes: Buffer): Entry => ({
    key: textBytes(name, "the key", line),
    value: bytes,
    origin: line,
  });
  if (value.kind !== "mapping") yield entry(textBytes(valueText(value, line), what, line));
  else if (value.fields.length === 1 && value.fields[0]!.name === "valueB64")
    yield entry(base64Bytes(valueText(value.fields[0]!.value, line), what, line));
  else {
    const parent = name.endsWith("/") ? name : `${name}/`;
    for (const field of value.fields) yield* entriesOf({ ...field, name: parent + field.name });
  }
}

function valueText(value: Tree, line: number): string {
  if (value.kind === "string") return value.text;
  return value.kind === "literal" && value.text === "null" ? "" : jsonText(value, line);
}

function jsonText(value: Tree, line: number): string {
  // YAML aliases can make a value much larger than its input.
  const joined = <T>(parts: readonly T[], textOf: (part: T) => string): string => {
    let text = "";
    for (const part of parts) {
      text += text === "" ? textOf(part) : `,${textOf(part)}`;
      assertEntrySize(text.length, line);
    }
    return text;
  };
  switch (value.kind) {
    case "string":
      return JSON.stringify(value.text);
    case "literal":
      return value.text;
    case "list":
      return `[${joined(value.items, (item) => jsonText(item, line))}]`;
    case "mapping":
      return `{${joined(value.fields, (field) => `${JSON.stringify(field.name)}:${jsonText(field.value, line)}`)}}`;
  }
}
