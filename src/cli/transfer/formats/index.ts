/** The text formats of `export` and `import`, and how the format of an input is recognized. */

import { basename } from "node:path";
import { decodeTextStream } from "../../../lib/text/decode-text.ts";
import type { EntrySink, Format } from "./entry.ts";
import { assignment, envFile } from "./env.ts";

export const textFormats = ["jsonl", "json", "yaml", "env", "properties"] as const;
export type TextFormat = (typeof textFormats)[number];

/** Number of characters at the start of an input from which its format is recognized. */
const SAMPLE_LENGTH = 65_536;

export async function loadFormat(name: TextFormat): Promise<Format> {
  if (name === "yaml") return (await import("./yaml.ts")).yamlMapping;
  if (name === "properties") return (await import("./properties.ts")).propertiesFile;
  if (name === "env") return envFile;
  const { jsonLines, jsonObject } = await import("./json.ts");
  return name === "jsonl" ? jsonLines : jsonObject;
}

/** Returns the format that a file's extension stands for, or else a name such as `.env.production`. */
export function formatOfFile(path: string): TextFormat | undefined {
  const extension = /\.(\w+)$/.exec(basename(path))?.[1]?.toLowerCase();
  const format = extension === "yml" ? "yaml" : textFormats.find((name) => name === extension);
  return format ?? (basename(path).startsWith(".env.") ? "env" : undefined);
}

/**
 * Parses the input of `import`, and adds each key and value to `sink`. `name` is the format; if it is
 * undefined, the format is detected from the content. `inputName` identifies the input if it is not text.
 */
export async function readEntries(
  stream: AsyncIterable<Uint8Array>,
  name: TextFormat | undefined,
  sink: EntrySink,
  inputName = "the input",
): Promise<void> {
  // Each format handles CRLF, because the env exports of earlier releases have it within values.
  const pieces = decodeTextStream(stream, inputName, "save it as UTF-8; nothing was written", {
    keepsCrlf: true,
  });
  let sample = "";
  while (sample.length < SAMPLE_LENGTH) {
    const next = await pieces.next();
    if (next.done) break;
    sample += next.value;
  }
  async function* chunks(): AsyncGenerator<string> {
    yield sample;
    yield* pieces;
  }
  const format = await loadFormat(name ?? recognize(sample));
  await format.read(chunks(), sink);
}

function recognize(sample: string): TextFormat {
  const [first = "", second = ""] = sample.split("\n").filter((line) => !/^\s*(#|$)/.test(line));
  // The JSON format has the clearest error for a comment in JavaScript's syntax.
  if (/^\s*\/(\/|\*+)(\s|$)/.test(first)) return "json";
  if (!/^\s*[{[]/.test(first)) return assignment.test(first) ? "env" : "yaml";
  if (/^\s*\[/.test(first) || /[{,]\s*"kvs"\s*:\s*\[/.test(sample)) return "json";
  // Settings can have a field named "key" too, so a record needs a second sign. A record that jq has spread over
  // several lines is recognized by its other fields.
  const isRecord =
    (keyField.test(first) && (recordField.test(first) || /^\s*\{/.test(second))) ||
    /^\s*("modRevision": \d|"type": "put",\s*"key(B64)?":)/m.test(sample);
  return isRecord ? "jsonl" : "json";
}

/** Matches an object that has the given field before any nested object. */
const withField = (field: RegExp): RegExp =>
  new RegExp(String.raw`^\s*\{(?:(?:[^"{]|"[^"\\]*(?:\\.[^"\\]*)*")*,)?\s*(?:${field.source})`);
const keyField = withField(/"key(B64)?"\s*:/);
/** Matches a record of `export`, `get`, `watch`, `ls`, etcdctl or Consul. */
const recordField = withField(
  /"(value|valueB64|modRevision|mod_revision)"\s*:|"type"\s*:\s*"(put|delete|key)"/,
);
