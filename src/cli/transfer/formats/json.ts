/** The JSON formats: JSON Lines, an object of keys and values, and the output of `get -o json` and etcdctl. */

import { isUtf8 } from "node:buffer";
import { parseJson } from "../../../lib/json.ts";
import { hexId } from "../../../lib/text/format.ts";
import { escapeJsonControls } from "../../output/escape.ts";
import { type JsonRecord, toPutRecord } from "../../output/json-records.ts";
import {
  base64Bytes,
  type Entry,
  type EntrySink,
  type Format,
  forEachLine,
  inputError,
  keyText,
  readSource,
  textBytes,
} from "./entry.ts";
import { splitJsonObject } from "./json-splitter.ts";
import { toSourceToken } from "./source.ts";

/**
 * The JSON Lines format of `export` and `import`: one key per line, as `get -o jsonl` prints it, and its
 * source token. Every line but the last has `"more": true`, so that `import` can detect a truncated file.
 */
export const jsonLines: Format = {
  opening: () => "",
  separator: "\n",
  closing: "\n",
  empty: "",
  write: (kv, { point, isLast }) =>
    toJson({ ...toPutRecord(kv, { hasMore: !isLast }), source: toSourceToken(point, kv) }),
  read: (chunks, sink) =>
    forEachLine(chunks, (text, line) => {
      if (text.trim() === "") return;
      const record = parse(text, line);
      sink.add(fromRecord(record, line));
      sink.isPartial = (record as JsonRecord)["more"] === true;
    }),
};

/**
 * The JSON format of `export` and `import`: one object that maps each key to its value. `import` also accepts
 * a range response with a `kvs` array.
 */
export const jsonObject: Format = {
  opening: () => "{\n",
  separator: ",\n",
  closing: "\n}\n",
  empty: "{}\n",
  write: ({ key, value }) => `  ${toJson(keyText(key))}: ${toJson(toMappedValue(value))}`,
  read: readObject,
};

/**
 * Encodes a value for a JSON or YAML export: as a string, or as base64 in `{valueB64}` if it is not UTF-8.
 */
export function toMappedValue(value: Buffer): string | JsonRecord {
  return isUtf8(value) ? value.toString() : { valueB64: value.toString("base64") };
}

/**
 * Converts one field of an imported JSON or YAML object to a key and its value. The field's value is a
 * string, or base64 in `{valueB64}`, as {@link toMappedValue} writes it.
 */
export function fromMapping(name: unknown, value: unknown, line: number): Entry {
  const key = textBytes(name, "the key", line);
  const what = `the value of ${JSON.stringify(name)}`;
  const isBinary = isObject(value) && Object.keys(value).join() === "valueB64";
  const bytes = isBinary ? base64Bytes(value["valueB64"], what, line) : textBytes(value, what, line);
  return { key, value: bytes, origin: line };
}

async function readObject(chunks: AsyncIterable<Buffer>, sink: EntrySink): Promise<void> {
  // The first field determines the kind. A range response starts with `header`, a numeric `revision` or `kvs`.
  let kind: "mapping" | "get" | "etcdctl" | undefined;
  await splitJsonObject(chunks, {
    onField(text, line) {
      const [name, value] = Object.entries(parse(`{${text}}`, line) as JsonRecord)[0]!;
      if (name === "header" && isObject(value) && !("valueB64" in value)) kind ??= "etcdctl";
      if (name === "revision" && typeof value === "number") kind ??= "get";
      kind ??= "mapping";
      if (kind === "mapping") sink.add(fromMapping(name, value, line));
      else if (name === "more" && value === true) sink.isPartial = true;
      else if (!["header", "revision", "count", "more"].includes(name)) {
        throw inputError(
          line,
          `unexpected field ${JSON.stringify(name)} in input that looks like the JSON output of get`,
        );
      }
    },
    onElement(text, line) {
      kind ??= "get";
      if (kind === "mapping")
        throw inputError(line, 'the key "kvs" has an array as its value, but values must be strings');
      sink.add(kind === "get" ? fromRecord(parse(text, line), line) : fromEtcdctl(text, line));
    },
  });
}

/** The fields of the records that `export`, `get`, `watch` and `history` print. */
const recordFields = new Set([
  "type",
  "key",
  "keyB64",
  "value",
  "valueB64",
  "createRevision",
  "modRevision",
  "version",
  "lease",
  "more",
  "source",
  "prevValue",
  "prevValueB64",
  "time",
]);

function fromRecord(record: unknown, line: number): Entry {
  if (!isObject(record)) throw inputError(line, "the record is not a JSON object");
  const { type = "put", lease } = record;
  if (type !== "put") throw inputError(line, `the record's type is ${JSON.stringify(type)}, not "put"`);
  // The records of other tools, such as Consul and etcdctl, have base64 in fields that are text here.
  const foreign = Object.keys(record).find((name) => !recordFields.has(name));
  if (foreign !== undefined) {
    throw inputError(
      line,
      `the record has the unknown field ${JSON.stringify(foreign)}, so it may come from another tool; keep only the key and the value, and name them "keyB64" or "valueB64" if they are base64`,
    );
  }
  if (lease !== undefined && (typeof lease !== "string" || !/^[0-9a-f]{1,16}$/i.test(lease))) {
    throw inputError(line, 'the field "lease" must be a lease id, as a string of 1 to 16 hexadecimal digits');
  }
  const field = (name: string): Buffer => {
    const encoded = record[`${name}B64`];
    if (encoded === undefined) return textBytes(record[name], `"${name}"`, line);
    if (name in record)
      throw inputError(
        line,
        `the record has both "${name}" and its base64 form "${name}B64", but only one is allowed`,
      );
    return base64Bytes(encoded, `"${name}B64"`, line);
  };
  const id = lease === undefined ? undefined : hexId(BigInt(`0x${lease}`));
  const key = field("key");
  const source = "source" in record ? readSource(record["source"], line, key) : undefined;
  return { key, value: field("value"), lease: id, origin: line, ...source };
}

/** Converts an element of `kvs` in etcd's JSON, which omits empty values and encodes all bytes in base64. */
function fromEtcdctl(text: string, line: number): Entry {
  const record = parse(text, line);
  if (!isObject(record)) throw inputError(line, 'each element of the "kvs" array must be a JSON object');
  // The id is taken from the text, because it has more digits than a JavaScript number can hold.
  const lease = hexId(BigInt(/"lease"\s*:\s*"?(-?\d+)/.exec(text)?.[1] ?? 0));
  const key = base64Bytes(record["key"], '"key"', line);
  return { key, value: base64Bytes(record["value"] ?? "", '"value"', line), lease, origin: line };
}

function parse(text: string, line: number): unknown {
  try {
    return parseJson(text);
  } catch (error) {
    const hint = "correct the input, or check that the command that produced it succeeded";
    throw inputError(line, `invalid JSON: ${(error as Error).message}`, hint);
  }
}

function isObject(value: unknown): value is JsonRecord {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function toJson(value: unknown): string {
  return escapeJsonControls(JSON.stringify(value));
}
