import { createReadStream } from "node:fs";
import { readFile } from "node:fs/promises";
import { Readable } from "node:stream";
import { UsageError } from "../../lib/errors.ts";

/** What it is read for; undefined: nothing yet. */
let use: "commands" | "file" | undefined;

/**
 * What stdin says, line by line, for a command that runs others: none of them may read it as well.
 *
 * @throws UsageError when it is something else's
 */
export function linesOfStdin(): AsyncIterable<string> {
  return linesOf(claim("commands"));
}

/** stdin, where something reads it: to look at process.stdin would open it. */
export function openedStdin(): Readable | undefined {
  return use === undefined ? undefined : process.stdin;
}

/** The lines of a stream, which end at \n or \r\n. Node's readline has others too: a value with one would become two commands. */
export async function* linesOf(stream: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  const withoutEnd = (line: string): string => (line.endsWith("\r") ? line.slice(0, -1) : line);
  let rest = "";
  for await (const chunk of stream) {
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    for (const line of lines) yield withoutEnd(line);
  }
  rest += decoder.decode();
  if (rest !== "") yield withoutEnd(rest);
}

/** Everything that comes in on `stream` (process.stdin), to its end, as bytes. */
export async function readAll(stream: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of stream) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/**
 * stdin, for the one file that "-" names.
 *
 * @throws UsageError when it is something else's
 */
export function takeStdin(): Readable {
  return claim("file");
}

function claim(next: NonNullable<typeof use>): Readable {
  if (use === "commands") throw new UsageError("stdin holds the commands", "name a file in place of -");
  if (use === "file") throw new UsageError("stdin is asked for twice", "name a file in place of one -");
  use = next;
  const { stdin } = process;
  // Node gives an empty stream for what it does not know, such as a directory. To read it tells what is wrong.
  const isKnown = Object.getPrototypeOf(stdin) !== Readable.prototype;
  return isKnown ? stdin : createReadStream("", { fd: 0, autoClose: false });
}

/**
 * The bytes of a file that a flag or argument named; "-" is stdin.
 *
 * @throws UsageError when the file cannot be read, and for stdin when it has been read already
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
