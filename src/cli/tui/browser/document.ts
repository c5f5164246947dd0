/** Formats a value as text, JSON, a hex dump or a diff, and divides the result into the rows of a pane. */

import { isUtf8 } from "node:buffer";
import { type ByteString, toBytes } from "../../../lib/bytes.ts";
import { indentJson } from "../../../lib/text/indent-json.ts";
import { keyText as keyArgumentText, toText } from "../../framework/index.ts";
import { unifiedDiff } from "../../framework/terminal/unified-diff.ts";
import { characterWidth, plain, type StyledLine, type Tone, toned } from "../styled-line.ts";

/**
 * The lines of text in the key browser's value pane. A line is styled only when it is drawn, so that a large
 * value is cheap to show.
 */
export interface Document {
  readonly rowCount: number;
  row(index: number): StyledLine;
}

/**
 * Characters that are invisible or whose width differs between terminals: format characters, line separators,
 * variation selectors, and combining marks after the third in a row.
 */
const invisible = /[\p{Cf}\p{Zl}\p{Zp}\p{Variation_Selector}]|(?<=\p{M}{3})\p{M}/gu;
const diffTones: Record<string, Tone> = { "+": "good", "-": "bad", "@": "accent" };

function escapeInvisible(text: string): string {
  return text
    .replaceAll("\t", "    ")
    .replace(invisible, (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`);
}

/** Formats a key or a part of a key as one line that is safe for a terminal, and that commands accept. */
export function keyText(key: string): string {
  const hexBytes = (character: string) => Buffer.from(character).toString("hex").replace(/../g, "\\x$&");
  return keyArgumentText(toBytes(key as ByteString)).replace(invisible, hexBytes);
}

export function isBinary(value: Buffer): boolean {
  return !isUtf8(value) || value.includes(0);
}

export function textDocument(value: Buffer, width: number): Document {
  return wrapped(escapeInvisible(toText(value)), width, plain);
}

/** Formats a value as indented JSON for the key browser. The value must be valid JSON. */
export function jsonDocument(value: Buffer, width: number): Document {
  const text = escapeInvisible(toText(Buffer.from(indentJson(value.toString("utf8")))));
  return wrapped(text, width, (row, firstCharacter) => {
    const name = firstCharacter === " " ? /^ +"(?:[^"\\]|\\.)*":/.exec(row)?.[0] : undefined;
    return name === undefined ? plain(row) : [toned(name, "accent"), { text: row.slice(name.length) }];
  });
}

export function hexDocument(value: Buffer, width: number): Document {
  const rowBytes = [16, 8, 4].find((count) => 9 + 4 * count <= width) ?? 2;
  return {
    rowCount: Math.ceil(value.length / rowBytes),
    row(index) {
      const bytes = value.subarray(index * rowBytes, (index + 1) * rowBytes);
      const digits = bytes.toString("hex").replace(/../g, "$& ");
      return [
        toned(`${(index * rowBytes).toString(16).padStart(6, "0")}  `, "dim"),
        { text: digits.padEnd(3 * rowBytes + 1) },
        toned(bytes.toString("latin1").replace(/[^ -~]/g, "."), "accent"),
      ];
    },
  };
}

/** Formats the difference between two values. */
export function diffDocument(before: Buffer | undefined, after: Buffer | undefined, width: number): Document {
  const text = unifiedDiff({ key: Buffer.alloc(0), before, after }, { isColored: false });
  // The pane already names the key, so the two heading lines are left out.
  const body = text === "" ? "The value is unchanged." : text.replace(/^.*\n.*\n/, "");
  return wrapped(escapeInvisible(body || "The value is empty."), width, (row, firstCharacter) => [
    toned(row, diffTones[firstCharacter]),
  ]);
}

/**
 * Wraps text into screen rows of at most `width` columns. The `style` callback colours each row. It also
 * receives the first character of the unwrapped line, such as the "+" or "-" in a diff.
 */
function wrapped(
  text: string,
  width: number,
  style: (row: string, firstCharacter: string) => StyledLine,
): Document {
  const starts = [0];
  let used = 0;
  for (let at = 0; at < text.length;) {
    const code = text.codePointAt(at)!;
    const own = code === 0x0a ? 0 : characterWidth(code);
    if (used > 0 && used + own > width) {
      starts.push(at);
      used = 0;
    }
    used += own;
    at += code > 0xffff ? 2 : 1;
    if (code !== 0x0a) continue;
    if (at < text.length) starts.push(at);
    used = 0;
  }
  return {
    rowCount: starts.length,
    row(index) {
      const start = starts[index]!;
      const lineStart = start === 0 ? 0 : text.lastIndexOf("\n", start - 1) + 1;
      const row = text.slice(start, starts[index + 1]).replace(/\n$/, "");
      return style(row, text[lineStart] ?? "");
    },
  };
}
