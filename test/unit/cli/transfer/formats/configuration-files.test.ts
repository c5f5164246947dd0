import assert from "node:assert/strict";
import { Readable } from "node:stream";
import type { EntrySink } from "../../../../../src/cli/transfer/formats/entry.ts";
import { readEntries, type TextFormat } from "../../../../../src/cli/transfer/formats/index.ts";

/** Returns the entries of an input as `key=value`, in their order. */
async function read(text: string | Buffer, format?: TextFormat): Promise<string[]> {
  const pairs: string[] = [];
  const sink: EntrySink = {
    prefix: Buffer.alloc(0),
    isPartial: false,
    warnings: [],
    add: ({ key, value }) => void pairs.push(`${key}=${value}`),
  };
  await readEntries(Readable.from([Buffer.from(text)]), format, sink, "app.conf");
  return pairs;
}

describe("The import of YAML and JSON", () => {
  const inBoth: readonly (readonly [behaviour: string, json: string, pairs: string[]])[] = [
    ["joins nested names with slashes", '{"a": {"b": {"c": "1"}, "d/": {"e": "2"}}}', ["a/b/c=1", "a/d/e=2"]],
    [
      "keeps the text of numbers and booleans",
      '{"a": 1.10, "b": {"c": 1e3, "d": 18446744073709551615, "e": -0, "f": false}}',
      ["a=1.10", "b/c=1e3", "b/d=18446744073709551615", "b/e=-0", "b/f=false"],
    ],
    [
      "stores a list as JSON",
      '{"a": ["x, \\"y\\"]", 1.10, "2", null, {"b": [true]}], "c": []}',
      ['a=["x, \\"y\\"]",1.10,"2",null,{"b":[true]}]', "c=[]"],
    ],
    ["stores null as an empty value", '{"a": null, "b": "null"}', ["a=", "b=null"]],
    ["stores no key for an empty mapping", '{"a": {}, "b": 1}', ["b=1"]],
    ["decodes a nested binary value", '{"a": {"b": {"valueB64": "dg=="}}}', ["a/b=v"]],
    [
      "keeps both values of a repeated name, for the check of duplicates",
      '{"a": {"b": 1, "b": 2}}',
      ["a/b=1", "a/b=2"],
    ],
    [
      "accepts names that a range response has too",
      '{"count": 3, "revision": 1, "more": true, "header": {"title": "x"}}',
      ["count=3", "revision=1", "more=true", "header/title=x"],
    ],
    ["accepts a count as the only field", '{"count": 3}', ["count=3"]],
    [
      "does not take a nested field named key for a record",
      '{"tls": {"on": true, "key": "k"}}',
      ["tls/on=true", "tls/key=k"],
    ],
    [
      "does not take settings with a field named key for a record",
      '{"region":"eu","key":"abc"}',
      ["region=eu", "key=abc"],
    ],
  ];
  for (const [behaviour, json, pairs] of inBoth) {
    it(behaviour, async () => assert.deepEqual([await read(json), await read(json, "yaml")], [pairs, pairs]));
  }

  it("does not take a record without a value for settings", async () => {
    for (const text of [
      '{"type":"key","key":"a"}',
      '{"key":"a","modRevision":2}',
      '{"key":"a"}\n{"key":"b"}',
    ])
      await assert.rejects(read(text), /line 1: (the record's type|"value" is missing)/);
  });

  it("names a comment as the reason for rejecting JSON", async () => {
    for (const text of ['// note\n{"a": 1}', '{"a": 1 /* 5" */\n}'])
      await assert.rejects(read(text), /line 1: invalid JSON: comments are not allowed/);
    assert.deepEqual(await read('{"a": "http://b/*"}'), ["a=http://b/*"]);
  });

  it("accepts YAML that ends with an empty document", async () => {
    assert.deepEqual(await read("---\na: 1\n---\n"), ["a=1"]);
  });

  it("rejects a YAML tag instead of storing another value", async () => {
    await assert.rejects(read("a: !!binary /9j/4AAQ"), {
      message: /line 1: .*!!binary/,
      hint: /valueB64.*nothing was written/,
    });
    await assert.rejects(read("a: !!timestamp 2026-01-31"), /line 1: .*!!timestamp/);
    assert.deepEqual(await read("a: !!str null"), ["a=null"]);
  });

  it("names the file if it is not text", () =>
    assert.rejects(read(Buffer.from("a: gr\xfcn\n", "latin1")), /app\.conf is not UTF-8/));

  it("finds no keys in a range response with an empty list", async () => {
    assert.deepEqual(await read('{"revision":4,"count":0,"more":false,"kvs":[]}'), []);
  });

  it("names a format that reads a mapping with a list named kvs", async () => {
    const json = '{"a": 1, "kvs": [2]}';
    await assert.rejects(read(json), { hint: /--format yaml/ });
    assert.deepEqual(await read(json, "yaml"), ["a=1", "kvs=[2]"]);
  });

  it("keeps the text of YAML scalars that JSON does not have", async () => {
    const pairs = await read("a:\n  b: 0123\n  c: no\n  d: ~\n  e:\n  80: 0x1F\nf:\n- 0123\n- x: 1\n");
    assert.deepEqual(pairs, ["a/b=0123", "a/c=no", "a/d=", "a/e=", "a/80=0x1F", 'f=["0123",{"x":1}]']);
  });

  it("resolves YAML aliases and merge keys, also far from their anchors", async () => {
    const filler = `filler: ${"x".repeat(70_000)}\n`;
    const yaml = `a: &a {x: &n 1, y: 2}\nb: &b {x: 3, z: 4}\n${filler}c:\n  y: 5\n  <<: [*a, *b]\nd: *n\n`;
    assert.deepEqual((await read(yaml)).slice(5), ["c/y=5", "c/x=1", "c/z=4", "d=1"]);
  });
});

describe("The import of an env file", () => {
  for (const [text, value] of [
    ['A= "one two"', "one two"],
    ['A= "one #two" # note', "one #two"],
    ["A = 1", "1"],
    ["A= # note", ""],
    ['A="one\r\ntwo"\r\n', "one\ntwo"],
    ['A=`it\'s "x"`', 'it\'s "x"'],
    ['A="one\\ntwo\\d"', "one\ntwo\\d"],
    ["A='one\\ntwo'", "one\\ntwo"],
    ["A='it'\\''s'", "it's"],
    ['A={"b": "$HOME"}', '{"b": "$HOME"}'],
    ["A=C:\\new", "C:\\new"],
  ] as const) {
    it(`reads ${JSON.stringify(text)}`, async () => assert.deepEqual(await read(text), [`A=${value}`]));
  }

  it("rejects lines that end with a carriage return alone", () =>
    assert.rejects(read("A=1\rB=2\r"), /line 1: a carriage return/));

  it("accepts dots and dashes in a name", async () => {
    assert.deepEqual(await read("db.max-size=1"), ["db.max-size=1"]);
  });

  for (const text of [
    "A=one#two",
    "A=#fff",
    'A="one \\"two\\""',
    'A="one\\\\two"',
    'A="\\$HOME"',
    'A="one\\r\\n"',
    'A="one\\\ntwo"',
    "A=one\\\nB=two",
    "a.url=http\\://b",
    'A="one" two',
    "A='one'\"two\"",
  ]) {
    it(`rejects the ambiguous ${JSON.stringify(text)}, and suggests single quotes`, () =>
      assert.rejects(read(text), { message: /^line 1: /, hint: /single quotes/ }));
  }
});

describe("The import of a properties file", () => {
  // The expected values are those of java.util.Properties.load in JDK 25.
  for (const [text, ...pairs] of [
    ["url=https\\://shop.example\\:8443/api", "url=https://shop.example:8443/api"],
    ["a=Gr\\u00fc\\u00dfe \\ud83d\\ude00 é", "a=Grüße 😀 é"],
    ["a=Release #42 ", "a=Release #42 "],
    ["a=\"x\"\nb='y'", 'a="x"', "b='y'"],
    ["a : 1\nb 2\n  c\nd==3", "a=1", "b=2", "c=", "d==3"],
    ["a\\ b\\=c=\\ \\t\\q", "a b=c= \tq"],
    ["a=1, \\\r\n   2, \\\n  #3\nb=C:\\\\\nc=\\", "a=1, 2, #3", "b=C:\\", "c="],
    ["# a=1 \\\nb=2\n! c=3\n\\\n# d=4", "b=2"],
    ["a=1\rb=2\r", "a=1", "b=2"],
    ["a=1\nb=2\na=3", "a=3", "b=2"],
  ] as const) {
    it(`reads ${JSON.stringify(text)}`, async () => assert.deepEqual(await read(text, "properties"), pairs));
  }

  it("rejects an incomplete Unicode escape", () =>
    assert.rejects(read("a=1\nb=C:\\users", "properties"), /line 2: \\u is not followed/));

  it("rejects JSON Lines", () =>
    assert.rejects(read('{"key":"a","value":"1"}', "properties"), { hint: /--format jsonl/ }));
});
