import assert from "node:assert/strict";
import * as fc from "fast-check";
import { fromJson, jsonChunks, toJson } from "../../../../src/codec/index.ts";
import { messageFields } from "../../../../src/codec/json/api-schema.generated.ts";
import { DecodeError } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { codecsUnderTest } from "../codecs-under-test.ts";
import { arbitraryMessage } from "../message-model.ts";

const RANGE = "etcdserverpb.RangeRequest";

describe("The gateway's JSON mapping", () => {
  for (const [name, codec] of Object.entries(codecsUnderTest).filter(([name]) => name in messageFields)) {
    it(`preserves a ${name} when converting it to JSON and back`, async () => {
      const property = fc.property(arbitraryMessage(name), (message) => {
        const json: unknown = JSON.parse(JSON.stringify(toJson(name, codec.encode(message))));
        assert.deepEqual(codec.decode(fromJson(name, json)), message);
      });
      await fc.assert(property, { numRuns: 50 });
    });
  }

  it("splits a large message into bounded chunks that join into the correct JSON", () => {
    const kvs = Array.from({ length: 2_000 }, (_, i) => ({ key: "YQ==", mod_revision: String(i + 1) }));
    const large = { key: "Yg==", value: Buffer.alloc(100_000).toString("base64") };
    const range = { header: { revision: "7" }, kvs: [...kvs, large, ...kvs], more: true, count: "5" };
    const txn = { succeeded: true, responses: [{ response_range: range }, {}, { response_put: {} }] };
    const users = { users: Array.from({ length: 2_000 }, (_, i) => `user "${i}"`) };
    for (const [name, json] of [
      ["etcdserverpb.TxnResponse", txn],
      ["etcdserverpb.AuthUserListResponse", users],
      ["etcdserverpb.RangeResponse", {}],
    ] as const) {
      const pieces = [...jsonChunks(name, fromJson(name, json))];
      assert.deepEqual(JSON.parse(pieces.join("")), json);
      assert.ok(pieces.every(({ length }) => length < 150_000));
    }
  });

  it("writes 64-bit integers as strings, bytes as base64 and enums as names, and omits default values", () => {
    const event = fromJson("mvccpb.Event", {
      type: "DELETE",
      kv: { key: "/w==", mod_revision: 5, lease: "-1" },
    });
    const json = { type: "DELETE", kv: { key: "/w==", mod_revision: "5", lease: "-1" } };
    assert.deepEqual(toJson("mvccpb.Event", event), json);
  });

  it("accepts camelCase names, null values and unknown fields in a request", () => {
    const strict = fromJson(RANGE, { key: "YQ==", range_end: "Yg==", sort_order: "DESCEND", limit: "3" });
    const free = { key: "YQ", rangeEnd: "Yg==", sortOrder: 2, limit: 3, revision: null, colour: "red" };
    assert.deepEqual(fromJson(RANGE, free), strict);
  });

  it("rejects values of the wrong type and excessive nesting (CVE-2024-24786)", () => {
    const wrong = [
      5,
      [],
      { key: 5 },
      { key: "%" },
      { limit: "x" },
      { limit: 2 ** 63 },
      { limit: "9".repeat(19) },
    ];
    for (const json of [...wrong, { serializable: 1 }, { sort_order: "UP" }])
      assert.throws(() => fromJson(RANGE, json), DecodeError, JSON.stringify(json));
    const user = "etcdserverpb.AuthUserAddRequest";
    assert.throws(() => fromJson(user, { name: "half of \ud83d" }), DecodeError);
    assert.ok(fromJson(user, { name: "all of \ud83d\ude00" }));
    let txn = {};
    for (let depth = 0; depth < 10_000; depth++) txn = { success: [{ request_txn: txn }] };
    assert.throws(() => fromJson("etcdserverpb.TxnRequest", txn), DecodeError);
    const key: unknown = JSON.parse("[".repeat(100_000) + "]".repeat(100_000));
    assert.throws(() => fromJson(RANGE, { key }), DecodeError);
  });

  it("accepts standard and URL-safe base64, with or without padding and line breaks", () => {
    const bytes = (key: string) => fromJson(RANGE, { key }).subarray(2).toString("latin1");
    for (const key of ["+/+/YQ==", "-_-_YQ==", "-_-_YQ", "+/+/\r\nYQ==\n"])
      assert.equal(bytes(key), "ûÿ¿a", key);
    // Node would silently drop the invalid characters, and the request would then use a different key.
    for (const key of ["Zm9vX", "YQ=", "YWJj=", "YWJj==", "YQ===", "a-+_", "=", "Y Q", "YQ==YQ=="])
      assert.throws(() => fromJson(RANGE, { key }), DecodeError, key);
  });

  it("rejects ambiguous requests, such as two fields of one oneof, as etcd does", () => {
    const both = { request_range: { key: "YQ==" }, request_put: { key: "YQ==" } };
    assert.throws(() => fromJson("etcdserverpb.TxnRequest", { success: [both] }), DecodeError);
    const compare = { key: "YQ==", target: "VALUE", result: "EQUAL", value: "YQ==" };
    fromJson("etcdserverpb.TxnRequest", { compare: [compare] });
    assert.throws(
      () => fromJson("etcdserverpb.TxnRequest", { compare: [{ ...compare, version: 1 }] }),
      DecodeError,
    );
    assert.throws(() => fromJson(RANGE, { range_end: "YQ==", rangeEnd: "Yg==" }), DecodeError);
    assert.throws(() => fromJson(RANGE, { limit: "010" }), DecodeError);
  });

  it("rejects names of Object.prototype properties as enum values", () => {
    for (const name of ["constructor", "__proto__", "toString"])
      assert.throws(() => fromJson(RANGE, { sort_order: name }), DecodeError, name);
  });

  it("rejects a request whose arrays, including nested ones, exceed httpGatewayRequestEntriesMax entries", () => {
    const txn = (count: number) => ({
      compare: Array(count).fill({}),
      success: [{ request_txn: { compare: [{}] } }],
    });
    const type = "etcdserverpb.TxnRequest";
    assert.doesNotThrow(() => fromJson(type, txn(3), 5));
    assert.throws(() => fromJson(type, txn(4), 5), { name: "DecodeError", message: /more than 5 entries/ });
    assert.throws(() => fromJson(type, txn(limits.httpGatewayRequestEntriesMax)), DecodeError);
  });
});
