import { Chalk, type ChalkInstance } from "chalk";
import { harmless, harmlessJson } from "./escape.ts";
import type { JsonRecord } from "./json-records.ts";
import { formatTable } from "./table.ts";

export const outputFormats = ["table", "simple", "json", "jsonl"] as const;
export type OutputFormat = (typeof outputFormats)[number];

export interface OutputOptions {
  readonly format: OutputFormat;
  readonly isColored: boolean;
  readonly isQuiet: boolean;
}

/** The part of a stream that output needs; process.stdout and process.stderr are two. */
export interface OutputStream {
  readonly isTTY?: boolean;
  readonly columns?: number;
  /** Whether it can take more at once; `onWritten` is called when it has written this, or has failed to. */
  write(chunk: string | Uint8Array, onWritten?: () => void): boolean;
}

/** Data to stdout, everything else to stderr. */
export class Output {
  readonly format: OutputFormat;
  readonly #stdout: OutputStream;
  readonly #stderr: OutputStream;
  readonly #options: OutputOptions;
  readonly #chalk: ChalkInstance;

  constructor(options: OutputOptions, stdout: OutputStream, stderr: OutputStream) {
    this.format = options.format;
    this.#options = options;
    this.#chalk = new Chalk({ level: options.isColored ? 1 : 0 });
    this.#stdout = stdout;
    this.#stderr = stderr;
  }

  get isTerminal(): boolean {
    return this.#stdout.isTTY === true;
  }

  /** Whether data is for programs: one JSON document or one per line. */
  get isJson(): boolean {
    return this.format === "json" || this.format === "jsonl";
  }

  /** Bytes as they are. Resolves when stdout can take more, or nobody reads it any more. */
  async bytes(chunk: string | Uint8Array): Promise<void> {
    if (chunk.length === 0) return;
    await new Promise<void>((resolve) => {
      if (this.#stdout.write(chunk, resolve)) resolve();
    });
  }

  /** Text; a terminal does not obey it, whoever wrote it. */
  line(text: string): Promise<void> {
    return this.bytes(`${this.isTerminal ? harmless(text) : text}\n`);
  }

  /** One document: indented for people, one line in a pipe and in jsonl. */
  json(document: JsonRecord): Promise<void> {
    return this.#json(document, this.format === "json" && this.isTerminal);
  }

  /** One line whatever the terminal: a stream has no end at which to close an indented document. */
  record(record: JsonRecord): Promise<void> {
    return this.#json(record, false);
  }

  #json(document: JsonRecord, isIndented: boolean): Promise<void> {
    const text = JSON.stringify(document, undefined, isIndented ? 2 : undefined);
    return this.bytes(`${this.isTerminal ? harmlessJson(text) : text}\n`);
  }

  table(headers: readonly string[], rows: readonly (readonly string[])[]): Promise<void> {
    if (!this.isTerminal) return this.bytes(formatTable(headers, rows));
    const cells = rows.map((row) => row.map(harmless));
    // A terminal that nobody has told its size, as in many containers, says 0.
    return this.bytes(formatTable(headers, cells, this.#stdout.columns || undefined));
  }

  /** A remark for the person at the terminal; absent from pipes and with --quiet. */
  remark(text: string): void {
    if (this.isTerminal && !this.#options.isQuiet && !this.isJson)
      this.#stderr.write(`${this.#chalk.dim(harmless(text))}\n`);
  }

  /**
   * How far something has come, in one line of a terminal on stderr that the next call overwrites; undefined clears
   * it. Absent elsewhere, with --quiet and in JSON.
   */
  progress(text: string | undefined): void {
    if (this.#stderr.isTTY !== true || this.#options.isQuiet || this.isJson) return;
    this.#stderr.write(`\r${text === undefined ? "" : this.#chalk.dim(text)}\u001b[K`);
  }

  /** News on stderr; absent with --quiet. */
  notice(text: string): void {
    if (!this.#options.isQuiet) this.#stderr.write(`${harmless(text)}\n`);
  }
}

/** Colours are for terminals that want them (no-color.org). */
export function wantsColor(
  isTerminal: boolean,
  environment: Readonly<Record<string, string | undefined>>,
): boolean {
  if (environment["NO_COLOR"] || environment["TERM"] === "dumb") return false;
  return isTerminal;
}
