import assert from "node:assert/strict";
import { compareResult } from "../../../../../../../src/codec/index.ts";
import type { ByteString } from "../../../../../../../src/lib/bytes.ts";
import { HttpError } from "../../../../../../../src/server/api/http/errors.ts";
import {
  conditionsOf,
  entityTag,
  isUnchanged,
} from "../../../../../../../src/server/api/http/rest/keys/preconditions.ts";

const key = "k" as ByteString;
const shape = (headers: Parameters<typeof conditionsOf>[1]): [number, number | undefined][] =>
  conditionsOf(key, headers).map(({ result, union }) => [
    result,
    union.case === "modRevision" ? union.value : undefined,
  ]);

describe("Parsing of If-Match and If-None-Match", () => {
  it("yields no transaction comparison if the request has neither header", () => {
    assert.deepEqual(conditionsOf(key, {}), []);
  });

  it("turns each header into a comparison of the key's mod revision", () => {
    assert.deepEqual(shape({ "if-match": '"7"' }), [[compareResult.equal, 7]]);
    assert.deepEqual(shape({ "if-match": "*" }), [[compareResult.notEqual, 0]]);
    assert.deepEqual(shape({ "if-none-match": "*" }), [[compareResult.equal, 0]]);
    assert.deepEqual(shape({ "if-none-match": '"7"' }), [[compareResult.notEqual, 7]]);
    assert.deepEqual(shape({ "if-match": " * ", "if-none-match": '"7"' }), [
      [compareResult.notEqual, 0],
      [compareResult.notEqual, 7],
    ]);
  });

  it("ignores an If-None-Match header whose ETag is not a revision number", () => {
    assert.deepEqual(shape({ "if-none-match": '"abc"' }), []);
  });

  it("fails with 412 if the ETag in If-Match is weak or is not a valid revision number", () => {
    for (const tag of ['"abc"', '"0"', '"07"', 'W/"7"', '""', '"9007199254740993"']) {
      assert.throws(
        () => conditionsOf(key, { "if-match": tag }),
        (error) => error instanceof HttpError && error.status === 412,
        tag,
      );
    }
  });

  it("fails with 400 if If-Match is neither * nor a single quoted ETag", () => {
    for (const tag of ["7", "", "abc", '"1","2"', '"1']) {
      assert.throws(
        () => conditionsOf(key, { "if-match": tag }),
        (error) => error instanceof HttpError && error.status === 400,
        tag,
      );
    }
  });

  it('reports a key as unchanged if If-None-Match is "*" or lists the key\'s current ETag', () => {
    assert.equal(isUnchanged(undefined, 7), false);
    assert.equal(isUnchanged(entityTag(7), 7), true);
    assert.equal(isUnchanged('"6", W/"7"', 7), true);
    assert.equal(isUnchanged('"6"', 7), false);
    assert.equal(isUnchanged("*", 7), true);
  });
});
