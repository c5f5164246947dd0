/** Formats the change of one key's value as a unified diff. */

import { isUtf8 } from "node:buffer";
import { Chalk } from "chalk";
import { structuredPatch } from "diff";
import type { ObjectView } from "../../../kubernetes/index.ts";
import { indentJson } from "../../../lib/text/indent-json.ts";
import { holdsSecret } from "../../../lib/text/kubernetes-secret.ts";
import { escapeControls, keyText } from "../output/escape.ts";
import { isJson } from "./changed-fields.ts";

export { changedFields } from "./changed-fields.ts";

/**
 * Maximum number of added and removed lines in a minimal diff, which takes quadratic time to find. A larger change
 * is shown as a replacement of the whole value.
 */
const EDIT_LINES_MAX = 2_000;

/**
 * The old and the new value of a key, to be shown as a diff. `before` is undefined if the key is created, and
 * `after` if it is deleted.
 */
export interface ValueChange {
  readonly key: Buffer;
  readonly before: Buffer | undefined;
  readonly after: Buffer | undefined;
  /** Text that follows the key in the `---` header line of a unified diff, such as "revision 5". */
  readonly beforeLabel?: string;
  /** Text that follows the key in the `+++` header line of a unified diff, such as "revision 9". */
  readonly afterLabel?: string;
  /** The texts to compare in place of the values, if those are versions of a Kubernetes object. */
  readonly view?: ObjectView | undefined;
}

/**
 * Returns the unified diff of a change, or "" if the values are equal. Control characters are escaped, so print
 * the result with `Output.bytes`, which keeps the colours. Binary values, and Kubernetes Secrets
 * without a view, are described by their sizes. JSON is
 * compared with one field on each line, unless only its formatting differs.
 *
 * Most values do not end with a newline, so a missing final newline is marked only if the other value has one.
 */
export function unifiedDiff(change: ValueChange, options: { readonly isColored: boolean }): string {
  const { key, before, after } = change;
  if (before === undefined || after === undefined ? before === after : before.equals(after)) return "";
  const chalk = new Chalk({ level: options.isColored ? 1 : 0 });
  const colors: Record<string, (text: string) => string> = {
    "-": chalk.red,
    "+": chalk.green,
    "@": chalk.cyan,
  };
  const heading = (mark: string, value: Buffer | undefined, label: string | undefined): string => {
    const name = value === undefined ? "/dev/null" : keyText(key);
    return chalk.bold(escapeControls(`${mark} ${name}${label === undefined ? "" : `\t${label}`}`));
  };
  const lines = change.view ? objectDiffLines(change.view) : valueDiffLines(before, after);
  const body = lines.map((line) => (colors[line[0]!] ?? String)(escapeControls(line)));
  const headings = [heading("---", before, change.beforeLabel), heading("+++", after, change.afterLabel)];
  return `${[...headings, ...body].join("\n")}\n`;
}

/** Returns the diff of two values without headings. Control characters are not escaped. */
export function valueDiffLines(before: Buffer | undefined, after: Buffer | undefined): string[] {
  const values = [before, after];
  const sizes = values
    .map((value) => (value === undefined ? "absent" : `${value.length} bytes`))
    .join(" -> ");
  if (values.some((value) => holdsSecret(value?.toString("latin1"))))
    return [`Hidden Secrets differ (${sizes})`];
  if (values.some((value) => value !== undefined && (!isUtf8(value) || value.includes(0))))
    return [`Binary values differ (${sizes})`];
  const [from = "", to = ""] = comparedTexts(values);
  return hunkLines(from, to);
}

/** Returns the diff of a Kubernetes object without headings. Control characters are not escaped. */
export function objectDiffLines({ before, after, note }: ObjectView): string[] {
  return note === undefined ? hunkLines(before, after) : [note];
}

function hunkLines(from: string, to: string): string[] {
  const isNewlineMarked = from !== "" && to !== "" && from.endsWith("\n") !== to.endsWith("\n");
  const patch = structuredPatch("", "", from, to, "", "", { context: 3, maxEditLength: EDIT_LINES_MAX });
  return (patch?.hunks ?? [replacement(from, to)]).flatMap((hunk) => [
    `@@ -${lineRange(hunk.oldStart, hunk.oldLines)} +${lineRange(hunk.newStart, hunk.newLines)} @@`,
    ...hunk.lines.filter((line) => isNewlineMarked || !line.startsWith("\\")),
  ]);
}

function comparedTexts(values: readonly (Buffer | undefined)[]): string[] {
  const texts = values.map((value) => value?.toString("utf8") ?? "");
  if (!values.every((value) => value === undefined || isJson(value))) return texts;
  const indented = texts.map(indentJson);
  return indented[0] === indented[1] ? texts : indented;
}

/** Returns a hunk that removes every line of `from` and adds every line of `to`. */
function replacement(from: string, to: string) {
  const linesOf = (text: string): string[] => (text === "" ? [] : text.replace(/\n$/, "").split("\n"));
  const [removed, added] = [linesOf(from), linesOf(to)];
  const lines = [...removed.map((line) => `-${line}`), ...added.map((line) => `+${line}`)];
  return { oldStart: 1, oldLines: removed.length, newStart: 1, newLines: added.length, lines };
}

/**
 * Formats a range of lines for the `@@` header of a unified diff. By convention, an empty range has the
 * number of the line before it.
 */
function lineRange(start: number, count: number): string {
  return count === 1 ? String(start) : `${count === 0 ? start - 1 : start},${count}`;
}
