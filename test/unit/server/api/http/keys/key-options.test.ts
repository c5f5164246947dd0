import assert from "node:assert/strict";
import { HttpError } from "../../../../../../src/server/api/http/errors.ts";
import { parseOptions } from "../../../../../../src/server/api/http/io/request-target.ts";
import {
  assertKnownOptions,
  booleanOption,
  integerOption,
  keyOption,
} from "../../../../../../src/server/api/http/keys/key-options.ts";

const is400 = (error: unknown): boolean => error instanceof HttpError && error.status === 400;

describe("URL query parameters of the HTTP key API", () => {
  it("that take a boolean are true if given without a value, and false if absent or set to false or 0", () => {
    const options = parseOptions("a&b=true&c=1&d=false&e=0");
    assert.deepEqual(
      ["a", "b", "c", "d", "e", "f"].map((name) => booleanOption(options, name)),
      [true, true, true, false, false, false],
    );
    assert.throws(() => booleanOption(parseOptions("a=yes"), "a"), is400);
  });

  it("accept only safe decimal integers of at least the minimum as numbers", () => {
    assert.equal(integerOption(parseOptions("n=9007199254740991"), "n", 1, 0), Number.MAX_SAFE_INTEGER);
    assert.equal(integerOption(parseOptions(""), "n", 1, 7), 7);
    for (const text of ["", "0", "-1", "1.5", "1e3", "0x10", "%31", "9007199254740993", "NaN"]) {
      assert.throws(() => integerOption(parseOptions(`n=${text}`), "n", 1, 0), is400, text);
    }
  });

  it("can specify a binary key by percent-encoding its bytes", () => {
    assert.equal(keyOption(parseOptions("after=a%00%ff+"), "after"), "a\0\xff+");
    assert.equal(keyOption(parseOptions(""), "after"), undefined);
    assert.throws(() => keyOption(parseOptions("after=%"), "after"), is400);
  });

  it("are rejected if they are unknown", () => {
    assert.throws(() => assertKnownOptions(parseOptions("prefx"), ["prefix"], "GET"), is400);
    assertKnownOptions(parseOptions("prefix"), ["prefix"], "GET");
  });
});
