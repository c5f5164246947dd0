/** The format of `java.util.Properties.load(Reader)`. A name is a key without the prefix. */

import { isUtf8 } from "node:buffer";
import { escapeKey, escapeValue } from "properties-file/escape";
import { Properties, type PropertiesNode } from "properties-file/parser";
import { inputError } from "../../plans/index.ts";
import {
  assertEntrySize,
  CLOSING_COMMENT,
  type Entry,
  type Format,
  forEachLine,
  openingComments,
  SourceComments,
  unrepresentable,
} from "./entry.ts";

export const propertiesFile: Format = {
  opening: openingComments,
  separator: "\n",
  closing: `\n${CLOSING_COMMENT}\n`,
  recordsLeases: false,
  write({ key, value }, { prefix }) {
    const name = key.subarray(prefix.length);
    if (!isUtf8(name)) throw unrepresentable(key, "the key is not valid UTF-8");
    if (!isUtf8(value)) throw unrepresentable(key, "the value is binary");
    // The output is ASCII, because Java reads a file as ISO 8859-1 or as UTF-8, depending on the method.
    return `${escapeKey(name.toString(), true).replace(/^\{/, "\\{")}=${escapeValue(value.toString(), true)}`;
  },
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

function parse(text: string, line: number): PropertiesNode[] {
  try {
    return new Properties(text).nodes;
  } catch {
    // This is the only error of the format. The library's message quotes the value.
    throw inputError(line, "\\u is not followed by four hexadecimal digits", "write a backslash as \\\\");
  }
}
