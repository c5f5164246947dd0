import assert from "node:assert/strict";
import { parseTxn } from "../../../../../../../src/commands/txn.ts";
import { txnJson, txnResultSchema } from "../../../../../../../src/server/api/http/rest/txn-routes.ts";
import { startTestNode } from "../../../../../../support/test-node.ts";
import { putRequest } from "../../../requests.ts";

/** Runs a transaction on a store with the keys "a" and "b", and returns the pieces of its JSON result. */
async function piecesOf(json: string): Promise<string[]> {
  const { kv } = await startTestNode();
  for (const key of ["a", "b"]) kv.put(putRequest(key, key.toUpperCase()));
  const request = await parseTxn(json);
  return [...txnJson(request, await kv.txn(request))];
}

describe("The result of POST /v1/txn", () => {
  const a = { key: "a", createRevision: 2, modRevision: 2, version: 1 };
  const b = { key: "b", createRevision: 3, modRevision: 3, version: 1 };

  it("has one result per operation of the branch that ran, and matches its schema", async () => {
    const pieces = await piecesOf(`{"if": [{"key": "a", "mod": 0}], "else": [
      {"get": {"key": "a", "fromKey": true, "limit": 1, "keysOnly": true}},
      {"put": {"key": "a", "value": "", "previous": true}},
      {"put": {"key": "c", "value": "", "previous": true}},
      {"txn": {"then": [{"delete": {"key": "b", "previous": true}}, {"delete": {"key": "d"}}]}}
    ]}`);
    const result = JSON.parse(pieces.join(""));
    const nested = [{ delete: { deleted: 1, previous: [{ ...b, value: "B" }] } }, { delete: { deleted: 0 } }];
    assert.deepEqual(result, {
      revision: 4,
      succeeded: false,
      results: [
        { get: { kvs: [a], count: 2, more: true } },
        { put: { previous: { ...a, value: "A" } } },
        { put: {} },
        { txn: { succeeded: true, results: nested } },
      ],
    });
    assert.deepEqual(txnResultSchema.parse(result), result);
  });

  it("is generated in pieces that each hold at most one key", async () => {
    const range = '"key": "a", "fromKey": true';
    const pieces = await piecesOf(
      `{"then": [{"get": {${range}}}, {"delete": {${range}, "previous": true}}]}`,
    );
    const keyCounts = pieces.map((piece) => piece.split('"key"').length - 1);
    assert.deepEqual(keyCounts.filter(Boolean), [1, 1, 1, 1]);
    assert.equal(JSON.parse(pieces.join("")).results[1].delete.previous.length, 2);
  });
});
