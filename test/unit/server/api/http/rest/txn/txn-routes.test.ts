import assert from "node:assert/strict";
import { limits } from "../../../../../../../src/lib/limits.ts";
import { fillResponses } from "../../../../../../support/client-memory.ts";
import { isBlocked, until } from "../../../../../../support/harness/polling.ts";
import { putRequest } from "../../../requests.ts";
import { HttpFixture } from "../../http-fixture.ts";

describe("POST /v1/txn", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start();
  });
  afterEach(() => fixture.stop());

  async function post(body: string) {
    const { status, headers, text } = await fixture.call("POST", "/v1/txn", { body });
    return { status, headers, json: JSON.parse(text) };
  }
  const create = '"if":[{"key":"k","create":0}],"then":[{"put":{"key":"k","value":"v"}}]';

  it("returns 200 if the conditions hold, and 412 if they fail and there are no else operations", async () => {
    const first = await post(`{${create}}`);
    assert.deepEqual(
      [first.status, first.json],
      [200, { revision: 2, succeeded: true, results: [{ put: {} }] }],
    );
    for (const body of [`{${create}}`, `{${create},"else":[]}`]) {
      const { status, json } = await post(body);
      assert.deepEqual([status, json.code, json.outcome], [412, "precondition-failed", undefined]);
    }
    assert.equal(fixture.node.kv.currentRevision, 2);
  });

  it("returns 200 with succeeded false if the else operations ran", async () => {
    await post(`{${create}}`);
    const { status, json } = await post(`{${create},"else":[{"get":{"key":"k"}}]}`);
    assert.deepEqual([status, json.succeeded, json.results[0].get.kvs[0].value], [200, false, "v"]);
  });

  it("rejects unknown fields, conflicting writes, too many operations and too deep nesting with 400", async () => {
    const puts = (count: number) => `{"then":[${Array(count).fill('{"put":{"key":"k","value":""}}')}]}`;
    const nested = (depth: number) => `${'{"then":[{"txn":'.repeat(depth)}{}${"}]}".repeat(depth)}`;
    const deep = [nested(limits.txnDepthMax), nested(limits.txnDepthMax + 10), nested(10_000)];
    for (const body of ['{"compare":[]}', puts(2), puts(129), ...deep])
      assert.equal((await post(body)).status, 400, body.slice(0, 50));
    assert.deepEqual(fixture.node.commands, []);
  });

  it("stores a number as it is written", async () => {
    const { json } = await post('{"then":[{"put":{"key":"k","value":1.0}},{"get":{"key":"k"}}]}');
    assert.equal(json.results[1].get.kvs[0].value, "1.0");
  });

  it("rejects a lease id that is a number, instead of reading its digits as hexadecimal", async () => {
    const { status, json } = await post('{"then":[{"put":{"key":"k","value":"v","lease":16}}]}');
    assert.equal(status, 400);
    assert.match(json.detail, /"then\[0\]\.put\.lease": expected string/);
  });

  it("deletes every key only with `all`", async () => {
    const deletion = (more: string) => post(`{"then":[{"delete":{"keyB64":"AA==","fromKey":true${more}}}]}`);
    const { status, json } = await deletion("");
    assert.deepEqual([status, json.code, json.hint], [400, "invalid-request", 'to confirm, add "all": true']);
    assert.equal((await deletion(',"all":true')).status, 200);
  });

  it("rejects a body whose lists together have more than limits.httpGatewayRequestEntriesMax items", async () => {
    const half = Array(limits.httpGatewayRequestEntriesMax / 2).fill('{"txn":{}}');
    const { status, json } = await post(`{"then":[${half}],"else":[{"txn":{"else":[${half}]}}]}`);
    assert.deepEqual(
      [status, json.detail],
      [400, "the transaction has more than 30000 conditions and operations"],
    );
  });

  it("waits for the memory budget of unread responses before it builds a large result, then streams it", async () => {
    for (let i = 0; i < 300; i++) fixture.node.kv.put(putRequest(`k${i}`, "v".repeat(1_000)));
    const budget = fixture.memory.responses;
    const free = fillResponses(fixture.memory);
    const pending = post('{"then":[{"get":{"key":"k","prefix":true}}]}');
    assert.ok(await isBlocked(pending));
    free();
    const { headers, json } = await pending;
    assert.deepEqual([headers["transfer-encoding"], json.results[0].get.kvs.length], ["chunked", 300]);
    await until(() => budget.bytes === 0);
  });
});
