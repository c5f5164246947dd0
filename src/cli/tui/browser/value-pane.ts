/** Decides what the right pane of the key browser shows: a value, one change from its history, or a pending write. */

import type { KeyValue } from "../../../client/index.ts";
import { toJsonStamp } from "../../../lib/api/stamp.ts";
import { toBytes } from "../../../lib/bytes.ts";
import { maskSecret } from "../../../lib/text/kubernetes-secret.ts";
import { failureText, formatClock, formatCount, formatSize } from "../../../monitor/index.ts";
import { hexId } from "../../framework/index.ts";
import { byText } from "../../framework/output/stamp-text.ts";
import { isJson } from "../../framework/terminal/changed-fields.ts";
import { type StyledLine, type Tone, toned, wrapLine } from "../styled-line.ts";
import {
  type Document,
  diffDocument,
  hexDocument,
  isBinary,
  jsonDocument,
  textDocument,
} from "./document.ts";
import { type BrowserState, type Format, isSameRow, selectedRow, type Version } from "./state.ts";

export interface ValuePane {
  readonly title: string;
  /**
   * The line above the value in the key browser, with details such as the key's revision and the value's size.
   */
  readonly summary: string;
  /** The line below the summary, with the author and the note of the change. It is empty if they are unknown. */
  readonly author?: string;
  readonly body: Document;
  /**
   * The formats, such as JSON or hex, in which the key browser can show this value. The default comes first.
   */
  readonly formats: readonly Format[];
  readonly format: Format | undefined;
}

/**
 * Caches the content of the key browser's value pane, because formatting a large value is too slow to repeat
 * on every redraw.
 */
export class ValuePaneCache {
  #inputs: readonly unknown[] = [];
  #pane: ValuePane | undefined;

  get(state: BrowserState, width: number): ValuePane {
    const { content, contentError, history, format, prompt } = state;
    const row = selectedRow(state);
    const subject = prompt?.kind === "confirm" ? prompt.write : (history?.version ?? content);
    const inputs = [
      subject,
      contentError?.message,
      history === undefined,
      format,
      row?.type,
      row?.path,
      width,
    ];
    if (this.#pane === undefined || inputs.some((input, at) => input !== this.#inputs[at])) {
      this.#pane = valuePane(state, width);
      this.#inputs = inputs;
    }
    return this.#pane;
  }
}

function valuePane(state: BrowserState, width: number): ValuePane {
  const { content, contentError, history, prompt } = state;
  const row = selectedRow(state);
  const message = (title: string, text: string, tone: Tone = "dim"): ValuePane => {
    return { title, summary: "", body: note(text, width, tone), formats: [], format: undefined };
  };
  if (prompt?.kind === "confirm") {
    const { current, value } = prompt.write;
    const title = value === undefined ? "Delete" : "Write";
    const summary = current === undefined ? "the key does not exist" : summaryOf(current);
    return { ...message(title, ""), summary, body: diffDocument(current?.value, value, width) };
  }
  if (row === undefined) return message("Value", "");
  if (history?.version !== undefined) return versionPane(history.version, state.format, width);
  if (history !== undefined) return message("History", "Reading the history.");
  const title = row.type === "key" ? "Value" : "Prefix";
  if (content === undefined || !isSameRow(content, row)) {
    if (contentError === undefined) return message(title, "Loading.");
    return message(title, `Cannot read this ${row.type}: ${failureText(contentError)}.`, "bad");
  }
  if (content.type === "prefix") {
    const count = content.keys === 1 ? "1 key" : `${formatCount(content.keys)} keys`;
    return message(title, `${count} under this prefix.`);
  }
  if (content.kv === undefined)
    return message(title, "The key was deleted. Press [ for its history.", "warning");
  const { value } = content.kv;
  return {
    title,
    summary: summaryOf(content.kv),
    author: byText(toJsonStamp(content.stamp)),
    ...formatted(value, formatsOf(value), state.format, width),
  };
}

function versionPane({ change, before }: Version, chosen: Format | undefined, width: number): ValuePane {
  const value = change.type === "put" ? change.kv.value : undefined;
  const verb = value === undefined ? "deleted" : before === undefined ? "created" : "changed";
  const time = change.time === undefined ? "" : ` · ${timeText(change.time)}`;
  const head = {
    title: "History",
    summary: `${verb} at rev ${formatCount(change.revision)}${time}`,
    author: byText(toJsonStamp(change.stamp)),
  };
  const shown = change.type === "put" ? toBytes(maskSecret(change.kv.message.value)) : undefined;
  const formats = shown === undefined ? [] : formatsOf(shown);
  if (before === "compacted") {
    const summary = `${head.summary} · the previous value was compacted`;
    return { ...head, summary, ...formatted(shown ?? Buffer.alloc(0), formats, chosen, width) };
  }
  if (shown !== undefined && formats.includes(chosen!)) {
    return { ...head, ...formatted(shown, ["diff", ...formats], chosen, width) };
  }
  return { ...head, body: diffDocument(before, value, width), formats: ["diff", ...formats], format: "diff" };
}

function formatsOf(value: Buffer): Format[] {
  if (isBinary(value)) return ["hex", "text"];
  // A number or a quoted string is valid JSON too, but looks the same as text.
  return /^\s*[[{]/.test(value.toString("latin1", 0, 256)) && isJson(value)
    ? ["json", "text", "hex"]
    : ["text", "hex"];
}

function formatted(value: Buffer, formats: readonly Format[], chosen: Format | undefined, width: number) {
  const format = formats.find((candidate) => candidate === chosen) ?? formats[0];
  const toDocument = format === "hex" ? hexDocument : format === "json" ? jsonDocument : textDocument;
  if (format === undefined) return { body: note("", width, "dim"), formats, format };
  const body = value.length === 0 ? note("The value is empty.", width, "dim") : toDocument(value, width);
  return { body, formats, format };
}

function summaryOf({ message, revision: modRevision, version, lease }: KeyValue): string {
  const parts = [formatSize(message.value.length), `rev ${formatCount(modRevision)}`];
  parts.push(`version ${formatCount(version)}`, ...(lease === 0n ? [] : [`lease ${hexId(lease)}`]));
  return parts.join(" · ");
}

/** Formats a date and time in the local time zone. */
function timeText(time: Date): string {
  const day = [time.getFullYear(), time.getMonth() + 1, time.getDate()];
  return `${day.map((part) => String(part).padStart(2, "0")).join("-")} ${formatClock(time.getTime())}`;
}

function note(text: string, width: number, tone: Tone): Document {
  const rows: StyledLine[] = wrapLine([toned(text, tone)], width);
  return { rowCount: rows.length, row: (index) => rows[index]! };
}
