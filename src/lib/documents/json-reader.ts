/** Reads the JSON files that users bring (RFC 8259). Import this module only when it is needed, because it loads a library. */

import { printParseErrorCode, visit } from "jsonc-parser";
import { limits } from "../limits.ts";
import { DocumentError, tooDeepError } from "./document-error.ts";
import type { Field, Tree } from "./tree.ts";

/**
 * Parses a record whose numbers need not keep their text, several times faster than {@link readJson}.
 * @throws DocumentError if the text is not JSON.
 */
export function readJsonRecord(text: string, firstLine: number): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // V8's message can quote a secret and names no line.
    readJson(text, firstLine);
    throw error;
  }
}

/**
 * Parses one JSON value. `firstLine` is the number of the line of the file on which the text starts.
 * @throws DocumentError if the text is not JSON or is nested too deeply.
 */
export function readJson(text: string, firstLine = 1): Tree {
  const root: Tree[] = [];
  const open: ({ kind: "list"; items: Tree[] } | { kind: "mapping"; fields: Field[] })[] = [];
  let name = "";
  let nameLine = firstLine;
  const add = (value: Tree): void => {
    const parent = open.at(-1);
    if (parent?.kind === "mapping") parent.fields.push({ name, value, line: nameLine });
    else (parent?.items ?? root).push(value);
  };
  const begin = (value: (typeof open)[number], line: number): void => {
    add(value);
    if (open.push(value) > limits.documentDepthMax) throw tooDeepError(firstLine + line);
  };
  const end = (): void => void open.pop();
  visit(
    text,
    {
      onObjectBegin: (_offset, _length, line) => begin({ kind: "mapping", fields: [] }, line),
      onArrayBegin: (_offset, _length, line) => begin({ kind: "list", items: [] }, line),
      onObjectEnd: end,
      onArrayEnd: end,
      onObjectProperty(property, _offset, _length, line) {
        name = property;
        nameLine = firstLine + line;
      },
      onLiteralValue(value, offset, length) {
        if (typeof value === "string") add({ kind: "string", text: value });
        else add({ kind: "literal", text: text.slice(offset, offset + length) });
      },
      onError(code, _offset, _length, line) {
        // The library names its errors in the form "CommaExpected".
        const problem = printParseErrorCode(code).replace(/\B[A-Z]/g, " $&");
        throw new DocumentError(firstLine + line, problem.toLowerCase());
      },
    },
    { disallowComments: true },
  );
  return root[0]!;
}
