import assert from "node:assert/strict";
import { isUtf8 } from "node:buffer";
import * as fc from "fast-check";
import {
  parseCompare,
  parseOperation,
  parseTxnText,
  splitWords,
} from "../../../../../src/cli/framework/input/txn-text.ts";
import { keyEscape, toLine } from "../../../../../src/cli/framework/output/escape.ts";
import { allKeys, between, compare, op, prefix } from "../../../../../src/client/index.ts";
import { parseTxn } from "../../../../../src/commands/txn.ts";
import { limits } from "../../../../../src/lib/limits.ts";

const operationOf = async (line: string) => (await parseTxn(`\n${line}`, "text")).success[0];

describe("transaction text parser", () => {
  it("parses comparisons, success operations and failure operations separated by empty lines", async () => {
    const text = 'mod("k 1") > "0"\nver(k)="3"\n\nput k "v v"\n\nget k --prefix\ndel a c --range\n\n';
    assert.deepEqual(await parseTxn(text), {
      compare: [compare.revision("k 1").greaterThan(0), compare.version("k").equals(3)],
      success: [op.put("k", "v v")],
      failure: [op.get(prefix("k")), op.delete(between("a", "c"))],
    });
  });

  it("allows empty or missing blocks, but no more than three", async () => {
    assert.deepEqual(await operationOf("put a 1\n"), op.put("a", "1"));
    assert.deepEqual(await parseTxn(""), { compare: [], success: [], failure: [] });
    assert.throws(() => parseTxnText("\nput a 1\n\n\n\nput b 2\n"), /line 6: .*three blocks/);
  });

  it("reports the line number of a syntax error", () => {
    assert.throws(() => parseTxnText('mod("a") ~ "1"\n'), /line 1: not a comparison/);
    assert.throws(() => parseTxnText("\nput a\n"), /line 2: missing value/);
    assert.throws(() => parseTxnText("\nmove a b\n"), /line 2: not an operation/);
    assert.throws(() => parseTxnText('\nput a "b\n'), /line 2: unterminated quote/);
  });

  it("accepts etcdctl's abbreviations of the comparison targets", () => {
    for (const [short, target] of [
      ["c", "create"],
      ["create", "create"],
      ["m", "mod"],
      ["ver", "version"],
      ["val", "value"],
      ["lease", "lease"],
    ]) {
      assert.deepEqual(parseCompare(`${short}("k") != "1"`), { key: "k", op: "!=", [target!]: "1" });
    }
  });

  it("rejects ==, >= and <= instead of reading the second character as part of the value", () => {
    for (const sign of ["==", ">=", "<=", "!=="])
      assert.throws(() => parseCompare(`value(k) ${sign}"x"`), /not a comparison/);
    assert.deepEqual(parseCompare('value(k) = "=x"'), { key: "k", op: "=", value: "=x" });
    assert.throws(() => parseCompare("value(k)==f(x)=y"), /not a comparison/);
    // etcdctl treats backquotes as quotes.
    for (const line of ["value(k) = `v`", "value(`k`) = v"])
      assert.throws(() => parseCompare(line), /backquotes are not supported/);
  });

  it("accepts parentheses and quotes inside a quoted comparison key", () => {
    for (const key of ["a)=b", 'a") = "b', "(')"])
      assert.deepEqual(parseCompare(`value("${key.replaceAll('"', '\\"')}") = "x"`), {
        key,
        op: "=",
        value: "x",
      });
  });

  it("accepts flag values after a space or an equals sign, and -- before a key with dashes", async () => {
    assert.deepEqual(
      await operationOf("put k v --lease=1f --prev-kv"),
      op.put("k", "v", { lease: 0x1fn, previous: true }),
    );
    assert.deepEqual(await operationOf("get --limit 3 -- --k"), op.get("--k", { limit: 3 }));
    assert.throws(() => parseOperation("get k --bogus"), /no flag --bogus/);
    assert.throws(() => parseOperation("get k --limit"), /requires a value/);
  });

  it("parses boolean flag values as Go does, so that --prefix=0 does not delete a range", async () => {
    for (const off of ["0", "f", "false", "F", "FALSE"])
      assert.deepEqual(await operationOf(`del a --prefix=${off}`), op.delete("a"));
    for (const on of ["1", "t", "true", "T"])
      assert.deepEqual(await operationOf(`del a --prefix=${on}`), op.delete(prefix("a")));
    assert.deepEqual(await operationOf("del a --prefix --prefix=false"), op.delete("a"));
    assert.throws(
      () => parseOperation("del a --prefix=no"),
      /invalid value for the boolean flag --prefix: "no"/,
    );
  });

  it("rejects a single-dash flag instead of treating it as a key, as in del -prefix tmp/", async () => {
    for (const line of ["del -prefix tmp/", "del -p tmp/", "get a -p", "del -5 a", "put k -ignore-value"])
      assert.throws(() => parseOperation(line), /has no flag -\w/, line);
    for (const [line, key, value] of [
      ["put k -5", "k", "-5"],
      ["put - -", "-", "-"],
      ["put -- -k -v", "-k", "-v"],
    ] as const)
      assert.deepEqual(await operationOf(line), op.put(key, value));
  });

  it("rejects operations and flags named after Object.prototype members", () => {
    assert.throws(() => parseOperation("toString a"), /not an operation/);
    assert.throws(() => parseOperation("del a --constructor b"), /no flag --constructor/);
  });

  it("does not split words at a no-break space or a carriage return", async () => {
    assert.deepEqual(splitWords("del a\u00a0b\tc\rd"), ["del", "a\u00a0b", "c\rd"]);
    assert.deepEqual(await operationOf("del a\u00a0\n"), op.delete("a\u00a0"));
    assert.deepEqual(parseCompare("ver(\u00a0a) = 1"), { key: "\u00a0a", op: "=", version: "1" });
  });

  it("keeps the quotes inside an unquoted word, as etcdctl does, so that JSON values survive", async () => {
    for (const text of ['{"a":1,"b":"x"}', '["a"]', `x='1'`, "{}"])
      assert.deepEqual(await operationOf(`put k ${text}`), op.put("k", text));
    assert.deepEqual(parseCompare('value("k") = {"a":1}'), { key: "k", op: "=", value: '{"a":1}' });
    assert.deepEqual(await operationOf('put k "a"\'b\' --lease="1f"'), op.put("k", "ab", { lease: 0x1fn }));
    for (const text of ['--x"y"', '--name="y"'])
      assert.deepEqual(await operationOf(`put k -- ${text}`), op.put("k", text));
    assert.deepEqual(parseCompare('value(k) = --name="y"'), { key: "k", op: "=", value: '--name="y"' });
    assert.throws(() => parseOperation('put k {"a": 1}'), /wrong number of arguments/);
    assert.throws(() => parseOperation('del a/"b c"'), /unterminated quote/);
    assert.deepEqual(splitWords('put "a b"c --d="e f" -m"g h"'), ["put", "a bc", "--d=e f", "-mg h"]);
    assert.deepEqual(splitWords(String.raw`'it'\''s a' 'b\' 'c'`), ["it's a", "b\\", "c"]);
  });

  for (const [words, value] of [
    ['{"host":"db1","port":5432}', '{"host":"db1","port":5432}'],
    ["v   # replaced by w, isn't it \\", "v"],
    ["'#fff' #note", "#fff"],
    ['"a # b"', "a # b"],
    ["a#b", "a#b"],
    [String.raw`'it'\''s'`, "it's"],
    [String.raw`'C:'\\''`, "C:\\"],
    [String.raw`C:\temp`, "C:\\temp"],
    [String.raw`'C:\'`, "C:\\"],
  ] as const)
    it(`reads the value ${words} alike in a batch and in a transaction`, async () => {
      assert.deepEqual(splitWords(`put k ${words}`), ["put", "k", value]);
      assert.deepEqual(await operationOf(`put k ${words}`), op.put("k", value));
      assert.deepEqual(parseCompare(`value(k) = ${words}`), { key: "k", op: "=", value });
    });

  for (const [line, message] of [
    ["put k \\", /ends with a backslash/],
    ["put k 'v'\\", /ends with a backslash/],
    ["put k v --lease=1f\\ ", /ends with a backslash/],
    ["del my\\ key", /ends with a backslash/],
    ['del a/"b c"', /unterminated quote/],
  ] as const)
    it(`rejects the line ${line} in a batch and in a transaction`, () => {
      assert.throws(() => splitWords(line), message);
      assert.throws(() => parseOperation(line), message);
    });

  it("skips a line with only a comment, without starting another block", async () => {
    assert.deepEqual(splitWords("  # it's a note"), []);
    assert.deepEqual(await parseTxn("# note\nver(#a) = 0\n\n# note\nput a 1\n  # del b\nput c 2"), {
      compare: [compare.version("#a").equals(0)],
      success: [op.put("a", "1"), op.put("c", "2")],
      failure: [],
    });
    assert.throws(() => parseOperation("put color #fff"), { hint: /start with #/ });
  });

  it("rejects a comment or an empty line that would move the operations to the failure block", () => {
    assert.throws(() => parseTxnText('val("v") = "1"\n\n# switch\n\nput x new\n'), /line 3: .*only comments/);
    assert.throws(() => parseTxnText("# Rotate\n\n\nput x new\n"), /line 4: .*can never run/);
    assert.throws(() => parseTxnText('# Rotate\n\nval("v") = "1"\n\nput x new\n'), { hint: /first block/ });
    assert.equal(parseTxnText("# Rotate\n\nput x new\n\n# done\n").then.length, 1);
    assert.equal(parseTxnText('val("v") = "1"\n\n\n# otherwise\nput x new\n').else.length, 1);
  });

  it("decodes escapes in double quotes and rejects unknown ones", () => {
    assert.deepEqual(splitWords('"a\\x1b\\x41\\t\\0"'), ["a\x1bA\t\0"]);
    // Python and other languages escape JSON strings this way.
    assert.deepEqual(splitWords('"caf\\u00e9 \\u2028"'), ["caf\u00e9 \u2028"]);
    assert.deepEqual(splitWords('"\\033[1m\\0011"'), ["\x1b[1m\x011"]);
    for (const unknown of ["\\x4", "\\ud83d", "\\u00e", "\\q", "\\U0001f600", "\\01", "\\377"])
      assert.throws(() => splitWords(`"a${unknown}"`), /unknown escape .* in double quotes/);
  });

  it("reads a printed value back as the same bytes, and rejects a value that is not UTF-8", async () => {
    const texts = [..."\0\t\n\r\x1b\x7f\x85\u2028\ufeff\u00e9\\\"' 0157xu"].map((text) => Buffer.from(text));
    const pieces = fc.constantFrom(...texts, Buffer.of(0xc3), Buffer.of(0xa9));
    const readsBack = (key: Buffer): void => {
      const read = () =>
        splitWords(`"${toLine(key).replaceAll('"', '\\"')}"`).map((word) => Buffer.from(word));
      if (isUtf8(key) && !keyEscape.test(key.toString())) assert.deepEqual(read(), [key]);
      else assert.throws(read, /not part of a UTF-8 character|ambiguous backslash/);
    };
    readsBack(Buffer.from("idx\x0053"));
    await fc.assert(
      fc.property(fc.array(pieces, { maxLength: 8 }), (key) => readsBack(Buffer.concat(key))),
      { numRuns: 3_000 },
    );
  });

  it("rejects the incomplete octal escape \\07 and quotes all of it in the error message", () => {
    assert.throws(() => splitWords('"\\07"'), {
      message: /^unknown escape \\07 /,
      hint: /\\x00 before a digit/,
    });
  });

  it("reads random strings back unchanged from double quotes", async () => {
    await fc.assert(
      fc.property(fc.array(fc.string({ minLength: 0, maxLength: 12 }), { maxLength: 5 }), (words) => {
        const quoted = words.map((word) => `"${word.replace(/[\\"]/g, "\\$&")}"`);
        assert.deepEqual(splitWords(quoted.join(" ")), words);
      }),
    );
  });

  it("throws only UsageError on arbitrary input", async () => {
    await fc.assert(
      fc.property(fc.string({ maxLength: 60 }), (text) => {
        try {
          parseTxnText(text);
        } catch (error) {
          assert.equal((error as Error).name, "UsageError");
        }
      }),
    );
  });
});

describe("parseTxn", () => {
  it("rejects an operation with conflicting range options, such as --prefix together with --from-key", async () => {
    for (const line of ["del a --prefix --from-key", "get a b --prefix", "del a b --range --from-key"])
      await assert.rejects(operationOf(line), /more than one of prefix, fromKey and rangeEnd/, line);
  });

  it("accepts a line that deletes every key only if that is confirmed", async () => {
    for (const line of [
      'del "" --prefix',
      'del "" --from-key',
      'del "\\0" --from-key',
      'del "\\0" "\\0" --range',
    ])
      for (const source of [`\n${line}`, `then: ['${line}']`]) {
        await assert.rejects(parseTxn(source), { message: /would delete every key/, hint: /--yes/ }, source);
        assert.deepEqual((await parseTxn(source, undefined, true)).success, [op.delete(allKeys)]);
      }
  });
});

describe("YAML and JSON transaction parser", () => {
  it("detects the format from the content", async () => {
    const yaml = await parseTxn(
      "# change\nif:\n  - {key: a, mod: 3, op: '>'}\nthen:\n  - put: {key: a, value: 7}\n",
      undefined,
    );
    const json = await parseTxn('{"if":["mod(a) > 3"],"then":[{"put":{"key":"a","value":"7"}}]}', undefined);
    assert.deepEqual(yaml, json);
    assert.equal((await parseTxn("\nput a 7\n", undefined)).success.length, 1);
  });

  it("rejects a del line with two keys unless it has --range, because metastore del would delete only those two", async () => {
    await assert.rejects(parseTxn('then: ["del a z"]'), {
      message: /would delete the range/,
      hint: /--range/,
    });
    assert.deepEqual((await parseTxn('then: ["del a z --range"]')).success, [op.delete(between("a", "z"))]);
  });

  it("parses nested transactions", async () => {
    const spec = await parseTxn('{"then":[{"txn":{"then":["get a"]}}]}', "json");
    const [inner] = spec.success;
    assert.equal(inner?.case === "txn" && inner.request.success.length, 1);
  });

  it("keeps numbers as they are written, such as 1.0 and 01234", async () => {
    const texts = ["1.0", "01234", "0x1F", "1e3", "-0", "123456789012345678901234567890"];
    const storedBy = async (source: string): Promise<string | undefined> => {
      const [put] = (await parseTxn(source, undefined)).success;
      return put?.case === "put" ? put.request.value : undefined;
    };
    for (const text of texts) assert.equal(await storedBy(`then: [{put: {key: k, value: ${text}}}]`), text);
    for (const text of texts.filter((each) => !/^0[x\d]/.test(each)))
      assert.equal(await storedBy(`{"then": [{"put": {"key": "\\"1.0", "value": ${text}}}]}`), text);
    await assert.rejects(
      storedBy("then: [{put: {key: k, value: true}}]"),
      /value": expected a string or a number/,
    );
    await assert.rejects(
      storedBy("then: [{put: {key: k, value: }}]"),
      /value": expected a string or a number/,
    );
  });

  it("accepts revisions written with a trailing .0", async () => {
    const request = await parseTxn(
      '{"if": [{"key": "k", "mod": 17.0}], "then": [{"get": {"key": "k", "revision": 3.0}}]}',
      undefined,
    );
    assert.deepEqual(request.compare, [compare.revision("k").equals(17)]);
    assert.deepEqual(request.success, [op.get("k", { revision: 3 })]);
  });

  it("rejects unpaired surrogates, which would make different keys equal", async () => {
    for (const item of ['{"put": {"key": "a\\ud83d", "value": ""}}', '"del a\\ude00"'])
      await assert.rejects(parseTxn(`{"then": [${item}]}`, "json"), /is not valid Unicode/);
    await parseTxn('{"then": ["del a\\ud83d\\ude00"]}', "json");
  });

  it("accepts YAML that ends with an empty document", async () => {
    assert.deepEqual((await parseTxn("then: [del a]\n---\n")).success, [op.delete("a")]);
  });

  it("rejects a YAML tag or a repeated field instead of ignoring it", async () => {
    await assert.rejects(parseTxn("then: [{put: {key: k, value: !secret v}}]"), /line 1: a YAML tag/);
    await assert.rejects(parseTxn('{"if": ["ver(a) = 0"], "if": []}'), /"if" appears twice/);
  });

  for (const format of ["json", "yaml"] as const)
    it(`accepts the deepest transaction of a server in ${format}, and rejects much deeper nesting`, async () => {
      const nested = (depth: number) => `${'{"then":[{"txn":'.repeat(depth - 1)}{}${"}]}".repeat(depth - 1)}`;
      assert.equal((await parseTxn(nested(limits.txnDepthMax), format)).success.length, 1);
      await assert.rejects(parseTxn(nested(5_000), format), /line 1: .*nested deeper than the limit/);
    });

  it("names the format in a syntax error", async () => {
    await assert.rejects(parseTxn("if: [", "yaml"), /not valid YAML/);
    await assert.rejects(parseTxn("{", "json"), /not valid JSON/);
  });
});
