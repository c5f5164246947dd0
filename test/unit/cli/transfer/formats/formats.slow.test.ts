import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { parseEnv } from "node:util";
import * as fc from "fast-check";
import { listText } from "../../../../../src/cli/framework/output/list-text.ts";
import { Output } from "../../../../../src/cli/framework/output/output.ts";
import type { Entry, EntrySink } from "../../../../../src/cli/transfer/formats/entry.ts";
import {
  loadFormat,
  readDirectory,
  readEntries,
  replaceFile,
  type TextFormat,
  textFormats,
  writeDirectory,
} from "../../../../../src/cli/transfer/index.ts";
import { KeyValue } from "../../../../../src/client/index.ts";
import { exportToStdout } from "../../../../../src/commands/export.ts";
import type { ByteString } from "../../../../../src/lib/bytes.ts";

/** Keys and values as Latin-1 text, so that any bytes can be written down. */
type Pairs = readonly (readonly [key: string, value: string])[];

const prefix = Buffer.from("p/");
const point = { clusterId: 0xdb1d_b130_3030_db11n, timelineId: "00db130db130db13", revision: 3_030 };
const sorted = (pairs: Pairs): Pairs => [...pairs].sort(([left], [right]) => (left < right ? -1 : 1));

async function* kvsOf(pairs: Pairs, failure?: Error): AsyncGenerator<KeyValue> {
  for (const [key, value] of sorted(pairs) as [ByteString, ByteString][]) {
    yield new KeyValue({ key, value, createRevision: 1, modRevision: 130, version: 1, lease: 0n });
  }
  if (failure) throw failure;
}

async function chunksOf(format: TextFormat, pairs: Pairs, failure?: Error): Promise<AsyncIterable<string>> {
  async function* pages() {
    for await (const { message } of kvsOf(pairs, failure)) yield [message];
  }
  const context = { prefix: "p/" as ByteString, point, isIncomplete: () => false };
  return listText(pages(), (await loadFormat(format)).layout(context));
}

/** Returns the chunks that an export writes to stdout, whether or not it fails. */
async function exported(format: TextFormat, pairs: Pairs, failure?: Error): Promise<string[]> {
  const chunks: string[] = [];
  const stream = { write: (chunk: string | Uint8Array) => chunks.push(String(chunk)) > 0 };
  const out = new Output({ format: "simple", isColored: false, isQuiet: false }, stream, stream);
  await exportToStdout(out, await chunksOf(format, pairs, failure), format).catch((error) => {
    if (error !== failure) throw error;
  });
  return chunks;
}

/** Reads text or a directory. The format is recognized from the content, except that of a properties file, which cannot be. */
async function entriesOf(
  input: string | Buffer | { dir: string },
  format?: TextFormat,
  chunkBytes = 1_000,
): Promise<Entry[]> {
  const entries: Entry[] = [];
  const sink: EntrySink = {
    prefix,
    isPartial: false,
    warnings: [],
    add: (entry: Entry) => void entries.push(entry),
  };
  if (typeof input === "object" && "dir" in input) await readDirectory(input.dir, sink);
  else {
    const bytes = Buffer.from(input);
    const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, index) =>
      bytes.subarray(index * chunkBytes, (index + 1) * chunkBytes),
    );
    await readEntries(Readable.from(chunks), format === "properties" ? format : undefined, sink);
    if (sink.isPartial) throw new Error("the input is partial");
  }
  return entries.map((entry) => ({ ...sink.source, ...entry }));
}

async function imported(...input: Parameters<typeof entriesOf>): Promise<Pairs> {
  const entries = await entriesOf(...input);
  return sorted(entries.map(({ key, value }) => [key.toString("latin1"), value.toString("latin1")]));
}

const textPieces = [
  ..."//.\n\r\t '\"\\%#:=$,{}[]-a",
  "..",
  "\xc3\xa9",
  "\xe2\x80\xa8",
  "%value",
  "%2E",
  "no",
  "null",
  "~",
  "010",
];
const textOf = (pieces: readonly string[]) => fc.string({ unit: fc.constantFrom(...pieces), maxLength: 5 });
const anyBytes = textOf([...textPieces, "\0", "\xff"]);
const pairsOf = (key: fc.Arbitrary<string>, value: fc.Arbitrary<string>) =>
  fc.uniqueArray(fc.tuple(key, value), { selector: ([name]) => name, minLength: 1, maxLength: 8 });
const prefixed = (names: fc.Arbitrary<string>) => names.map((name) => `p/${name}`);
const textKeys = fc.oneof(
  textOf([...textPieces, "\0"]),
  fc.constantFrom("kvs", "header", "key", "count", "more", "<<", "valueB64", "__proto__"),
);
const envNames = prefixed(fc.stringMatching(/^[A-Z_]\w{0,3}$/));
const representable = {
  jsonl: pairsOf(anyBytes, anyBytes),
  json: pairsOf(textKeys, anyBytes),
  yaml: pairsOf(textKeys, anyBytes),
  env: pairsOf(envNames, textOf(textPieces.filter((piece) => !"'\r".includes(piece)))),
  properties: pairsOf(prefixed(textKeys), textOf([...textPieces, "\0"])),
};
const asLatin1 = (bytes: string | Uint8Array): string => Buffer.from(bytes).toString("latin1");
const anything = fc.oneof(
  textOf([
    ...textPieces,
    ..."\0\f\x1b\x7f`!&*|>?@nu",
    "\xef\xbb\xbf",
    "\xc2\x85",
    "\xc2\xa0",
    "\r\n",
    "---",
    "...",
  ]),
  fc.string({ unit: "binary" }).map(asLatin1),
  fc.uint8Array().map(asLatin1),
);
const { seed } = fc.readConfigureGlobal();

/** Returns the text of an export, or undefined if the format cannot represent a key or value. */
async function exportedOrRejected(format: TextFormat, pairs: Pairs): Promise<string | undefined> {
  try {
    return (await exported(format, pairs)).join("");
  } catch (error) {
    assert.match((error as Error).message, /^cannot export key /);
    return undefined;
  }
}

/** Returns the bytes of a text as editors and shells save it. */
const savedForms = (text: string): Buffer[] => [
  Buffer.from(`\ufeff${text}`),
  Buffer.from(text.replaceAll("\n", "\r\n")),
  Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le"),
  Buffer.from(`${text}\n \n\n`),
];
const manyPairs: Pairs = Array.from({ length: 300 }, (_, index) => [`p/K${index}`, 'a "\\\n'.repeat(100)]);

describe("The file formats of the CLI's export and import commands", function () {
  this.timeout(60_000);
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-test-"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  for (const format of textFormats) {
    it(`${format} preserves every key and value that it can represent`, async () => {
      const roundTrip = async (pairs: Pairs): Promise<void> =>
        assert.deepEqual(await imported((await exported(format, pairs)).join(""), format, 97), sorted(pairs));
      await fc.assert(fc.property(representable[format], roundTrip));
      await roundTrip(manyPairs);
    });

    it(`${format} preserves or rejects any key and value (seed ${seed})`, async () => {
      let preserved = 0;
      const key = format === "env" ? fc.oneof(envNames, prefixed(anything)) : prefixed(anything);
      const roundTrip = async (pair: [string, string]): Promise<void> => {
        const text = await exportedOrRejected(format, [pair]);
        if (text === undefined) return;
        preserved++;
        for (const bytes of [Buffer.from(text), ...savedForms(text)])
          assert.deepEqual(await imported(bytes, format, 97), [pair]);
      };
      await fc.assert(fc.property(fc.tuple(key, anything), roundTrip), { numRuns: 200 });
      assert.ok(preserved > 30, `only ${preserved} pairs were exported`);
    });

    it(`the ${format} output of a failed export cannot be imported`, async () => {
      for (const pairs of [[], manyPairs]) {
        await assert.rejects(
          imported((await exported(format, pairs, new Error("lost"))).join(""), format),
          /line \d+/,
        );
      }
    });

    it(`importing ${format} output that is truncated at any byte fails or yields no keys`, async () => {
      const pairs: Pairs = ["A", "B", "C"].map((name) => [
        `p/${name}`,
        name === "B" ? "x\n# End of export\n" : "value",
      ]);
      const text = (await exported(format, pairs)).join("").trimEnd();
      for (let length = 0; length < text.length; length++)
        assert.deepEqual(
          await imported(text.slice(0, length), format).catch(() => []),
          [],
          text.slice(0, length),
        );
    });
  }

  const sourcesOf = async (text: string, format?: TextFormat) =>
    (await entriesOf(text, format)).map((entry) => [
      entry.clusterId,
      entry.exportRevision,
      entry.modRevision,
    ]);
  it("json preserves the source if a filter puts a prefix before every name", async () => {
    const text = (await exported("json", [["p/A", "1"]])).join("").replaceAll(/^ {2}"/gm, '"new/');
    assert.deepEqual(await sourcesOf(text), [["db1db1303030db11", 3_030, undefined]]);
  });

  for (const format of textFormats) {
    it(`${format} preserves the exported cluster and revisions if a filter replaces text that they contain`, async () => {
      const text = (await exported(format, [["p/A", "db1:30"]])).join("");
      assert.deepEqual(
        await sourcesOf(
          text.replaceAll("db1", "db2").replaceAll("30", "60").replaceAll("source", "replica"),
          format,
        ),
        [["db1db1303030db11", 3_030, format === "jsonl" ? 130 : undefined]],
      );
    });

    it(`${format} preserves the exported timeline`, async () => {
      const [entry] = await entriesOf((await exported(format, [["p/A", ""]])).join(""), format);
      assert.equal(entry?.timelineId, point.timelineId);
    });

    it(`import rejects ${format} input whose source token was edited`, async () => {
      const text = (await exported(format, [["p/A", ""]])).join("");
      await assert.rejects(
        imported(text.replace("XVk", "XVq"), format),
        /line \d: the source token.* is invalid/,
      );
    });
  }

  it("import rejects env input whose keys were moved before the source token", async () => {
    const lines = (await exported("env", [["p/A", ""]])).join("").split("\n");
    await assert.rejects(imported(lines.sort().reverse().join("\n")), /the source token follows other keys/);
  });

  it("import takes neither a comment nor a value for a source token by mistake", async () => {
    const inner = (await exported("yaml", [["p/A", ""]])).join("").replaceAll("\n", "\n  ");
    assert.deepEqual(await sourcesOf(`# x_y_z\na: |\n  ${inner}`), [[undefined, undefined, undefined]]);
  });

  it("the directory format has a source token, which also applies if a subdirectory or the parent is imported", async () => {
    await writeDirectory(join(folder, "out"), prefix, kvsOf([["p/a/%source", ""]]), point);
    for (const dir of ["", "out", "out/a"]) {
      const entries = await entriesOf({ dir: join(folder, dir) });
      assert.deepEqual(
        entries.map((entry) => entry.exportRevision),
        [3_030],
      );
    }
    writeFileSync(join(folder, "out/%source"), "edited");
    await assert.rejects(imported({ dir: folder }), /%source: the source token/);
  });

  it("import does not apply a record's modification revision to another key", async () => {
    const text = (await exported("jsonl", [["p/A", ""]])).join("");
    assert.deepEqual(await sourcesOf(text.replace("p/A", "p/B")), [["db1db1303030db11", 3_030, undefined]]);
  });

  it("export fails on a key or value that the format cannot represent", async () => {
    await assert.rejects(exported("json", [["\xff", ""]]), /key "\\xff": the key is not valid UTF-8/);
    await assert.rejects(exported("yaml", [["\xff", ""]]), /not valid UTF-8/);
    await assert.rejects(exported("env", [["p/a/b", ""]]), /not a valid environment variable name/);
    await assert.rejects(exported("env", [["p/A", "\0"]]), /binary/);
    await assert.rejects(
      writeDirectory(folder, prefix, kvsOf([[`p/${"a".repeat(300)}`, ""]]), point),
      /too long/,
    );
  });

  it(`an env export means the same to a shell, to Node and to import (seed ${seed})`, async () => {
    const special = textOf([..."'\"`$\\nr \n#!~=a", "$(echo x)", "$A"]);
    const pairs: [string, string][] = [];
    for (const value of await fc.sample(
      fc.oneof(
        anything,
        special,
        fc.tuple(special, special).map((halves) => halves.join("'")),
      ),
      { numRuns: 2_000 },
    )) {
      const pair: [string, string] = [`p/V${pairs.length}`, value];
      if ((await exportedOrRejected("env", [pair])) !== undefined) pairs.push(pair);
    }
    assert.ok(pairs.filter(([, value]) => value.includes("'")).length > 50);
    const text = (await exported("env", pairs)).join("");
    const names = pairs.map(([key]) => key.slice(prefix.length));
    const values = pairs.map(([, value]) => value);
    const input = `${text}printf '%s\\0' ${names.map((name) => `"$${name}"`).join(" ")}`;
    assert.deepEqual(asLatin1(execFileSync("sh", { input })).split("\0").slice(0, -1), values);
    const fromNode = parseEnv(text);
    assert.deepEqual(
      names.map((name) => asLatin1(fromNode[name]!)),
      values,
    );
    assert.deepEqual(await imported(text), sorted(pairs));
  });

  for (const [value, written] of [
    ["db1:5432", "db1:5432"],
    ["a $b", "'a $b'"],
    ["We're back at 10", '"We\'re back at 10"'],
  ] as const)
    it(`the env format writes ${value} as ${written}`, async () => {
      assert.ok((await exported("env", [["p/A", value]])).join("").includes(`\nA=${written}\n`));
    });

  it("the env format rejects a value that a shell and Node cannot both read", async () => {
    for (const value of ["a\r\nb", 'it\'s "x"', "it's $HOME", "it's\\n"])
      await assert.rejects(exported("env", [["p/A", value]]), { message: /Node/, hint: /--format jsonl/ });
  });

  it("import reads the apostrophes and carriage returns in the env export of an earlier release", async () => {
    const text = (await exported("env", [["p/A", "x"]])).join("").replace("A=x", "A='it'\\''s\r\na\rb'");
    assert.deepEqual(await imported(text), [["p/A", "it's\r\na\rb"]]);
  });

  it("import reads hand-written env and YAML files as written", async () => {
    const env = '\ufeff# note\nexport A=a b # note\r\nB="x\\n$y" # note\nC=\n';
    assert.deepEqual(await imported(env), [
      ["p/A", "a b"],
      ["p/B", "x\n$y"],
      ["p/C", ""],
    ]);
    assert.deepEqual(await imported("a: 010\nb: 1.10\nc: no\n"), [
      ["a", "010"],
      ["b", "1.10"],
      ["c", "no"],
    ]);
  });

  const record = '{"key":"a","value":"1"}\n';
  const invalid: readonly (readonly [string, string | Buffer, RegExp])[] = [
    ["a record without a value", `${record}\n{"key":"b"}`, /line 3: "value" is missing/],
    ["a delete event", `${record}{"type":"delete","key":"b"}`, /line 2: .*"delete"/],
    ["invalid base64", `${record}{"key":"b","valueB64":"a!"}`, /line 2: .*base64/],
    ["an unpaired surrogate", `${record}{"key":"\\ud800","value":""}`, /line 2: .*surrogate/],
    ["invalid base64 in nested JSON", '{\n"a": {\n"b": {"valueB64": "!"}}\n}', /line 3: the value of "a\/b"/],
    ["a missing comma", '{\n"a": "1"\n"b": "2"\n}', /line 3: invalid JSON/],
    ["a trailing comma", '{\n"a": "1",\n}', /line 3: invalid JSON/],
    ["a second JSON document", '{\n"a": "1"\n}\n{}', /line 4: unexpected text after/],
    ["a YAML alias without an anchor", "a: 1\nb:\n  c: *d\n", /line 3: the alias \*d/],
    ["a second YAML document", "a: 1\n---\nb: 2\n", /line 2: a second YAML document/],
    [
      "a YAML error far into the input",
      `${"a: 1234567890\n".repeat(6_000)}b: c: d\n`,
      /line 6001: invalid YAML/,
    ],
    ["an unclosed quote in env", "A=1\nB='x\nC=2\n", /line 2: .*closing quote/],
  ];
  for (const [name, input, message] of invalid) {
    it(`report the line number when importing ${name}`, () => assert.rejects(imported(input), message));
  }

  it("a failed export leaves an existing file unchanged", async () => {
    const path = join(folder, "out");
    writeFileSync(path, "before");
    await assert.rejects(replaceFile(path, await chunksOf("jsonl", manyPairs, new Error("lost"))));
    assert.deepEqual([readdirSync(folder), readFileSync(path, "utf8")], [["out"], "before"]);
    await replaceFile(path, await chunksOf("jsonl", manyPairs));
    assert.deepEqual(await imported(readFileSync(path)), sorted(manyPairs));
  });

  it(`the directory format preserves arbitrary keys, and writes nothing outside the directory (seed ${seed})`, async () => {
    const dir = join(folder, "out");
    const roundTrip = async (pairs: Pairs): Promise<void> => {
      rmSync(dir, { recursive: true, force: true });
      await writeDirectory(dir, prefix, kvsOf(pairs), point);
      assert.deepEqual([await imported({ dir }), readdirSync(folder)], [sorted(pairs), ["out"]]);
    };
    const names = ["", "../x", `${folder}/x`, "a", "a!", "a/", "a/b", "a/b/c", "a//b", "%incomplete", "\0"];
    await roundTrip(names.map((name) => [`p/${name}`, name]));
    await fc.assert(fc.property(pairsOf(prefixed(anyBytes), anyBytes), roundTrip));
  });

  it("the directory format neither reads nor writes through a symbolic link", async () => {
    symlinkSync(tmpdir(), join(folder, "link"));
    await assert.rejects(imported({ dir: folder }), /link: symbolic links/);
    await assert.rejects(writeDirectory(folder, prefix, kvsOf([["p/link/x", ""]]), point), /not empty/);
  });

  /** Creates the files of a ConfigMap as the kubelet does. */
  function mountConfigMap(dir: string): void {
    mkdirSync(join(dir, "..2026_01_01/db"), { recursive: true });
    writeFileSync(join(dir, "..2026_01_01/color"), "blue");
    writeFileSync(join(dir, "..2026_01_01/db/host"), "db1");
    symlinkSync("..2026_01_01", join(dir, "..data"));
    for (const name of ["color", "db"]) symlinkSync(`..data/${name}`, join(dir, name));
  }

  it("the directory format reads a mounted ConfigMap, also below the directory or next to other files", async () => {
    mountConfigMap(join(folder, "map"));
    writeFileSync(join(folder, "map/other"), "1");
    for (const [dir, start] of [
      [folder, "p/map/"],
      [join(folder, "map"), "p/"],
    ] as const) {
      assert.deepEqual(await imported({ dir }), [
        [`${start}color`, "blue"],
        [`${start}db/host`, "db1"],
        [`${start}other`, "1"],
      ]);
    }
  });

  it("the directory format rejects a link that leads out of a mounted ConfigMap", async () => {
    mountConfigMap(folder);
    symlinkSync(tmpdir(), join(folder, "link"));
    await assert.rejects(imported({ dir: folder }), /link: symbolic links/);
    for (const name of ["link", "..data"]) rmSync(join(folder, name));
    symlinkSync("..", join(folder, "..data"));
    await assert.rejects(imported({ dir: folder }), /symbolic links/);
  });

  it("the env format keeps the values of an export whose line endings were converted to CRLF", async () => {
    const pairs: Pairs = [["p/A", "one\ntwo"]];
    assert.deepEqual(await imported((await exported("env", pairs)).join("").replaceAll("\n", "\r\n")), pairs);
  });

  it("the directory format rejects a key prefix that does not end with a slash", async () => {
    const sink = { prefix: Buffer.from("p"), isPartial: false, warnings: [], add: () => undefined };
    await assert.rejects(readDirectory(folder, sink), { hint: "use --prefix p/" });
    await assert.rejects(writeDirectory(folder, sink.prefix, kvsOf([]), point), { hint: "use --prefix p/" });
  });

  it("the directory format ignores a .git directory on import, but preserves a key with that name", async () => {
    await writeDirectory(folder, prefix, kvsOf([["p/.git/config", "key"]]), point);
    mkdirSync(join(folder, ".git"));
    writeFileSync(join(folder, ".git/HEAD"), "ref");
    assert.deepEqual(await imported({ dir: folder }), [["p/.git/config", "key"]]);
  });

  for (const name of [".DS_Store", "._a", "Thumbs.db", "desktop.ini"])
    it(`the directory format ignores a file manager's ${name}, but preserves a key with that name`, async () => {
      writeFileSync(join(folder, name), "metadata");
      await writeDirectory(folder, prefix, kvsOf([[`p/${name}`, "key"]]), point);
      assert.deepEqual(await imported({ dir: folder }), [[`p/${name}`, "key"]]);
    });

  it("the directory written by a failed export cannot be imported", async () => {
    await assert.rejects(writeDirectory(folder, prefix, kvsOf([["p/a", ""]], new Error("lost")), point));
    await assert.rejects(imported({ dir: folder }), /did not finish/);
  });
});
