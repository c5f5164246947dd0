/** The env format: `NAME='value'` lines that a POSIX shell can source. A name is a key without the prefix. */

import { isUtf8 } from "node:buffer";
import { inputError } from "../../plan/index.ts";
import {
  assertEntrySize,
  CLOSING_COMMENT,
  type Format,
  forEachLine,
  openingComments,
  readComment,
  unrepresentable,
} from "./entry.ts";
import type { Source } from "./source.ts";

/** Matches the start of an assignment, and captures the name. */
export const assignment = /^\s*(?:export\s+)?([A-Za-z_]\w*)=/;

const doubleQuoteEscapes: Record<string, string> = { n: "\n", '"': '"', "\\": "\\", $: "$", "`": "`" };

export const envFile: Format = {
  opening: openingComments,
  separator: "\n",
  closing: `\n${CLOSING_COMMENT}\n`,
  recordsLeases: false,
  recordsSource: true,
  write({ key, value }, { prefix }) {
    const name = key.toString("latin1", prefix.length);
    if (!/^[A-Za-z_]\w*$/.test(name)) {
      throw unrepresentable(
        key,
        "the key, without its prefix, is not a valid environment variable name (letters, digits and underscores, not starting with a digit)",
      );
    }
    if (!isUtf8(value) || value.includes(0)) throw unrepresentable(key, "the value is binary");
    return `${name}='${value.toString().replaceAll("'", "'\\''")}'`;
  },
  async read(chunks, sink) {
    let open: { name: string; line: number; value: QuotedValue } | undefined;
    let source: Source | undefined;
    let hasEntryWithoutSource = false;
    await forEachLine(chunks, (text, line) => {
      let rest = text;
      if (open === undefined) {
        if (/^\s*(#|$)/.test(text)) {
          source = readComment(text, line, sink) ?? source;
          if (source === undefined || !hasEntryWithoutSource) return;
          // An import would overwrite the later changes to the keys that a sort has moved before the token.
          throw inputError(
            line,
            "the source token follows other keys",
            "move the comments to the start of the input",
          );
        }
        const match = assignment.exec(text);
        if (match === null) throw inputError(line, "expected NAME=VALUE");
        open = { name: match[1]!, line, value: new QuotedValue() };
        rest = text.slice(match[0].length);
        if (!/^['"]/.test(rest)) {
          open.value.text = rest.replace(/\s#.*/s, "").trim();
          rest = "";
        }
      }
      const isComplete = open.value.addLine(rest, line);
      assertEntrySize(open.value.text.length, open.line);
      if (!isComplete) return;
      const key = Buffer.concat([sink.prefix, Buffer.from(open.name)]);
      sink.add({ key, value: Buffer.from(open.value.text), origin: open.line, ...source });
      hasEntryWithoutSource ||= source === undefined;
      open = undefined;
    });
    if (open !== undefined) throw inputError(open.line, `the value of ${open.name} has no closing quote`);
  },
};

/**
 * Parses a quoted value in an env file, such as `'it'\''s'`. The value may span lines. Shell variables and
 * commands in it are not expanded.
 */
class QuotedValue {
  text = "";
  #quote: string | undefined;

  /** Parses the next line of a quoted value in an env file. Returns false if a quote is still open. */
  addLine(source: string, line: number): boolean {
    for (let index = 0; index < source.length; index++) {
      const character = source[index]!;
      const next = source[index + 1] ?? "";
      if (character === this.#quote) this.#quote = undefined;
      else if (this.#quote === '"' && character === "\\" && next in doubleQuoteEscapes) {
        this.text += doubleQuoteEscapes[next];
        index++;
      } else if (this.#quote !== undefined) this.text += character;
      else if (character === "'" || character === '"') this.#quote = character;
      else if (character === "\\" && next === "'") this.text += source[++index];
      else if (/^\s+(#|$)/.test(source.slice(index))) break;
      else throw inputError(line, "unexpected text after the closing quote of the value");
    }
    if (this.#quote !== undefined) this.text += "\n";
    return this.#quote === undefined;
  }
}
