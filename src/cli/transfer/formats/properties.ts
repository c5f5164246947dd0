/** The format of `java.util.Properties.load(Reader)`. A name is a key without the prefix. */

import { escapeKey, escapeValue } from "properties-file/escape";
import { Properties, type PropertiesNode } from "properties-file/parser";
import { type ByteString, toUtf8IfValid } from "../../../lib/bytes.ts";
import type { KeyMessage } from "../../framework/output/key-json.ts";
import { linesLayout } from "../../framework/output/list-text.ts";
import { inputError } from "../../plans/index.ts";
import {
  assertEntrySize,
  commentedLayout,
  type Entry,
  type Format,
  forEachLine,
  nameOf,
  SourceComments,
  unrepresentable,
} from "./entry.ts";

export const propertiesFile: Format = {
  recordsLeases: false,
  layout: (context) => commentedLayout(context, (kv) => propertyLine(kv, context.prefix)),
  plainLayout: (prefix) => linesLayout((kv) => propertyLine(kv, prefix)),
  async read(chunks, sink) {
    const comments = new SourceComments(sink);
    // The last value of a name wins, so no entry is final before the end of the input.
    const entries = new Map<string, Entry>();
    let pending = "";
    let firstLine = 1;
    const readPending = (): void => {
      for (const node of parse(pending, firstLine)) {
        if (node.type === "comment") comments.read(node.rawLine, firstLine - 1 + node.lineNumber);
        if (node.type !== "property") continue;
        const line = firstLine - 1 + node.startingLineNumber;
        // To Java, every text is a valid file, including the default format of `export PREFIX > app.properties`.
        if (node.escapedKey.startsWith('{"'))
          throw inputError(line, "the line is JSON, not a property", "add --format jsonl or --format json");
        entries.set(node.key, comments.entryOf(node.key, node.value, line));
      }
      pending = "";
    };
    await forEachLine(chunks, (text, line) => {
      if (pending === "") firstLine = line;
      // Java ignores the continuation of an empty line, whereas the library would start a property there.
      if (pending === "" && /^[ \t\f]*\\$/.test(text)) return;
      pending += `${text}\n`;
      assertEntrySize(pending.length, firstLine);
      if (!text.endsWith("\\")) readPending();
    });
    readPending();
    for (const entry of entries.values()) sink.add(entry);
  },
};

function propertyLine({ key, value }: KeyMessage, prefix: ByteString): string {
  const name = nameOf(key, prefix.length);
  const text = toUtf8IfValid(value);
  if (text === undefined) throw unrepresentable(key, "the value is binary");
  // The output is ASCII, because Java reads a file as ISO 8859-1 or as UTF-8, depending on the method.
  return `${escapeKey(name, true).replace(/^\{/, "\\{")}=${escapeValue(text, true)}\n`;
}

function parse(text: string, line: number): PropertiesNode[] {
  try {
    return new Properties(text).nodes;
  } catch {
    // This is the only error of the format. The library's message quotes the value.
    throw inputError(line, "\\u is not followed by four hexadecimal digits", "write a backslash as \\\\");
  }
}
