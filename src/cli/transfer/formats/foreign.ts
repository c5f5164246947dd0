/** Reads the JSON of other tools, which encode bytes in base64: `etcdctl get -w json` and `consul kv export`. */

import { readJson } from "../../../lib/documents/json-reader.ts";
import type { Tree } from "../../../lib/documents/tree.ts";
import { UsageError } from "../../../lib/errors.ts";
import { hexId } from "../../../lib/text/format.ts";
import { quotedKey } from "../../framework/output/escape.ts";
import type { JsonRecord } from "../../framework/output/json-records.ts";
import { inputError } from "../../plans/index.ts";
import { base64Bytes, type EntrySink, parsingAs, textBytes } from "./entry.ts";
import type { Source } from "./source.ts";

const etcdFields = ["key", "value", "create_revision", "mod_revision", "version", "lease"];
const etcdHeaderFields = ["cluster_id", "member_id", "revision", "raft_term"];
const consulFields = ["key", "value", "flags", "namespace", "partition"];

/** Converts the elements of one JSON array to entries. */
export interface ElementReader {
  /** Adds one element to the import. `text` is its JSON text. */
  add(record: JsonRecord, line: number, text: string): void;
  /** Checks what can be judged only after the last element. */
  end?(): void;
}

/** Returns true if the field `header` of a JSON document is that of etcd's responses, and not a user's setting. */
export function isEtcdHeader(header: Tree): boolean {
  const fields = header.kind === "mapping" ? header.fields : [];
  return fields.length > 0 && fields.every(({ name }) => etcdHeaderFields.includes(name));
}

/**
 * Returns a reader for the `kvs` of a range response in etcd's JSON, which omits every field that is empty or
 * zero.
 */
export function etcdReader(header: Tree, headerLine: number, sink: EntrySink): ElementReader {
  const clusterId = integerField(header, "cluster_id", headerLine);
  const exportRevision = Number(integerField(header, "revision", headerLine));
  const source: Source =
    clusterId === 0n || exportRevision === 0 ? {} : { clusterId: hexId(clusterId), exportRevision };
  let hasKey = false;
  let hasValue = false;
  return {
    add(record, line, text) {
      assertFields(record, etcdFields, "etcdctl get -w json", line);
      hasKey = true;
      hasValue ||= "value" in record;
      // The record has rounded the 64-bit lease ID.
      const tree = "lease" in record ? parsingAs("JSON", undefined, () => readJson(text, line)) : undefined;
      sink.add({
        key: base64Bytes(record["key"], '"key"', line),
        value: base64Bytes(record["value"] ?? "", '"value"', line),
        lease: hexId(tree === undefined ? 0n : integerField(tree, "lease", line)),
        origin: line,
        ...source,
        modRevision:
          Number(toInteger(String(record["mod_revision"] ?? 0), "mod_revision", line)) || undefined,
      });
    },
    end() {
      if (!hasKey || hasValue) return;
      throw new UsageError(
        "no key in the input has a value, as in the output of etcdctl get --keys-only",
        `run etcdctl without --keys-only; if all values really are empty, pass the input through jq '.kvs[].value = ""'; nothing was written`,
      );
    },
  };
}

/** Returns a reader for the array that `consul kv export` prints. A folder becomes a key with an empty value. */
export function consulReader(sink: EntrySink): ElementReader {
  let firstScope: string | undefined;
  let hasWarned = false;
  return {
    add(record, line) {
      if (typeof record["flags"] !== "number") {
        throw inputError(
          line,
          'a JSON array is read as the output of consul kv export, but this element has no number in "flags"',
          "Flags" in record
            ? "convert the response of Consul's HTTP API with jq 'map({key: .Key, flags: .Flags, value: .Value})'"
            : "pass Consul's output unchanged, or turn an array of MetaStore's records into lines with jq -c '.[]'",
        );
      }
      assertFields(record, consulFields, "consul kv export", line);
      const scope = JSON.stringify({ partition: record["partition"], namespace: record["namespace"] });
      firstScope ??= scope;
      if (scope !== firstScope) {
        throw inputError(
          line,
          `the input mixes keys from ${firstScope} and ${scope}`,
          "export and import one of Consul's namespaces at a time",
        );
      }
      const key = textBytes(record["key"], '"key"', line);
      if (record["flags"] !== 0 && !hasWarned) {
        hasWarned = true;
        sink.warnings.push(`Consul's flags are not imported. The first key with flags is ${quotedKey(key)}.`);
      }
      const value = record["value"] === null ? "" : record["value"];
      sink.add({ key, value: base64Bytes(value, '"value"', line), origin: line });
    },
  };
}

/** Says what to do with a record in JSON Lines that has the field `name`, which `export` does not write. */
export function foreignFieldHint(name: string): string {
  if (etcdFields.includes(name)) return "pass the whole output of etcdctl get -w json, which has base64";
  if (consulFields.includes(name)) return "pass the whole output of consul kv export, which has base64";
  return 'keep only "key" and "value", and name them "keyB64" or "valueB64" if they are base64; if each field is a key to import, use --format json';
}

/**
 * Returns true if a record seems to be one of etcdctl's without its other fields. That is the case if it has
 * only a key and a value, and the key is the base64 form of a typical key.
 */
export function isStrippedEtcdRecord({ key, value, ...others }: JsonRecord): boolean {
  if (typeof key !== "string" || key.length < 8 || Object.keys(others).length > 0) return false;
  const isBase64 = (text: unknown) => Buffer.from(String(text), "base64").toString("base64") === text;
  return isBase64(key) && isBase64(value) && /^[\w/.:@-]+$/.test(atob(key));
}

function assertFields(record: JsonRecord, known: readonly string[], command: string, line: number): void {
  const unknown = Object.keys(record).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  const problem = `the input looks like the output of ${command}, but has the unknown field ${JSON.stringify(unknown)}`;
  throw inputError(line, problem, "pass the output of that command unchanged");
}

/** Returns a 64-bit field of an object, or 0 if it is missing. etcdctl prints a number, and etcd's HTTP gateway a string. */
function integerField(tree: Tree, name: string, line: number): bigint {
  const field = tree.kind === "mapping" ? tree.fields.find((each) => each.name === name) : undefined;
  if (field === undefined) return 0n;
  return toInteger("text" in field.value ? field.value.text : "", name, line);
}

function toInteger(digits: string, name: string, line: number): bigint {
  if (!/^-?\d{1,20}$/.test(digits)) throw inputError(line, `"${name}" is not a decimal integer`);
  return BigInt(digits);
}
