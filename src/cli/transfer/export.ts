/** Writes keys in a text format, in such a way that the output of a failed export does not look complete. */

import { rmSync } from "node:fs";
import { open, realpath, rename, stat } from "node:fs/promises";
import { dirname } from "node:path";
import type { KeyValue } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { escapeControls } from "../output/escape.ts";
import type { Output } from "../output/output.ts";
import { loadFormat, type TextFormat } from "./formats/index.ts";

/** The output is written in chunks of about this many characters. */
const CHUNK_LENGTH = 65_536;

/**
 * The line that `export` appends to its output when it fails. It has an unclosed quote, which is a syntax
 * error in every export format, so the output cannot be mistaken for a complete export.
 */
const FAILURE_LINE = '\n"the export failed, and this output is incomplete\n';

/** The keys to export and how to write them. */
export interface Export {
  readonly kvs: AsyncIterable<KeyValue>;
  readonly prefix: Buffer;
  readonly format: TextFormat;
}

/** Writes the export to stdout. If the export fails and stdout is not a terminal, appends {@link FAILURE_LINE}. */
export async function exportToStdout(out: Output, source: Export): Promise<void> {
  try {
    for await (const chunk of chunksOf(source))
      await out.bytes(out.isTerminal ? escapeControls(chunk) : chunk);
  } catch (error) {
    await out.bytes(out.isTerminal ? "\n" : FAILURE_LINE);
    throw error;
  }
}

/** Writes the export to a private temporary file, which replaces `path` once it is complete and on disk. */
export async function exportToFile(path: string, source: Export): Promise<void> {
  const target = await realpath(path).catch(() => path);
  if ((await stat(target).catch(() => undefined))?.isFile() === false) {
    throw new UsageError(`${path} is not a regular file`, "omit --file to write to stdout, or use --dir");
  }
  const partial = `${target}.${secretBytes(4).toString("hex")}.partial`;
  const file = await open(partial, "wx", 0o600);
  // A signal ends the process without waiting for this function.
  const remove = (): void => rmSync(partial, { force: true });
  process.prependOnceListener("exit", remove);
  try {
    for await (const chunk of chunksOf(source)) await file.writeFile(chunk);
    await file.sync();
    await file.close();
    await rename(partial, target);
    await new NodeFs(process.platform, false).syncDirectory(dirname(target));
  } finally {
    process.off("exit", remove);
    await file.close();
    remove();
  }
}

/**
 * Yields the text of an export in chunks. Each key is formatted only after the next one has been read,
 * because a format may write the last key differently.
 */
async function* chunksOf({ kvs, prefix, format: name }: Export): AsyncGenerator<string> {
  const format = await loadFormat(name);
  let chunk = format.opening;
  let held: KeyValue | undefined;
  for await (const kv of kvs) {
    if (held !== undefined) chunk += format.write(held, prefix, false) + format.separator;
    held = kv;
    if (chunk.length < CHUNK_LENGTH) continue;
    yield chunk;
    chunk = "";
  }
  yield held === undefined ? format.empty : chunk + format.write(held, prefix, true) + format.closing;
}
