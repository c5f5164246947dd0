import assert from "node:assert/strict";
import { DecodeError } from "../../../../../src/lib/errors.ts";
import {
  BACKUP_FORMAT,
  decodeLease,
  decodeMember,
  decodeOrigin,
  encodeConfState,
  encodeLease,
  encodeMember,
  encodeOrigin,
  idOf,
  leaseBytesMax,
} from "../../../../../src/server/backup-format/etcd/values.ts";
import { emptyConfState } from "../../../../../src/server/raft/index.ts";

const id = 0xbe2d219f31d83897n;
const member = {
  id,
  name: "e1",
  peerUrls: ["http://127.0.0.1:22001"],
  clientUrls: ["http://127.0.0.1:22000"],
  isLearner: false,
};

describe("Encoding of values in etcd's database file", () => {
  it("writes members and the Raft configuration as the same JSON as etcd 3.7.4, even for ids above 2^53", () => {
    assert.equal(
      encodeMember(member).toString(),
      '{"id":13703646208778057879,"peerURLs":["http://127.0.0.1:22001"],"name":"e1","clientURLs":["http://127.0.0.1:22000"]}',
    );
    assert.equal(
      encodeMember({ ...member, id: 7n, name: "", clientUrls: [], isLearner: true }).toString(),
      '{"id":7,"peerURLs":["http://127.0.0.1:22001"],"isLearner":true}',
    );
    assert.equal(
      encodeConfState({ ...emptyConfState, voters: [id] }).toString(),
      '{"voters":[13703646208778057879],"auto_leave":false}',
    );
    assert.deepEqual(decodeMember(id, encodeMember(member)), member);
  });

  it("encodes a lease as etcd does, with the remaining time in a field that etcd ignores", () => {
    const stored = { id: 0x3897a29a7b3a0606n, ttlSeconds: 1_000, leftMs: undefined };
    assert.equal(encodeLease(stored).toString("latin1"), "\b\x86\x8c\xe8\xd9\xa7\xd3\xe8\xcb8\x10\xe8\x07");
    const running = { ...stored, leftMs: 0 };
    assert.deepEqual(decodeLease(encodeLease(running), true), running);
    assert.deepEqual(
      decodeLease(encodeLease(running), false),
      stored,
      "the remaining time is ignored once etcd has used the database",
    );
    const longest = { id: -1n, ttlSeconds: 9_000_000_000, leftMs: 9_000_000_000_000 };
    assert.ok(encodeLease(longest).length <= leaseBytesMax);
  });

  it("reads a lease's remaining TTL from a lease record that etcd has checkpointed", () => {
    const bytes = Buffer.from([0x08, 5, 0x10, 60, 0x18, 7]);
    assert.deepEqual(decodeLease(bytes, false), { id: 5n, ttlSeconds: 60, leftMs: 7_000 });
  });

  it("rejects malformed backup metadata, member records and ids", () => {
    const origin = {
      clusterId: id,
      memberId: 1n,
      memberName: "n1",
      productVersion: "0.1.0",
      takenAtMs: 5,
      leaseTimeMs: 6,
      timelines: [
        {
          id: "0123456789abcdef",
          reason: "bootstrap",
          timeMs: 5,
          firstRevision: 7,
          parentId: "",
          forkRevision: 0,
        },
      ],
      index: 7,
      revision: 8,
    };
    assert.deepEqual(decodeOrigin(encodeOrigin(origin, BACKUP_FORMAT)), origin);
    for (const text of [
      "",
      "null",
      "7",
      "{}",
      '{"clusterId":"x"}',
      '{"clusterId":"1","memberId":"1","index":1.5}',
    ])
      assert.throws(() => decodeOrigin(Buffer.from(text)), DecodeError);
    for (const text of ["[", '{"name":5}', '{"peerURLs":"http://h:1"}', '{"peerURLs":[1]}'])
      assert.throws(() => decodeMember(1n, Buffer.from(text)), DecodeError);
    for (const text of ["", "xyz", "0123456789abcdef0", 5]) assert.throws(() => idOf(text), DecodeError);
  });
});
