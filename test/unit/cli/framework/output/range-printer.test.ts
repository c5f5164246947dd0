/** Compares the text that is written directly for a long range with what the general functions and libraries write. */

import assert from "node:assert/strict";
import * as fc from "fast-check";
import { escapeJsonControls, keyText, toLine } from "../../../../../src/cli/framework/output/escape.ts";
import { toPutRecord } from "../../../../../src/cli/framework/output/json-records.ts";
import { Output } from "../../../../../src/cli/framework/output/output.ts";
import { printRange } from "../../../../../src/cli/framework/output/range-printer.ts";
import { toMappedValue } from "../../../../../src/cli/transfer/formats/tree.ts";
import { loadFormat } from "../../../../../src/cli/transfer/index.ts";
import { KeyValue } from "../../../../../src/client/index.ts";
import { fromUtf8, toUtf8 } from "../../../../../src/lib/bytes.ts";
import { toYaml } from "../../../../../src/lib/text/yaml.ts";

const seed = Date.now() % 1_000_000;
const options = { seed, numRuns: 300 };

const pieces = [
  ..."\n\n\r\t  '\"\\%#:=,{}[]-?&*!|>@`~.+_/()a1\0\x1b\x7f\x85\x9b\xa0é日😀\u2028\u202e\ufeff\ufffd",
  ..."--- ... << no Y On null 1_000 0o7 0b1 010 0x1f 1e3 .inf 1:30 2001-12-14 \\x1b".split(" "),
];
const unit = fc.constantFrom(...pieces.map(fromUtf8));
const text = fc.oneof(
  { weight: 20, arbitrary: fc.string({ unit, maxLength: 4 }) },
  {
    weight: 1,
    arbitrary: fc
      .tuple(unit, fc.integer({ min: 1_015, max: 1_030 }))
      .map(([start, length]) => start + "k".repeat(length)),
  },
);
const bytes = fc.oneof(
  text,
  text,
  text,
  text.map((start) => `${start}\xff`),
);
const messageOf = (key) =>
  fc.record({
    key,
    value: bytes,
    createRevision: fc.nat(),
    modRevision: fc.maxSafeNat(),
    version: fc.nat(),
    lease: fc.constantFrom(0n, 0x12n, 0x1e3n, 0xabn, -1n),
  });

async function printed(format, isTTY, print) {
  const chunks = [];
  const stdout = { isTTY, write: (chunk) => chunks.push(chunk) > 0 };
  await print(new Output({ format, isColored: false, isQuiet: true }, stdout, stdout));
  return chunks.join("");
}

describe("printRange", function () {
  this.timeout(30_000);
  for (const format of ["simple", "json", "jsonl", "yaml"]) {
    it(`prints in the format ${format} what Output prints for the whole result (seed ${seed})`, async () => {
      const compare = async (messages, isTerminal, isKeysOnly, more) => {
        const kvs = messages.map((message) => new KeyValue(message));
        const head = { revision: 9, count: 7, more };
        const recordOf = (kv, hasMore) => toPutRecord(kv, { revealsSecrets: true, isKeysOnly, hasMore });
        const expected = await printed(format, isTerminal, async (out) => {
          if (out.format === "json")
            return await out.json({ ...head, kvs: kvs.map((kv) => recordOf(kv, false)) });
          for (const kv of kvs) {
            if (out.isJson) await out.record(recordOf(kv, more || kv !== kvs.at(-1)));
            else await out.line(keyText(kv.key) + (isKeysOnly ? "" : `\t${toLine(kv.value)}`));
          }
        });
        const range = { ...head, pages: [kvs.slice(0, 2), [], kvs.slice(2)] };
        assert.equal(
          await printed(format, isTerminal, (out) => printRange(out, range, isKeysOnly)),
          expected,
        );
      };
      const flags = [fc.boolean(), fc.boolean(), fc.boolean()];
      await fc.assert(fc.asyncProperty(fc.array(messageOf(bytes)), ...flags, compare), options);
    });
  }

  it("prints before the last page is read, and leaves no valid document if that page fails", async () => {
    const kv = new KeyValue({
      key: "k",
      value: "v".repeat(70_000),
      createRevision: 1,
      modRevision: 1,
      version: 1,
      lease: 0n,
    });
    async function* pages() {
      yield [kv, kv];
      throw new Error("compacted");
    }
    const range = { revision: 9, count: 3, more: false, pages: pages() };
    const output = await printed("yaml", false, (out) =>
      assert.rejects(printRange(out, range, false), /compacted/),
    );
    assert.match(output, /key: k\n.*\n"the command failed, and this output is incomplete\n$/s);
  });
});

describe("The mapping of an export", function () {
  this.timeout(30_000);
  it(`has the text that the libraries write (seed ${seed})`, async () => {
    const [yaml, json] = [
      (await loadFormat("yaml")).plainLayout(""),
      (await loadFormat("json")).plainLayout(""),
    ];
    const toJson = (data) => escapeJsonControls(JSON.stringify(data));
    const compare = (kv) => {
      const [name, value] = [toUtf8(kv.key), toMappedValue(kv.value)];
      assert.equal(yaml.item(kv, false), toYaml(new Map([[name, value]])));
      assert.equal(json.item(kv, false), `  ${toJson(name)}: ${toJson(value)}`);
    };
    fc.assert(fc.property(messageOf(text), compare), { seed, numRuns: 3_000 });
  });
});
