import assert from "node:assert/strict";
import { describeRequest } from "../../../../../src/server/api/dispatch/audit-fields.ts";

describe("describeRequest (audit log)", () => {
  const show = (request: object, isNameKey = false): unknown => describeRequest(request, isNameKey).json;

  it("uses snake_case field names and omits default fields and stored values", () => {
    const compare = [{ key: "k", target: 3, union: { case: "value", value: "secret" } }];
    const request = { key: "a", rangeEnd: "", value: "secret", lease: 7n, prevKv: true };
    assert.deepEqual(show({ compare, success: [{ case: "put", request }], failure: [] }), {
      compare: [{ key: "k", target: 3 }],
      success: [{ put: { key: "a", lease: "7", prev_kv: true } }],
    });
  });

  it("shows a key as text if it is UTF-8, and as base64 otherwise", () => {
    assert.deepEqual(show({ key: "\xc3\xa4", rangeEnd: "\xff" }), {
      key: "ä",
      range_end: { base64: "/w==" },
    });
    assert.deepEqual([show({ name: "\xc3\xa4" }, true), show({ name: "ä" })], [{ name: "ä" }, { name: "ä" }]);
  });

  it("distinguishes long keys that differ only at the end", () => {
    assert.notDeepEqual(show({ key: `${"k".repeat(9_999)}a` }), show({ key: `${"k".repeat(9_999)}b` }));
  });
});
