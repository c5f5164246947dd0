/** The JSON formats: JSON Lines, an object of keys and values, and the output of `get -o json`. */

import { readJson, readJsonRecord } from "../../../lib/documents/json-reader.ts";
import type { Field, Tree } from "../../../lib/documents/tree.ts";
import { UsageError } from "../../../lib/errors.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { JsonRecord } from "../../framework/output/json-records.ts";
import { jsonField, jsonString, putFields } from "../../framework/output/key-json.ts";
import { linesLayout } from "../../framework/output/list-text.ts";
import { inputError } from "../../plans/index.ts";
import {
  assertEntrySize,
  base64Bytes,
  type Entry,
  type EntrySink,
  type ExportLayout,
  type Format,
  forEachLine,
  parsingAs,
  readSource,
  textBytes,
  unrepresentable,
} from "./entry.ts";
import {
  consulReader,
  type ElementReader,
  etcdReader,
  foreignFieldHint,
  isEtcdHeader,
  isStrippedEtcdRecord,
} from "./foreign.ts";
import { splitJson } from "./json-splitter.ts";
import { type ExportPoint, isTokenLike, toSourceToken } from "./source.ts";
import { addField, SOURCE_FIELD } from "./tree.ts";

/** An export is safe to show on a terminal later. */
const style = { escapesControls: true };

/**
 * The JSON Lines format of `export` and `import`: one key per line, as `get -o jsonl` prints it, and its
 * source token. Every line but the last has `"more": true`, so that `import` can detect a truncated file.
 */
export const jsonLines: Format = {
  recordsLeases: true,
  layout: ({ point, isIncomplete }) =>
    linesLayout((kv, isLast) => {
      const more = isLast && !isIncomplete() ? "" : ',"more":true';
      return `{${putFields(kv, style)}${more},"source":"${toSourceToken(point, kv)}"}\n`;
    }),
  plainLayout: () =>
    linesLayout(
      ({ key, value }) => `{${jsonField("key", key, style)},${jsonField("value", value, style)}}\n`,
    ),
  read: readRecords,
};

/**
 * The JSON format of `export` and `import`: one object with the source token, and each key with its value. `import` also accepts
 * nested objects, a range response with a `kvs` array, and Consul's export.
 */
export const jsonObject: Format = {
  recordsLeases: false,
  layout: ({ point, isIncomplete }) => ({
    ...plainObject,
    opening: `{\n${sourceField(point)},\n`,
    // The first token has been written by then. Of two fields with one name, JSON parsers keep the last.
    closing: () => (isIncomplete() ? `,\n${sourceField({ ...point, isIncomplete: true })}\n}\n` : "\n}\n"),
  }),
  plainLayout: () => plainObject,
  read: readDocument,
};

const plainObject: ExportLayout = {
  opening: "{\n",
  separator: ",\n",
  item({ key, value }) {
    const name = jsonString(key, style);
    if (name === undefined) throw unrepresentable(key, "the key is not valid UTF-8");
    return `  ${name}: ${jsonString(value, style) ?? `{${jsonField("value", value, style)}}`}`;
  },
  closing: () => "\n}\n",
};

function sourceField(point: ExportPoint): string {
  return `  "${SOURCE_FIELD}": "${toSourceToken(point)}"`;
}

async function readRecords(chunks: AsyncIterable<string>, sink: EntrySink): Promise<void> {
  const records = recordReader(sink);
  let pending = "";
  let firstLine = 0;
  const addPending = (): void => {
    const record = parseRecord(pending, firstLine);
    records.add(record, firstLine, pending);
    sink.isPartial = record["more"] === true;
    pending = "";
  };
  await forEachLine(chunks, (text, line) => {
    if (text.trim() === "") return;
    if (pending === "") firstLine = line;
    // Without -c, jq prints each record on several lines, with each brace on a line of its own.
    const isComplete = pending === "" ? text.trim() !== "{" : text.trim() === "}";
    pending += pending === "" ? text : `\n${text}`;
    assertEntrySize(pending.length, firstLine);
    if (isComplete) addPending();
  });
  if (pending !== "") addPending();
  records.end?.();
}

async function readDocument(chunks: AsyncIterable<string>, sink: EntrySink): Promise<void> {
  let kind: "mapping" | "range" | undefined;
  let elements: ElementReader | undefined;
  /** The leading fields that both a mapping and a range response can have, such as `"count": 3`. */
  const undecided: Field[] = [];
  const decide = (decision: typeof kind): void => {
    kind ??= decision;
    for (const field of undecided.splice(0)) {
      const { name, value, line } = field;
      if (kind === "mapping") addField(sink, field);
      else if (name === "header" && elements === undefined) elements = etcdReader(value, line, sink);
      else if (name === "more") sink.isPartial = value.kind !== "literal" || value.text !== "false";
      else if (name !== "revision" && name !== "count") {
        throw inputError(
          line,
          `unexpected field ${JSON.stringify(name)} in input that looks like the JSON output of get`,
        );
      }
    }
  };
  await splitJson(chunks, {
    onField(text, line) {
      const { fields } = parsingAs("JSON", syntaxHint, () => readJson(`{${text}}`, line)) as Tree & {
        kind: "mapping";
      };
      const { name, value } = fields[0]!;
      undecided.push(...fields);
      if (name === "header" && isEtcdHeader(value)) decide("range");
      else if (kind !== undefined || !["revision", "count", "more"].includes(name)) decide("mapping");
    },
    onKvs(line) {
      decide("range");
      if (kind === "range") return;
      const problem = 'a top-level array named "kvs" is allowed only in the JSON output of get';
      throw inputError(line, problem, "to import it as a key, add --format yaml, which also reads JSON");
    },
    onElement(text, line) {
      elements ??= recordReader(sink);
      elements.add(parseRecord(text, line), line, text);
    },
    onRootElement(text, line) {
      elements ??= consulReader(sink);
      elements.add(parseRecord(text, line), line, text);
    },
  });
  decide("mapping");
  elements?.end?.();
  sink.hasContainer = true;
}

/** Returns a reader for the records that `export` and `get` print. */
function recordReader(sink: EntrySink): ElementReader {
  let isFromEtcdctl: boolean | undefined;
  return {
    add(record, line) {
      if (isFromEtcdctl !== false) isFromEtcdctl = isStrippedEtcdRecord(record);
      sink.add(fromRecord(withSourceField(record), line));
    },
    end() {
      if (!isFromEtcdctl) return;
      throw new UsageError(
        "every key and value in the input looks like base64, as in the output of etcdctl get -w json",
        'name the fields "keyB64" and "valueB64" to decode them, or add "type": "put" to store them as they are; nothing was written',
      );
    },
  };
}

/** The fields of the records that `export` writes, with their JSON types. */
const recordFields = new Map(
  Object.entries({
    type: "string",
    key: "string",
    keyB64: "string",
    value: "string",
    valueB64: "string",
    createRevision: "number",
    modRevision: "number",
    version: "number",
    lease: "string",
    more: "boolean",
    source: "string",
  }),
);

/** Restores the name of the field with the source token, which a filter such as `sed s/source/replica/` changes. */
function withSourceField(record: JsonRecord): JsonRecord {
  if ("source" in record) return record;
  const name = Object.keys(record).find((each) => !recordFields.has(each) && isTokenLike(record[each]));
  if (name === undefined) return record;
  const { [name]: source, ...others } = record;
  return { ...others, source };
}

function fromRecord(record: JsonRecord, line: number): Entry {
  // The records of other tools, such as Consul and etcdctl, have base64 in fields that are text here.
  const foreign = Object.keys(record).find((name) => !recordFields.has(name));
  if (foreign !== undefined) {
    const problem = `the record has the field ${JSON.stringify(foreign)}, which export does not write`;
    throw inputError(line, problem, foreignFieldHint(foreign));
  }
  for (const [name, value] of Object.entries(record)) {
    const expected = recordFields.get(name);
    if (typeof value === expected) continue;
    const hint = "correct the record; if each field is a key to import, use --format json";
    throw inputError(line, `the field "${name}" is not a ${expected}`, hint);
  }
  const { type = "put", lease } = record;
  if (type !== "put") throw inputError(line, `the record's type is ${JSON.stringify(type)}, not "put"`);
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

const syntaxHint =
  "correct the input, check that the command that produced it succeeded, or add --format yaml if it is YAML";

function parseRecord(text: string, line: number): JsonRecord {
  const record = parsingAs("JSON", syntaxHint, () => readJsonRecord(text, line));
  if (!isObject(record)) throw inputError(line, "the record is not a JSON object");
  return record;
}

function isObject(value: unknown): value is JsonRecord {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
