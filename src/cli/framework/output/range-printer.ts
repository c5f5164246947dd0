/** Prints the keys that `get` has read, in each output format. Only a table holds more than a page in memory, because it aligns them. */

import type { KeyValue } from "../../../client/index.ts";
import { countText, hexId } from "../../../lib/text/format.ts";
import { escapeJsonControls, keyLine, valueLine } from "./escape.ts";
import { toPutRecord } from "./json-records.ts";
import { putFields } from "./key-json.ts";
import { type ListLayout, linesLayout, type Pages, printList } from "./list-text.ts";
import type { Output } from "./output.ts";
import { readAhead } from "./read-ahead.ts";

export interface PagedRange {
  readonly revision: number;
  /** Number of keys in the range, including those beyond the limit. */
  readonly count: number;
  /** True if the limit has left out keys. */
  readonly more: boolean;
  readonly pages: Pages<KeyValue>;
}

export async function printRange(out: Output, range: PagedRange, isKeysOnly: boolean): Promise<void> {
  let shownCount = 0;
  async function* pages(): AsyncGenerator<readonly KeyValue[]> {
    for await (const page of range.pages) {
      shownCount += page.length;
      yield page;
    }
  }
  if (out.format === "table" && !isKeysOnly) await printTable(out, pages());
  else
    await printList(
      out,
      out.isTerminal ? pages() : readAhead(pages()),
      await layoutOf(out, range, isKeysOnly),
    );
  const shown = range.more ? `${shownCount} of ${range.count} keys` : countText(range.count, "key");
  out.remark(`${shown} · rev ${range.revision}`);
}

async function printTable(out: Output, pages: Pages<KeyValue>): Promise<void> {
  const rows: string[][] = [];
  for await (const page of pages) {
    for (const { key, modRevision, version, lease, value } of page.map(({ message }) => message))
      rows.push([
        keyLine(key),
        String(modRevision),
        String(version),
        lease === 0n ? "-" : hexId(lease),
        valueLine(value),
      ]);
  }
  await out.table(["KEY", "REV", "VERSION", "LEASE", "VALUE"], rows);
}

async function layoutOf(out: Output, range: PagedRange, isKeysOnly: boolean): Promise<ListLayout<KeyValue>> {
  if (!out.isJson)
    return linesLayout(({ message: { key, value } }) =>
      isKeysOnly ? `${keyLine(key)}\n` : `${keyLine(key)}\t${valueLine(value)}\n`,
    );
  if (out.isYaml) return await yamlLayout(range, isKeysOnly);
  const style = { escapesControls: out.isTerminal, isKeysOnly };
  if (out.format === "jsonl")
    return linesLayout(
      ({ message }, isLast) =>
        `{${putFields(message, style)}${isLast && !range.more ? "" : ',"more":true'}}\n`,
    );
  if (out.isTerminal) return indentedJsonLayout(range, isKeysOnly);
  const opening = `{"revision":${range.revision},"count":${range.count},"more":${range.more},"kvs":[`;
  return {
    opening,
    separator: ",",
    item: ({ message }) => `{${putFields(message, style)}}`,
    closing: () => "]}\n",
    empty: () => `${opening}]}\n`,
  };
}

function indentedJsonLayout(
  { revision, count, more }: PagedRange,
  isKeysOnly: boolean,
): ListLayout<KeyValue> {
  const opening = `{\n  "revision": ${revision},\n  "count": ${count},\n  "more": ${more},\n  "kvs": [`;
  return {
    opening,
    separator: ",",
    item(kv) {
      const text = JSON.stringify(toPutRecord(kv, { revealsSecrets: true, isKeysOnly }), undefined, 2);
      return escapeJsonControls(`\n${text}`.replaceAll("\n", "\n    "));
    },
    closing: () => "\n  ]\n}\n",
    empty: () => `${opening}]\n}\n`,
  };
}

async function yamlLayout(
  { revision, count, more }: PagedRange,
  isKeysOnly: boolean,
): Promise<ListLayout<KeyValue>> {
  const { yamlString } = await import("../../../lib/text/yaml.ts");
  const { yamlField } = await import("./key-yaml.ts");
  const opening = `---\nrevision: ${revision}\ncount: ${count}\nmore: ${more}\nkvs:`;
  const indent = "    ";
  return {
    opening: `${opening}\n`,
    separator: "",
    item({ message: kv }) {
      const key = yamlField("key", kv.key, indent);
      const value = isKeysOnly ? "" : yamlField("value", kv.value, indent);
      const revisions = `    createRevision: ${kv.createRevision}\n    modRevision: ${kv.modRevision}\n    version: ${kv.version}\n`;
      return `  - type: put\n${key}${value}${revisions}    lease: ${kv.lease === 0n ? '"0"' : yamlString(hexId(kv.lease), indent)}\n`;
    },
    closing: () => "",
    empty: () => `${opening} []\n`,
  };
}
