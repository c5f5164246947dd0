import assert from "node:assert/strict";
import { between, compare, fromKey, op, prefix } from "../../../../src/client/index.ts";
import { toTxnRequest } from "../../../../src/codec/json/txn-document.ts";

const options = { subject: "document", formatHint: "", confirmationHint: "" };
const convert = (json: string) => toTxnRequest(JSON.parse(json), options);

describe("The transaction document", () => {
  it("converts to the request that the client library's builders create", () => {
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
    const nested = { compare: [], success: [], failure: [op.delete(prefix("c/"), { previous: true })] };
    assert.deepEqual(convert(json), {
      compare: [
        compare.revision("é").equals(17),
        compare.createRevision("a").greaterThan(0),
        compare.version("a").lessThan(2),
        compare.value("a").notEquals(""),
        compare.lease("a").equals(0n),
        compare.lease("a").equals(-1n),
      ],
      success: [
        op.put("a", "1", { lease: 0x1fn, previous: true }),
        op.put("b", "", { ignoreValue: true, keepLease: true }),
        { case: "txn", request: nested },
      ],
      failure: [
        op.get(prefix(""), { limit: 3, keysOnly: true }),
        op.get(fromKey("a"), { countOnly: true }),
        op.get(between("a", "b"), { revision: 4 }),
      ],
    });
  });

  it("accepts numbers as text, a lease id with 0x, and null for a list, flag or operator", () => {
    const request = convert(`{
      "if": [{"key": "a", "mod": "1e1", "op": null}, {"key": "a", "lease": "0.0"}],
      "then": [{"put": {"key": "a", "value": "x", "lease": "0X1F", "previous": null}}],
      "else": null
    }`);
    assert.deepEqual(request, {
      compare: [compare.revision("a").equals(10), compare.lease("a").equals(0n)],
      success: [op.put("a", "x", { lease: 0x1fn })],
      failure: [],
    });
  });

  it("keeps a value that is given with ignoreValue, so that the server can reject the contradiction", () => {
    const [put] = convert('{"then": [{"put": {"key": "a", "value": "x", "ignoreValue": true}}]}').success;
    assert.ok(put?.case === "put");
    assert.deepEqual([put.request.value, put.request.ignoreValue], ["x", true]);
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

  for (const range of [
    '"key":"","prefix":true',
    '"key":"","fromKey":true',
    '"keyB64":"","prefix":true',
    '"key":"\\u0000","fromKey":true',
    '"keyB64":"AA==","fromKey":true',
    '"key":"","rangeEnd":"\\u0000"',
    '"key":"\\u0000","rangeEnd":"\\u0000"',
    '"keyB64":"AA==","rangeEndB64":"AA=="',
  ])
    it(`deletes every key through ${range} only with a confirmation, in any branch`, () => {
      for (const outline of ['{"then":[?]}', '{"else":[?]}', '{"then":[{"txn":{"else":[?]}}]}']) {
        const json = (fields: string) => outline.replace("?", `{"delete":{${fields}}}`);
        assert.throws(() => convert(json(range)), /would delete every key/);
        assert.deepEqual(
          convert(json(`${range},"all":true`)),
          toTxnRequest(JSON.parse(json(range)), { ...options, isConfirmed: true }),
        );
      }
    });

  it("rejects null for the conditions, unless the program accepts it", () => {
    const json = '{"then":[{"txn":{"if":null,"then":[{"delete":{"key":"a"}}]}}]}';
    assert.throws(() => convert(json), /then\[0\]\.txn\.if/);
    assert.deepEqual(
      toTxnRequest(JSON.parse(json), { ...options, acceptsNullIf: true }),
      convert(json.replace("null", "[]")),
    );
  });

  it("rejects a delete with the range end \\0 if the program asks for that, but accepts fromKey", () => {
    const strictly = (range: string) =>
      toTxnRequest(JSON.parse(`{"then":[{"delete":{"key":"a",${range}}}]}`), {
        ...options,
        rejectsOpenEnd: true,
      });
    assert.throws(() => strictly('"rangeEndB64":"AA=="'), /would delete every key from its key on/);
    assert.deepEqual(strictly('"fromKey":true').success, [op.delete(fromKey("a"))]);
  });

  it("needs no confirmation for a range that starts at the first key but has an end", () => {
    const { success } = convert('{"then":[{"delete":{"keyB64":"AA==","prefix":true}}]}');
    assert.deepEqual(success, [op.delete(prefix("\0"))]);
  });

  it("is rejected at its first invalid item, without examining the later ones", () => {
    const body = JSON.parse('{"else":[{"txn":{"if":[{"key":"a","mod":1},{"key":true}]}}]}');
    const later = new Proxy({}, { get: () => assert.fail("a later item was examined") });
    body.else[0].txn.if.push(later);
    body.else.push(later);
    assert.throws(() => toTxnRequest(body, options), { message: /"else\[0\]\.txn\.if\[1\]\.key"/ });
  });

  for (const [json, message] of [
    ['{"if":[{"key":"a"}]}', "if[0] must have exactly one comparison target, but has 0"],
    ['{"if":[{"key":"a","mod":1,"value":""}]}', "if[0] must have exactly one comparison target, but has 2"],
    ['{"else":[{}]}', "else[0] must contain exactly one operation, but has 0"],
    ['{"else":[{"get":{"key":"a"},"txn":{}}]}', "else[0] must contain exactly one operation, but has 2"],
    ['{"then":[{"txn":{"then":[{"put":{"key":"a"}}]}}]}', "then[0].txn.then[0].put has no value"],
    ['{"if":[{"key":"a","keyB64":"YQ==","mod":1}]}', "both key and keyB64 are given"],
    ['{"if":[{"key":"\\ud800","mod":1}]}', "if[0].key is not valid Unicode"],
    ['{"if":["mod(a) = 1"]}', 'invalid document "if[0]": expected object, received string'],
    ['{"when":[]}', 'invalid document: Unrecognized key: "when"'],
    ['{"then":[{"delete":{"prefix":true}}]}', "then[0].delete has no key"],
    [
      '{"then":[{"get":{"key":"a","prefix":true,"rangeEnd":"b"}}]}',
      "then[0].get has more than one of prefix, fromKey and rangeEnd",
    ],
  ] as const)
    it(`is rejected with "${message}"`, () =>
      assert.throws(() => convert(json), { name: "UsageError", message }));
});
