/** Reads command input from stdin or a file, and rejects a second attempt to read such input from stdin. */

import { createReadStream } from "node:fs";
import { readFile } from "node:fs/promises";
import { Readable } from "node:stream";
import { UsageError } from "../../../lib/errors.ts";
import { assertNotUtf16 } from "../../../lib/text/assert-not-utf16.ts";
import { batchFlags } from "../running-batch.ts";

/**
 * What this process reads from stdin: the commands for `metastore batch`, or the contents of a file argument
 * given as "-". Undefined while stdin is unused.
 */
let use: "commands" | "file" | undefined;

/**
 * Returns the lines of stdin for `batch`, and reserves stdin so that the commands in the batch cannot read
 * it.
 * @throws UsageError if stdin is already in use.
 */
export function linesOfStdin(): AsyncIterable<string> {
  return linesOf(reserveStdin("commands"));
}

/**
 * Returns stdin if this module has reserved it for command input, and undefined otherwise. Use this instead
 * of `process.stdin` where stdin must not be opened as a side effect.
 */
export function openedStdin(): Readable | undefined {
  return use === undefined ? undefined : process.stdin;
}

/**
 * Splits a stream into lines at \n or \r\n. Node's readline also splits at other characters, which would turn
 * a value that contains one into two commands.
 */
export async function* linesOf(stream: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  const withoutEnd = (line: string): string => (line.endsWith("\r") ? line.slice(0, -1) : line);
  let rest = "";
  for await (const chunk of stream) {
    assertNotUtf16(chunk, "the input");
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    for (const line of lines) yield withoutEnd(line);
  }
  rest += decoder.decode();
  if (rest !== "") yield withoutEnd(rest);
}

/** Reads a stream to its end. */
export async function readAll(stream: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of stream) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/**
 * Reserves and returns stdin for a file argument of "-".
 * @throws UsageError if stdin is already in use.
 */
export function takeStdin(): Readable {
  return reserveStdin("file");
}

function reserveStdin(next: NonNullable<typeof use>): Readable {
  // In a worker thread, it is the main thread that has reserved stdin for the batch.
  if (use === "commands" || batchFlags() !== undefined)
    throw new UsageError(
      "stdin is already used for the batch commands",
      'specify a file name instead of "-" (stdin)',
    );
  if (use === "file")
    throw new UsageError(
      "stdin can be read only once",
      'use "-" (stdin) for only one input, and a file for the other',
    );
  use = next;
  const { stdin } = process;
  // Node provides an empty stream if stdin has an unsupported type, such as a directory. Reading the
  // descriptor directly reports the real error.
  const isKnown = Object.getPrototypeOf(stdin) !== Readable.prototype;
  return isKnown ? stdin : createReadStream("", { fd: 0, autoClose: false });
}

/**
 * Reads a file, or stdin if `path` is "-".
 * @throws UsageError if the file cannot be read or stdin is already in use.
 */
export async function readInput(path: string): Promise<Buffer> {
  const stdin = path === "-" ? takeStdin() : undefined;
  try {
    return await (stdin === undefined ? readFile(path) : readAll(stdin));
  } catch (error) {
    throw new UsageError(
      `cannot read ${stdin === undefined ? path : "stdin"}: ${(error as Error).message}`,
      "check the path and its permissions",
    );
  }
}

/**
 * Returns the password that a file contains, without its line ending.
 * @throws UsageError if the file is UTF-16 text.
 */
export function passwordIn(contents: Buffer): string {
  assertNotUtf16(contents, "the password file");
  return contents.toString("utf8").replace(/\r?\n$/, "");
}
