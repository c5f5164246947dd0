/** Formats a value as text, JSON, a hex dump or a diff, and divides the lines into pages of bounded size. */

import { structuredPatch } from "diff";
import type { ObjectView } from "../../../kubernetes/index.ts";
import { indentJson } from "../../../lib/text/indent-json.ts";
import { type Bytes, decodeUtf8, hexOf } from "./bytes.ts";
import { decodeLossless } from "./escapes.ts";
import { LONG_LINE_LENGTH, type Mark, markChanges, shortened } from "./line-changes.ts";

export type Format = "text" | "json" | "hex" | "yaml";

export interface Line {
  /** The line number, or the offset in a hex dump. */
  readonly label: string;
  /** The text of the line. Bytes that are not valid UTF-8 are represented by lone surrogates. */
  readonly text: string;
  /** The role of the line in a diff. A note is a remark about the diff and not a part of either value. */
  readonly kind?: "added" | "removed" | "note";
  readonly marks?: readonly Mark[] | undefined;
}

/** Lines that are formatted on demand, so that a large value is cheap to show. */
export interface Pages {
  readonly count: number;
  page(index: number): Line[];
}

export interface Diff {
  readonly format: Format;
  readonly pages: Pages;
  readonly added: number;
  readonly removed: number;
}

export const PAGE_LINES_MAX = 500;
export const PAGE_CHARACTERS_MAX = 32_768;
/** Maximum time to search for the shortest diff. After it, the whole value is shown as replaced. */
const DIFF_TIMEOUT_MS = 200;

export function isBinary(value: Bytes): boolean {
  return value.includes("\0") || decodeUtf8(value) === undefined;
}

export function isJson(value: Bytes): boolean {
  try {
    JSON.parse(decodeUtf8(value) ?? "");
    return true;
  } catch {
    return false;
  }
}

/** Returns the format in which a value is shown unless the user selects another. */
export function detectFormat(value: Bytes): Format {
  if (isBinary(value)) return "hex";
  return /^\s*[[{]/.test(value) && isJson(value) ? "json" : "text";
}

function toText(value: Bytes, format: Format): string {
  if (format === "yaml") return value.replace(/\n$/, "");
  return format === "json" ? indentJson(decodeLossless(value)) : decodeLossless(value);
}

/** Divides lines into pages. A line that is longer than a page continues on the next page. */
function paginate(count: number, lineAt: (index: number) => Line): Pages {
  const starts = [{ line: 0, offset: 0 }];
  let characters = 0;
  for (let line = 0; line < count; line++) {
    const { text } = lineAt(line);
    const isFull = line - starts.at(-1)!.line >= PAGE_LINES_MAX || characters >= PAGE_CHARACTERS_MAX;
    if (isFull) starts.push({ line, offset: 0 });
    characters = (isFull ? 0 : characters) + text.length;
    for (let offset = PAGE_CHARACTERS_MAX; offset < text.length; offset += PAGE_CHARACTERS_MAX) {
      if (text.codePointAt(offset - 1)! > 0xffff) offset--;
      starts.push({ line, offset });
      characters = text.length - offset;
    }
  }
  return {
    count: starts.length,
    page(index) {
      const start = starts[index]!;
      const end = starts[index + 1] ?? { line: count, offset: 0 };
      return Array.from({ length: end.line - start.line + (end.offset > 0 ? 1 : 0) }, (_, at) => {
        const line = lineAt(start.line + at);
        const to = start.line + at === end.line ? end.offset : undefined;
        const from = at === 0 ? start.offset : 0;
        const marks = line.marks?.map((mark) => ({ ...mark, from: mark.from - from, to: mark.to - from }));
        return { ...line, text: line.text.slice(from, to), ...(marks && { marks }) };
      });
    },
  };
}

function hexLine(value: Bytes, offset: number, rowBytes: number): Line {
  const bytes = value.slice(offset, offset + rowBytes);
  const digits = bytes.replace(/./gs, (byte) => `${hexOf(byte)} `).padEnd(3 * rowBytes);
  return { label: offset.toString(16).padStart(6, "0"), text: `${digits} ${bytes.replace(/[^ -~]/g, ".")}` };
}

/**
 * Formats a value. The format "json" requires valid JSON. The format "yaml" takes the text of an `ObjectView` in place of bytes.
 *
 * @param rowBytes - Number of bytes per line of a hex dump.
 */
export function valuePages(value: Bytes, format: Format, rowBytes: number): Pages {
  if (format !== "hex") {
    const lines = toText(value, format).split("\n");
    return paginate(lines.length, (index) => ({ label: String(index + 1), text: lines[index]! }));
  }
  const pageBytes = PAGE_LINES_MAX * rowBytes;
  return {
    count: Math.max(1, Math.ceil(value.length / pageBytes)),
    page: (index) =>
      Array.from(
        { length: Math.ceil(Math.min(pageBytes, value.length - index * pageBytes) / rowBytes) },
        (_, row) => hexLine(value, index * pageBytes + row * rowBytes, rowBytes),
      ),
  };
}

/** Returns one hunk that removes all of `before` and adds all of `after`. */
function replacement(before: string, after: string): { oldStart: number; newStart: number; lines: string[] } {
  const marked = (text: string, mark: string): string[] =>
    text === ""
      ? []
      : text
          .replace(/\n$/, "")
          .split("\n")
          .map((line) => mark + line);
  return { oldStart: 1, newStart: 1, lines: marked(before, "-").concat(marked(after, "+")) };
}

/** Formats both values for a diff. JSON is indented, unless that would hide the difference. */
function comparable(before: Bytes, after: Bytes, rowBytes: number): [Format, string, string] {
  if (isBinary(before) || isBinary(after)) {
    const dump = (value: Bytes): string =>
      Array.from(
        { length: Math.ceil(value.length / rowBytes) },
        (_, row) => `${hexLine(value, row * rowBytes, rowBytes).text}\n`,
      ).join("");
    return ["hex", dump(before), dump(after)];
  }
  if ([before, after].every((value) => value === "" || detectFormat(value) === "json")) {
    const [left, right] = [toText(before, "json"), toText(after, "json")];
    if (left !== right) return ["json", left, right];
  }
  return ["text", toText(before, "text"), toText(after, "text")];
}

/** Marks the changes within long lines. The added lines of a change are compared with its removed lines, in their order. */
function markLongLines(lines: Line[]): void {
  const deadlineMs = performance.now() + DIFF_TIMEOUT_MS;
  let removed: number[] = [];
  let pairCount = 0;
  for (const [at, line] of lines.entries()) {
    if (line.kind === undefined) {
      lines[at] = { ...line, ...shortened(line.text) };
      [removed, pairCount] = [[], 0];
    } else if (line.kind === "removed") removed.push(at);
    else if (line.kind === "added" && pairCount < removed.length) {
      const oldAt = removed[pairCount++]!;
      const old = lines[oldAt]!;
      if (Math.max(old.text.length, line.text.length) <= LONG_LINE_LENGTH) continue;
      const [before, after] = markChanges(old.text, line.text, deadlineMs);
      lines[oldAt] = { ...old, ...before };
      lines[at] = { ...line, ...after };
    }
  }
}

/** Compares two values, or their `view`, line by line. Binary values are compared as hex dumps with `rowBytes` bytes per line. */
export function diffValues(before: Bytes, after: Bytes, rowBytes: number, view?: ObjectView): Diff {
  const [format, left, right] = view
    ? (["yaml", view.before, view.after] as const)
    : comparable(before, after, rowBytes);
  const patch = structuredPatch("", "", left, right, "", "", { context: 3, timeout: DIFF_TIMEOUT_MS });
  const hasNewEnding = left !== "" && right !== "" && left.endsWith("\n") !== right.endsWith("\n");
  const label = (line: number): string =>
    format === "hex" ? ((line - 1) * rowBytes).toString(16).padStart(6, "0") : String(line);
  const lines: Line[] = [];
  for (const hunk of patch?.hunks ?? [replacement(left, right)]) {
    let { oldStart: oldLine, newStart: newLine } = hunk;
    if (oldLine > 1 && newLine > 1) lines.push({ label: "", text: "Unchanged lines", kind: "note" });
    for (const line of hunk.lines) {
      const text = line.slice(1);
      if (line[0] === "-") lines.push({ label: label(oldLine++), text, kind: "removed" });
      else if (line[0] === "+") lines.push({ label: label(newLine++), text, kind: "added" });
      else if (line[0] === " ") {
        lines.push({ label: label(newLine++), text });
        oldLine++;
      } else if (hasNewEnding) lines.push({ label: "", text: "No line break at the end", kind: "note" });
    }
  }
  markLongLines(lines);
  const count = (wanted: Line["kind"]): number => lines.filter(({ kind }) => kind === wanted).length;
  return {
    format,
    pages: paginate(lines.length, (at) => lines[at]!),
    added: count("added"),
    removed: count("removed"),
  };
}
