import assert from "node:assert/strict";
import { Readable } from "node:stream";
import type { Entry } from "../../../../../src/cli/transfer/formats/entry.ts";
import { readEntries, type TextFormat } from "../../../../../src/cli/transfer/formats/index.ts";
import { limits } from "../../../../../src/lib/limits.ts";

/** Passes an input in chunks, as a file arrives, and returns each key as `line:key` with the size of its value. */
async function read(input: string | Iterable<string>, format?: TextFormat): Promise<Map<string, number>> {
  const sizes = new Map<string, number>();
  const add = ({ origin, key, value }: Entry): void => void sizes.set(`${origin}:${key}`, value.length);
  function* chunks(): Generator<Buffer> {
    for (const text of typeof input === "string" ? [input] : input)
      for (let at = 0; at < text.length; at += 65_536) yield Buffer.from(text.slice(at, at + 65_536));
  }
  await readEntries(Readable.from(chunks()), format, {
    prefix: Buffer.alloc(0),
    isPartial: false,
    warnings: [],
    add,
  });
  return sizes;
}

const times = (count: number, textOf: (index: number) => string): string[] =>
  Array.from({ length: count }, (_, index) => textOf(index));
const KB = "x".repeat(1_000);
const MB = KB.repeat(1_100);

describe("The import of large input", () => {
  const count = 35_000;
  for (const [format, text] of [
    [
      "json",
      () => `{"app": {\n"db": {\n${times(count, (index) => `"k${index}": "${KB}"`).join(",\n")}},\n"z": 1}}`,
    ],
    [
      "yaml",
      () => `app:\n  db: # note\n${times(count, (index) => `    k${index}: ${KB}\n`).join("")}  z: 1\n`,
    ],
  ] as const)
    it(`reads a nested ${format} mapping that is larger than the limit for one key`, async () => {
      const expected = times(count, (index) => `${index + 3}:app/db/k${index}`).map((key) => [
        key,
        KB.length,
      ]);
      assert.deepEqual([...(await read(text(), format))], [...expected, [`${count + 3}:app/z`, 1]]);
    });

  for (const [what, text, ...keys] of [
    ["a JSON list", `{"a": {"b": [{"c": "${MB}", "d": 1}, 2]}}`, "1:a/b"],
    [
      "a JSON object with a field named valueB64",
      `{"a": {"b": "${MB}", "valueB64": "dg=="}}`,
      "1:a/b",
      "1:a/valueB64",
    ],
    [
      "a YAML mapping with a field named valueB64",
      `a:\n  b: ${MB}\n  valueB64: dg==`,
      "2:a/b",
      "3:a/valueB64",
    ],
    ["a YAML list", `a:\n- b: ${MB}\n  c: 1\n- d: 2\ne:\n  - f:\n      g: ${MB}\n      h: 1`, "1:a", "5:e"],
    ["a YAML block scalar", `a: |\n  b: ${MB}\n  c: 1\nd:\n  |\n  e: ${MB}\n  f: 1`, "1:a", "4:d"],
    ["a YAML mapping with an anchor", `a: &a\n  b: ${MB}\n  c: 1\nd: *a`, "2:a/b", "3:a/c", "2:d/b", "3:d/c"],
    ["a YAML mapping with a merge key", `a:\n  <<: {c: {d: 1}}\n  b: ${MB}\n  c: 2`, "3:a/b", "4:a/c"],
    ["a YAML mapping in braces", `{\n"a": "${MB}",\n"b": 1\n}`, "2:a", "3:b"],
  ] as const)
    it(`does not change the meaning of ${what} by dividing it`, async () => {
      assert.deepEqual([...(await read(text, what.includes("YAML") ? "yaml" : "json")).keys()], keys);
    });

  for (const [what, text, message] of [
    ["a trailing comma", `{"a": {"b": "${MB}",\n}}`, /line 2: invalid JSON/],
    ["a second YAML document", `a: ${MB}\n---\nb: 1\nc: 2`, /line 2: a second YAML document/],
    ["wrong indentation", `a:\n    b: ${MB}\n  c: 1`, /line 3: invalid YAML/],
    [
      "a merge key that earlier keys would override",
      `a:\n  b: ${MB}\n  c: 1\n  <<: {b: 1}`,
      /line 4: the merge key/,
    ],
  ] as const)
    it(`rejects ${what} after a large value`, () => assert.rejects(read(text), message));

  for (const [format, start, repeated] of [
    ["jsonl", '{"key": "a", "value": "', KB],
    ["json", '{"a": {"b": "', KB],
    ["yaml", "a: |\n", `  ${KB}\n`],
    ["env", "A='", `${KB}\n`],
    ["properties", "a=", `${KB}\\\n`],
  ] as const)
    it(`rejects an endless ${format} value`, () => {
      function* endless(): Generator<string> {
        yield start;
        for (;;) yield repeated.repeat(60);
      }
      return assert.rejects(read(endless(), format), /line 1: .* exceeds the limit of 33554432 bytes/);
    });

  it("rejects a list that aliases make larger than the limit for one key", () =>
    assert.rejects(read(`a: &a ${MB}\nb: [${times(40, () => "*a")}]`), /line 2: .* exceeds the limit/));

  it("rejects aliases that multiply mappings, also across sections", async () => {
    const level = (index: number) =>
      `a${index + 1}: &a${index + 1} {${times(10, (name) => `k${name}: *a${index}`)}}\n`;
    for (const padding of ["", `# ${KB.repeat(70)}\n`])
      await assert.rejects(
        read(`a0: &a0 x\n${times(10, level).join(padding)}`),
        /aliases expand to more than/,
      );
  });

  for (const format of ["json", "yaml"] as const)
    it(`accepts ${format} nesting up to the limit, and rejects more`, async () => {
      const nested = (depth: number): string => `${'{"a":'.repeat(depth)}1${"}".repeat(depth)}`;
      assert.equal((await read(nested(limits.documentDepthMax), format)).size, 1);
      for (const depth of [limits.documentDepthMax + 1, 20_000])
        await assert.rejects(read(nested(depth), format), {
          message: /nested deeper/,
          hint: /nothing was written/,
        });
    });
});
