/** The text formats of `export` and `import`, and how the format of an input is recognized. */

import { basename } from "node:path";
import { assertNotUtf16 } from "../../../lib/text/assert-not-utf16.ts";
import type { EntrySink, Format } from "./entry.ts";
import { assignment, envFile } from "./env.ts";
import { jsonLines, jsonObject } from "./json.ts";

export const textFormats = ["jsonl", "json", "yaml", "env"] as const;
export type TextFormat = (typeof textFormats)[number];

/** Number of bytes at the start of an input from which its format is recognized. */
const SAMPLE_BYTES = 65_536;

export async function loadFormat(name: TextFormat): Promise<Format> {
  if (name === "yaml") return (await import("./yaml.ts")).yamlMapping;
  return { jsonl: jsonLines, json: jsonObject, env: envFile }[name];
}

/** Returns the format that a file's extension stands for, if any. */
export function formatOfFile(path: string): TextFormat | undefined {
  const extension = /\.(\w+)$/.exec(basename(path))?.[1]?.toLowerCase();
  return extension === "yml" ? "yaml" : textFormats.find((name) => name === extension);
}

/**
 * Parses the input of `import`, and adds each key and value to `sink`. `name` is the format; if it is
 * undefined, the format is detected from the content.
 */
export async function readEntries(
  stream: AsyncIterable<Buffer>,
  name: TextFormat | undefined,
  sink: EntrySink,
): Promise<void> {
  const iterator = stream[Symbol.asyncIterator]();
  let sample = Buffer.alloc(0);
  while (sample.length < SAMPLE_BYTES) {
    const next = await iterator.next();
    if (next.done) break;
    sample = Buffer.concat([sample, next.value]);
  }
  assertNotUtf16(sample, "the input", "save it as UTF-8, or write it with export --file");
  // Some editors start a file with a byte order mark.
  if (sample.toString("utf8", 0, 3) === "\ufeff") sample = sample.subarray(3);
  async function* chunks(): AsyncGenerator<Buffer> {
    yield sample;
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  const format = await loadFormat(name ?? recognize(sample.toString()));
  await format.read(chunks(), sink);
}

function recognize(sample: string): TextFormat {
  const first = sample.split("\n").find((line) => !/^\s*(#|$)/.test(line)) ?? "";
  if (!/^\s*[{[]/.test(first)) return assignment.test(first) ? "env" : "yaml";
  if (/^\s*\[/.test(first) || /[{,]\s*"kvs"\s*:\s*\[/.test(sample)) return "json";
  // A record has a field for the key on its first line, and contains no object. One that jq has spread over several
  // lines is recognized by its other fields.
  const isRecord =
    /^\s*\{(?:(?:[^"{]|"[^"\\]*(?:\\.[^"\\]*)*")*,)?\s*"key(B64)?"\s*:/.test(first) ||
    /^\s*("modRevision": \d|"type": "put",\s*"key(B64)?":)/m.test(sample);
  return isRecord ? "jsonl" : "json";
}
