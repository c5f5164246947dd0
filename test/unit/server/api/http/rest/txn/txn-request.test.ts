import assert from "node:assert/strict";
import { parseTxn, toTxnRequest as toCliRequest } from "../../../../../../../src/cli/index.ts";
import * as library from "../../../../../../../src/client/index.ts";
import { encodeTxnRequest } from "../../../../../../../src/codec/index.ts";
import { limits } from "../../../../../../../src/lib/limits.ts";
import { toTxnRequest, txnSchema } from "../../../../../../../src/server/api/http/rest/txn/txn-request.ts";

const convert = (json: string) => toTxnRequest(txnSchema.parse(JSON.parse(json)));

describe("The body of POST /v1/txn", () => {
  it("means the same as the same JSON given to `metastore txn`", async () => {
    const json = `{
      "if": [
        {"key": "é", "mod": 17}, {"key": "a", "create": 0, "op": ">"}, {"key": "a", "version": 2, "op": "<"},
        {"key": "a", "value": "", "op": "!="}, {"key": "a", "lease": "0"}, {"key": "a", "lease": "ffffffffffffffff"}
      ],
      "then": [
        {"put": {"key": "a", "value": "1", "lease": "1f", "previous": true}},
        {"put": {"key": "b", "ignoreValue": true, "ignoreLease": true}},
        {"txn": {"else": [{"delete": {"key": "c/", "prefix": true, "previous": true}}]}}
      ],
      "else": [
        {"get": {"key": "", "prefix": true, "limit": 3, "keysOnly": true}},
        {"get": {"key": "a", "fromKey": true, "countOnly": true}},
        {"get": {"key": "a", "rangeEnd": "b", "revision": 4}}
      ]
    }`;
    const expected = toCliRequest(library, await parseTxn(json, "json"));
    assert.deepEqual(encodeTxnRequest(convert(json)), encodeTxnRequest(expected));
  });

  it("accepts keys, values and range ends in base64", () => {
    const { compare, success } = convert(
      '{"if":[{"keyB64":"/w==","valueB64":"/g=="}],"then":[{"delete":{"keyB64":"gA==","rangeEndB64":"gQ=="}}]}',
    );
    assert.deepEqual([compare[0]?.key, compare[0]?.union], ["\xff", { case: "value", value: "\xfe" }]);
    assert.deepEqual(success, [
      { case: "deleteRange", request: { key: "\x80", rangeEnd: "\x81", prevKv: false } },
    ]);
  });

  it("deletes every key through an empty prefix only with `all`", () => {
    const deletion = (fields: string) => convert(`{"then":[{"delete":{"key":"",${fields}}}]}`).success;
    for (const fields of ['"prefix":true', '"fromKey":true'])
      assert.throws(() => deletion(fields), /every key/);
    const request = { key: "\0", rangeEnd: "\0", prevKv: false };
    assert.deepEqual(deletion('"prefix":true,"all":true'), [{ case: "deleteRange", request }]);
  });

  it("is rejected at its first invalid item, without examining the later ones", () => {
    const body = JSON.parse('{"else":[{"txn":{"if":[{"key":"a","mod":1},{"key":1}]}}]}');
    const later = new Proxy({}, { get: () => assert.fail("a later item was examined") });
    body.else[0].txn.if.push(later);
    body.else.push(later);
    assert.throws(() => txnSchema.parse(body), { status: 400, message: /"else\[0\]\.txn\.if\[1\]\.key"/ });
  });

  it("is rejected if its lists together have more than limits.httpGatewayRequestEntriesMax items", () => {
    const half = Array(limits.httpGatewayRequestEntriesMax / 2).fill({});
    const body = { if: half, else: [{ txn: { if: half } }] };
    assert.throws(() => txnSchema.parse(body), { status: 400, message: /more than 30000 conditions/ });
  });

  for (const [json, message] of [
    ['{"if":[{"key":"a"}]}', "if[0] must have exactly one comparison target, but has 0"],
    ['{"if":[{"key":"a","mod":1,"value":""}]}', "if[0] must have exactly one comparison target, but has 2"],
    ['{"else":[{}]}', "else[0] must contain exactly one operation, but has 0"],
    ['{"else":[{"get":{"key":"a"},"txn":{}}]}', "else[0] must contain exactly one operation, but has 2"],
    ['{"then":[{"txn":{"then":[{"put":{"key":"a"}}]}}]}', "then[0].txn.then[0].put has no value"],
    ['{"then":[{"delete":{"prefix":true}}]}', "then[0].delete has no key"],
    [
      '{"then":[{"get":{"key":"a","prefix":true,"rangeEnd":"b"}}]}',
      "then[0].get has more than one of prefix, fromKey and rangeEnd",
    ],
  ] as const)
    it(`is rejected with "${message}"`, () => assert.throws(() => convert(json), { status: 400, message }));
});
