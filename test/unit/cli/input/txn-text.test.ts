import assert from "node:assert/strict";
import { isUtf8 } from "node:buffer";
import fc from "fast-check";
import { parseTxn, readTxnText } from "../../../../src/cli/input/txn-document.ts";
import { toTxnRequest } from "../../../../src/cli/input/txn-spec.ts";
import {
  parseCompare,
  parseOperation,
  parseTxnText,
  splitWords,
} from "../../../../src/cli/input/txn-text.ts";
import { toLine } from "../../../../src/cli/output/escape.ts";
import * as library from "../../../../src/client/index.ts";

describe("transaction text parser", () => {
  it("parses comparisons, success operations and failure operations separated by empty lines", () => {
    const spec = parseTxnText('mod("k 1") > "0"\nver(k)="3"\n\nput k "v v"\n\nget k --prefix\ndel a c\n\n');
    assert.deepEqual(spec.compare, [
      { target: "mod", key: "k 1", op: ">", operand: "0" },
      { target: "version", key: "k", op: "=", operand: "3" },
    ]);
    assert.equal(spec.success.length, 1);
    assert.deepEqual(
      spec.failure.map((operation) => operation.kind),
      ["get", "delete"],
    );
  });

  it("allows empty or missing blocks, but no more than three", () => {
    assert.deepEqual(parseTxnText("\nput a 1\n").success.length, 1);
    assert.deepEqual(parseTxnText(""), { compare: [], success: [], failure: [] });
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
      assert.equal(parseCompare(`${short}("k") != "1"`).target, target);
    }
  });

  it("rejects ==, >= and <= instead of reading the second character as part of the value", () => {
    for (const sign of ["==", ">=", "<=", "!=="])
      assert.throws(() => parseCompare(`value(k) ${sign}"x"`), /not a comparison/);
    assert.equal(parseCompare('value(k) = "=x"').operand, "=x");
    assert.throws(() => parseCompare("value(k)==f(x)=y"), /not a comparison/);
    // etcdctl treats backquotes as quotes.
    for (const line of ["value(k) = `v`", "value(`k`) = v"])
      assert.throws(() => parseCompare(line), /backquotes are not supported/);
  });

  it("accepts parentheses and quotes inside a quoted comparison key", () => {
    for (const key of ["a)=b", 'a") = "b', "(')"])
      assert.equal(parseCompare(`value("${key.replaceAll('"', '\\"')}") = "x"`).key, key);
  });

  it("accepts flag values after a space or an equals sign, and -- before a key with dashes", () => {
    const put = parseOperation("put k v --lease=1f --prev-kv");
    assert.deepEqual(put.kind === "put" && [put.lease, put.previous], ["1f", true]);
    const get = parseOperation("get --limit 3 -- --k");
    assert.deepEqual(get.kind === "get" && [get.key, get.limit], ["--k", "3"]);
    assert.throws(() => parseOperation("get k --bogus"), /no flag --bogus/);
    assert.throws(() => parseOperation("get k --limit"), /requires a value/);
  });

  it("parses boolean flag values as Go does, so that --prefix=0 does not delete a range", () => {
    const isRange = (line: string): boolean => {
      const operation = parseOperation(line);
      return operation.kind === "delete" && operation.prefix;
    };
    for (const off of ["0", "f", "false", "F", "FALSE"])
      assert.equal(isRange(`del a --prefix=${off}`), false);
    for (const on of ["1", "t", "true", "T"]) assert.equal(isRange(`del a --prefix=${on}`), true);
    assert.equal(isRange("del a --prefix --prefix=false"), false);
    assert.throws(
      () => parseOperation("del a --prefix=no"),
      /invalid value for the boolean flag --prefix: "no"/,
    );
  });

  it("rejects a single-dash flag instead of treating it as a key, as in del -prefix tmp/", () => {
    for (const line of ["del -prefix tmp/", "del -p tmp/", "get a -p", "del -5 a", "put k -ignore-value"])
      assert.throws(() => parseOperation(line), /has no flag -\w/, line);
    for (const [line, key, value] of [
      ["put k -5", "k", "-5"],
      ["put - -", "-", "-"],
      ["put -- -k -v", "-k", "-v"],
    ] as const) {
      const put = parseOperation(line);
      assert.deepEqual(put.kind === "put" && [put.key, put.value], [key, value]);
    }
  });

  it("rejects operations and flags named after Object.prototype members", () => {
    assert.throws(() => parseOperation("toString a"), /not an operation/);
    assert.throws(() => parseOperation("del a --constructor b"), /no flag --constructor/);
  });

  it("does not split words at a no-break space or a carriage return", () => {
    assert.deepEqual(splitWords("del a\u00a0b\tc\rd"), ["del", "a\u00a0b", "c\rd"]);
    const { success } = parseTxnText("\ndel a\u00a0\n");
    assert.equal(success[0]?.kind === "delete" && success[0].key, "a\u00a0");
    assert.equal(parseCompare("ver(\u00a0a) = 1").key, "\u00a0a");
  });

  it("keeps the quotes inside an unquoted word, as etcdctl does, so that JSON values survive", () => {
    const storedBy = (line: string): string | undefined => {
      const operation = parseOperation(line);
      return operation.kind === "put" ? operation.value : undefined;
    };
    for (const text of ['{"a":1,"b":"x"}', '["a"]', `x='1'`, "{}"])
      assert.equal(storedBy(`put k ${text}`), text);
    assert.equal(parseCompare('value("k") = {"a":1}').operand, '{"a":1}');
    const put = parseOperation('put k "a"\'b\' --lease="1f"');
    assert.deepEqual(put.kind === "put" && [put.value, put.lease], ["ab", "1f"]);
    assert.equal(storedBy('put k -- --x"y"'), '--x"y"');
    assert.equal(storedBy('put k -- --name="y"'), '--name="y"');
    assert.equal(parseCompare('value(k) = --name="y"').operand, '--name="y"');
    assert.throws(() => parseOperation('put k {"a": 1}'), /wrong number of arguments/);
    assert.throws(() => parseOperation('del a/"b c"'), /unterminated quote/);
    assert.deepEqual(splitWords('put "a b"c d"e f"'), ["put", "a bc", "de f"]);
  });

  it("decodes escapes in double quotes and rejects unknown ones", () => {
    assert.deepEqual(splitWords('"a\\x1b\\x41\\t\\0"'), ["a\x1bA\t\0"]);
    // Python and other languages escape JSON strings this way.
    assert.deepEqual(splitWords('"caf\\u00e9 \\u2028"'), ["caf\u00e9 \u2028"]);
    assert.deepEqual(splitWords('"\\033[1m\\0011"'), ["\x1b[1m\x011"]);
    for (const unknown of ["\\xff", "\\x4", "\\ud83d", "\\u00e", "\\q", "\\U0001f600", "\\01", "\\377"])
      assert.throws(() => splitWords(`"a${unknown}"`), /unknown escape .* in double quotes/);
  });

  it("reads a printed key back as the same bytes, and rejects a key that is not UTF-8", () => {
    const texts = [..."\0\t\n\r\x1b\x7f\x85\u2028\ufeff\u00e9\\\"' 0157xu"].map((text) => Buffer.from(text));
    const pieces = fc.constantFrom(...texts, Buffer.of(0xc3), Buffer.of(0xa9));
    const readsBack = (key: Buffer): void => {
      const read = () =>
        splitWords(`"${toLine(key).replaceAll('"', '\\"')}"`).map((word) => Buffer.from(word));
      if (isUtf8(key)) assert.deepEqual(read(), [key]);
      else assert.throws(read, /unknown escape .* in double quotes/);
    };
    readsBack(Buffer.from("idx\x0053"));
    fc.assert(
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

  it("reads random strings back unchanged from double quotes", () => {
    fc.assert(
      fc.property(fc.array(fc.string({ minLength: 0, maxLength: 12 }), { maxLength: 5 }), (words) => {
        const quoted = words.map((word) => `"${word.replace(/[\\"]/g, "\\$&")}"`);
        assert.deepEqual(splitWords(quoted.join(" ")), words);
      }),
    );
  });

  it("throws only UsageError on arbitrary input", () => {
    fc.assert(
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

describe("toTxnRequest", () => {
  it("rejects an operation with conflicting range options, such as --prefix together with --from-key", () => {
    for (const line of ["del a --prefix --from-key", "get a b --prefix", "del a b --from-key"]) {
      const request = () => toTxnRequest(library, parseTxnText(`\n${line}`));
      assert.throws(request, /conflicting options were given for the key range/, line);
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

  it("parses nested transactions", async () => {
    const spec = await parseTxn('{"then":[{"txn":{"then":["get a"]}}]}', "json");
    const [inner] = spec.success;
    assert.equal(inner?.kind === "txn" && inner.txn.success.length, 1);
  });

  it("keeps numbers as they are written, such as 1.0 and 01234", async () => {
    const texts = ["1.0", "01234", "0x1F", "1e3", "-0", "123456789012345678901234567890"];
    const storedBy = async (source: string): Promise<string | undefined> => {
      const [put] = (await parseTxn(source, undefined)).success;
      return put?.kind === "put" ? put.value : undefined;
    };
    for (const text of texts) assert.equal(await storedBy(`then: [{put: {key: k, value: ${text}}}]`), text);
    for (const text of texts.filter((each) => !/^0[x\d]/.test(each)))
      assert.equal(await storedBy(`{"then": [{"put": {"key": "\\"1.0", "value": ${text}}}]}`), text);
    await assert.rejects(storedBy("then: [{put: {key: k, value: true}}]"), /value is not text/);
    await assert.rejects(storedBy("then: [{put: {key: k, value: }}]"), /value is not text/);
  });

  it("accepts revisions written with a trailing .0", async () => {
    const { compare, success } = await parseTxn(
      '{"if": [{"key": "k", "mod": 17.0}], "then": [{"get": {"key": "k", "revision": 3.0}}]}',
      undefined,
    );
    assert.equal(compare[0]?.operand, "17");
    assert.equal(success[0]?.kind === "get" && success[0].revision, "3");
  });

  it("rejects unpaired surrogates, which would make different keys equal", async () => {
    for (const item of ['{"put": {"key": "a\\ud83d", "value": ""}}', '"del a\\ude00"'])
      await assert.rejects(parseTxn(`{"then": [${item}]}`, "json"), /then\[0\]\S* is not valid Unicode/);
    await parseTxn('{"then": ["del a\\ud83d\\ude00"]}', "json");
  });

  it("rejects input that is not UTF-8, and ignores a byte order mark", () => {
    assert.throws(() => readTxnText(Buffer.from("\ndel \xff", "latin1")), /not UTF-8/);
    assert.equal(readTxnText(Buffer.from("\ufeff\ndel \u00e9")), "\ndel \u00e9");
  });

  it("reports the path of an invalid field", async () => {
    await assert.rejects(
      parseTxn('{"then":[{"put":{"key":"a"}}]}', "json"),
      /then\[0\]\.put\.value is missing/,
    );
    await assert.rejects(
      parseTxn('{"then":[{"put":{},"get":{}}]}', "json"),
      /then\[0\] must contain exactly one operation, but has 2/,
    );
    await assert.rejects(parseTxn('{"when":[]}', "json"), /unknown field when/);
    await assert.rejects(
      parseTxn('{"if":[{"key":"a"}]}', "json"),
      /if\[0\] must have exactly one comparison target, but has 0/,
    );
    await assert.rejects(parseTxn("if: [", "yaml"), /not valid YAML/);
    await assert.rejects(parseTxn("{", "json"), /not valid JSON/);
  });
});
