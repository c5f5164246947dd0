/** Prints a command's output in the selected format. */

import { Chalk, type ChalkInstance } from "chalk";
import { escapeControls, escapeJsonControls } from "./escape.ts";
import type { JsonRecord } from "./json-records.ts";
import { formatTable } from "./table.ts";

export const outputFormats = ["table", "simple", "json", "jsonl", "yaml"] as const;
export type OutputFormat = (typeof outputFormats)[number];

/** Number of characters that `lines()` collects for one write. A pipe on Linux holds as many bytes. */
const JOINED_LENGTH = 65_536;

export interface OutputOptions {
  readonly format: OutputFormat;
  readonly isColored: boolean;
  readonly isQuiet: boolean;
}

/** The properties and methods of `process.stdout` and `process.stderr` that the CLI needs for printing. */
export interface OutputStream {
  readonly isTTY?: boolean;
  readonly columns?: number;
  /**
   * Writes a chunk to the stream. Returns false if the caller should wait before writing more. `onWritten` is
   * called when the write has completed or failed.
   */
  write(chunk: string | Uint8Array, onWritten?: () => void): boolean;
}

/** Writes data to stdout, and messages for the user to stderr. */
export class Output {
  /**
   * The selected output format, except that YAML is reported as "json" because both print the same data.
   * `isYaml` distinguishes them.
   */
  readonly format: Exclude<OutputFormat, "yaml">;
  /** True if `json()` and `record()` print YAML. */
  readonly isYaml: boolean;
  readonly #stdout: OutputStream;
  readonly #stderr: OutputStream;
  readonly #options: OutputOptions;
  readonly #chalk: ChalkInstance;

  constructor(options: OutputOptions, stdout: OutputStream, stderr: OutputStream) {
    this.format = options.format === "yaml" ? "json" : options.format;
    this.isYaml = options.format === "yaml";
    this.#options = options;
    this.#chalk = new Chalk({ level: options.isColored ? 1 : 0 });
    this.#stdout = stdout;
    this.#stderr = stderr;
  }

  get isTerminal(): boolean {
    return this.#stdout.isTTY === true;
  }

  /** The width of the terminal on stdout. One whose size was never set, as in many containers, reports 0 and counts as none. */
  get columns(): number | undefined {
    return (this.isTerminal && this.#stdout.columns) || undefined;
  }

  /** True if output may contain colour. */
  get isColored(): boolean {
    return this.#options.isColored;
  }

  /** True if the format is json, jsonl or yaml. */
  get isJson(): boolean {
    return this.format === "json" || this.format === "jsonl";
  }

  /** Writes bytes unchanged. Resolves when stdout can accept more data or has been closed. */
  async bytes(chunk: string | Uint8Array): Promise<void> {
    if (chunk.length === 0) return;
    await new Promise<void>((resolve) => {
      if (this.#stdout.write(chunk, resolve)) resolve();
    });
  }

  /** Writes a line of text, escaping control characters if stdout is a terminal. */
  line(text: string): Promise<void> {
    return this.bytes(`${this.isTerminal ? escapeControls(text) : text}\n`);
  }

  /** Writes lines as `line()` does, but with fewer system calls. */
  async lines(texts: Iterable<string>): Promise<void> {
    let joined = "";
    for (const text of texts) {
      joined += `${this.isTerminal ? escapeControls(text) : text}\n`;
      if (joined.length < JOINED_LENGTH) continue;
      await this.bytes(joined);
      joined = "";
    }
    await this.bytes(joined);
  }

  /** Writes one JSON or YAML document. JSON is indented on a terminal, and one line in a pipe or with jsonl. */
  json(document: JsonRecord): Promise<void> {
    return this.#json(document, this.format === "json" && this.isTerminal);
  }

  /** Writes one record of a stream as a single line of JSON, even on a terminal, or as a YAML document. */
  record(record: JsonRecord): Promise<void> {
    return this.#json(record, false);
  }

  async #json(document: JsonRecord, isIndented: boolean): Promise<void> {
    const text = JSON.stringify(document, undefined, isIndented ? 2 : undefined);
    if (this.isYaml) {
      const { toYaml } = await import("../../../lib/text/yaml.ts");
      // The marker separates the documents of a stream, and those of the commands in a batch.
      return this.bytes(`---\n${toYaml(JSON.parse(text))}`);
    }
    return this.bytes(`${this.isTerminal ? escapeJsonControls(text) : text}\n`);
  }

  table(headers: readonly string[], rows: readonly (readonly string[])[]): Promise<void> {
    if (!this.isTerminal) return this.bytes(formatTable(headers, rows));
    const cells = rows.map((row) => row.map(escapeControls));
    return this.bytes(formatTable(headers, cells, this.columns));
  }

  /**
   * Prints a dimmed message to stderr. Suppressed if stdout is not a terminal, with `--quiet`, and with JSON
   * output.
   */
  remark(text: string): void {
    if (this.isTerminal && !this.#options.isQuiet && !this.isJson)
      this.#stderr.write(`${this.#chalk.dim(escapeControls(text))}\n`);
  }

  /**
   * Shows a progress line on stderr, overwriting the previous one; undefined clears it. Suppressed if stderr
   * is not a terminal, with `--quiet`, and with JSON output.
   */
  progress(text: string | undefined): void {
    if (this.#stderr.isTTY !== true || this.#options.isQuiet || this.isJson) return;
    this.#stderr.write(`\r${text === undefined ? "" : this.#chalk.dim(text)}\u001b[K`);
  }

  /** Prints a message to stderr unless `--quiet` is set. */
  notice(text: string): void {
    if (!this.#options.isQuiet) this.#stderr.write(`${escapeControls(text)}\n`);
  }
}

/** Returns whether to use colour: only on a terminal, and not with NO_COLOR (no-color.org) or TERM=dumb. */
export function wantsColor(
  isTerminal: boolean,
  environment: Readonly<Record<string, string | undefined>>,
): boolean {
  if (environment["NO_COLOR"] || environment["TERM"] === "dumb") return false;
  return isTerminal;
}
