import assert from "node:assert/strict";
import { decodeRangeResponse, encodeRangeResponse, type KeyValue } from "../../../../src/codec/index.ts";
import { putRecord, tombstoneRecord } from "../../../../src/server/mvcc/record.ts";
import { bytes } from "./store-fixture.ts";

describe("MVCC records", () => {
  const fields = {
    key: bytes("k"),
    modRevision: 5,
    sub: 1,
    createRevision: 3,
    version: 2,
    value: bytes("v"),
    lease: 9n,
  };

  it("a put record has the given fields and is not a tombstone", () => {
    assert.deepEqual(putRecord(fields), { ...fields, tombstone: false });
    assert.equal(putRecord({ ...fields, lease: BigInt("0") }).lease, 0n);
  });

  it("have the same property order whether they represent a put or a deletion, so that V8 uses one hidden class", () => {
    assert.deepEqual(Object.keys(putRecord(fields)), Object.keys(tombstoneRecord(bytes("k"), 1, 0)));
  });

  it("encode as a full KeyValue for a put, and as only the key and revision for a deletion", () => {
    assert.deepEqual(shown(putRecord(fields)), {
      key: "k",
      createRevision: 3,
      modRevision: 5,
      version: 2,
      value: "v",
      lease: 9n,
    });
    assert.deepEqual(shown(tombstoneRecord(bytes("k"), 6, 0)), {
      key: "k",
      createRevision: 0,
      modRevision: 6,
      version: 0,
      value: "",
      lease: 0n,
    });
  });
});

function shown(record: KeyValue): KeyValue | undefined {
  return decodeRangeResponse(encodeRangeResponse({ header: undefined, kvs: [record], more: false, count: 1 }))
    .kvs[0];
}
