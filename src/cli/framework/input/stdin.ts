/** Reads command input from stdin or a file, and rejects a second attempt to read such input from stdin. */

import { createReadStream, statSync } from "node:fs";
import { Readable } from "node:stream";
import { UsageError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { decodeText, decodeTextStream, withoutLastLineEnding } from "../../../lib/text/decode-text.ts";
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
  return linesOf(reserveStdin("commands"), "stdin");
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
export async function* linesOf(stream: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<string> {
  let rest = "";
  for await (const piece of decodeTextStream(stream, name)) {
    const lines = piece.split("\n");
    if (rest.length + lines[0]!.length > limits.valueBytesMax) throw tooLarge(`a line of ${name}`);
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    yield* lines;
  }
  if (rest !== "") yield rest;
}

/**
 * Reads a stream to its end.
 * @throws UsageError as soon as the stream is larger than any value.
 */
export async function readAll(stream: AsyncIterable<Uint8Array>, name: string): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of stream) {
    sizeBytes += chunk.length;
    if (sizeBytes > limits.valueBytesMax) throw tooLarge(name);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function tooLarge(name: string): UsageError {
  return new UsageError(
    `${name} is larger than ${limits.valueBytesMax / 2 ** 20} MiB, the most that a server can accept`,
    "store large data elsewhere, and keep its address in the key",
  );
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
 * Reads a file, or stdin if `path` is "-", byte for byte.
 * @throws UsageError if the file cannot be read, is larger than any value, or stdin is already in use.
 */
export async function readInput(path: string): Promise<Buffer> {
  try {
    if (path === "-") return await readAll(takeStdin(), nameOf(path));
    if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) > limits.valueBytesMax) throw tooLarge(path);
    return await readAll(createReadStream(path), path);
  } catch (error) {
    if (error instanceof UsageError) throw error;
    throw new UsageError(
      `cannot read ${nameOf(path)}: ${(error as Error).message}`,
      "check the path and its permissions",
    );
  }
}

/**
 * Reads a file or stdin like {@link readInput}, and decodes it.
 * @throws UsageError with `hint` if it is not text.
 */
export async function readInputText(path: string, hint?: string): Promise<string> {
  return decodeText(await readInput(path), nameOf(path), hint);
}

/**
 * Returns the password in the contents of the file `path`.
 * @throws UsageError if the file is not text.
 */
export function passwordIn(contents: Buffer, path: string): string {
  return withoutLastLineEnding(decodeText(contents, nameOf(path)));
}

function nameOf(path: string): string {
  return path === "-" ? "stdin" : path;
}
