/** Existing logs and snapshots contain these bytes, so they must never change. command-table.test.ts has the commands. */

import assert from "node:assert/strict";
import * as codec from "../../../src/codec/index.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";

const key = fromUtf8("k");
const value = fromUtf8("v");
const largestId = 2n ** 64n - 1n;

const memberChange = {
  id: { proposer: largestId, incarnationId: 2, sequence: 3 },
  peerUrls: ["http://a", ""],
  isPromotion: true,
  learnersMax: 4,
  isPendingVoter: true,
};

const authRecords = {
  isEnabled: true,
  revision: 5,
  tokenKey: key,
  users: [{ name: "u", passwordHash: "h", roles: ["r"], hasNoPassword: true, since: 4 }],
  roles: [{ name: "r", permissions: [{ permType: 2, key, rangeEnd: value }] }],
};

const stateChunk = {
  meta: {
    currentRevision: 9,
    compactRevision: -1,
    finishedCompactRevision: 2,
    leaseTimeMs: 3,
    alarms: [{ memberId: 4n, alarm: 1 }],
    members: [{ id: 4n, name: "a", peerUrls: ["p"], clientUrls: ["c"], isLearner: true }],
    removed: [largestId, 5n],
    clusterVersion: 4,
    appliedSequences: [{ proposer: 4n, incarnationId: 6, last: 300, missing: [7, 8] }],
    timeline: {
      records: [{ id: "b", reason: "r", timeMs: 1, firstRevision: 2, parentId: "a", forkRevision: 3 }],
      pending: { reason: "p", forkRevision: 4, revisionKnown: 5 },
      fingerprint: "f",
    },
    pendingVoters: [4n],
    auth: key,
    commitTimes: value,
  },
  leases: [
    { id: -1n, ttlSeconds: 60, deadlineMs: 0 },
    { id: 2n, ttlSeconds: 5, deadlineMs: undefined },
  ],
  records: [
    { key, modRevision: 9, sub: 1, createRevision: 8, version: 2, value, lease: 2n, tombstone: true },
  ],
};

function assertStoredAs<T>(
  message: T,
  encode: (message: T) => Buffer,
  decode: (bytes: Buffer) => unknown,
  hex: string,
): void {
  assert.equal(encode(message).toString("hex"), hex);
  assert.deepEqual(decode(Buffer.from(hex, "hex")), message);
}

describe("The codecs of stored messages", () => {
  it("write and read a membership change as earlier builds did", () => {
    const hex = "08ffffffffffffffffff01100218032208687474703a2f2f612200280130043801";
    assertStoredAs(memberChange, codec.encodeMemberChange, codec.decodeMemberChange, hex);
  });

  it("write and read the users and roles as earlier builds did", () => {
    const hex = "080110051a016b220d0a01751201681a0172200128042a0d0a01721208080212016b1a0176";
    assertStoredAs(authRecords, codec.encodeAuthRecords, codec.decodeAuthRecords, hex);
  });

  it("write and read a snapshot chunk as earlier builds did", () => {
    const hex =
      "0a6a080910ffffffffffffffffff01180220032a0408041001320d08041201611a017022016328013a0bffffffffffff" +
      "ffffff010540044a0b0804100618ac0222020708" +
      "521d0a0f0a0162120172180120022a0161300312070a0170100418051a0166" +
      "5a010462016b6a0176120f08ffffffffffffffffff01103c18" +
      "001204080210051a120a016b100918012008280232017638024001";
    assertStoredAs(stateChunk, codec.encodeStateChunk, codec.decodeStateChunk, hex);
  });
});
