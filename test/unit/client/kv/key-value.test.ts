import assert from "node:assert/strict";
import { inspect } from "node:util";
import { KeyValue } from "../../../../src/client/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";

const history = { createRevision: 2, modRevision: 5, version: 3, lease: 7n };
const pair = (key: string, value: string) =>
  new KeyValue({ key: fromUtf8(key), value: fromUtf8(value), ...history });

describe("KeyValue", () => {
  it("prints UTF-8 keys and values as text and other bytes as a Buffer when inspected", () => {
    assert.equal(
      inspect({ found: pair("größe", "1") }, { breakLength: 200 }),
      "{ found: KeyValue { key: 'größe', value: '1', createRevision: 2, revision: 5, version: 3, lease: 7n } }",
    );
    const bytes = new KeyValue({ ...pair("a", "").message, value: "\xff" as never });
    assert.match(inspect(bytes), /value: <Buffer ff>/);
  });

  it("serializes to JSON with its lease id as a string", () => {
    const json = '{"key":"a","value":"1","createRevision":2,"revision":5,"version":3,"lease":"7"}';
    assert.equal(JSON.stringify(pair("a", "1")), json);
  });

  it("has its key, value and metadata, and nothing else, when it is spread", () => {
    assert.deepEqual(
      { ...pair("é", "1") },
      {
        key: Buffer.from("é"),
        value: Buffer.from("1"),
        createRevision: 2,
        revision: 5,
        version: 3,
        lease: 7n,
      },
    );
  });

  it("throws an InvalidValueError from json() if the value is not valid JSON", () => {
    assert.throws(() => pair("a", "{").json(), { name: "InvalidValueError", key: "a", revision: 5 });
    // @ts-expect-error Nothing would check the type.
    assert.equal(pair("a", "1").json<number>(), 1);
  });

  it("is deeply equal to another KeyValue only if their contents match", () => {
    assert.deepStrictEqual(pair("a", "1"), pair("a", "1"));
    assert.notDeepStrictEqual(pair("a", "1"), pair("a", "2"));
  });
});
