import assert from "node:assert/strict";
import {
  findMember,
  memberLabel,
  parsePeerUrls,
  toMemberRecord,
} from "../../../../src/cli/cluster/members.ts";
import type { CommandError } from "../../../../src/cli/framework/errors/exit-codes.ts";
import type { Member } from "../../../../src/client/index.ts";
import { UsageError } from "../../../../src/lib/errors.ts";

function member(id: bigint, name: string): Member {
  return { id, name, peerUrls: [`http://10.0.0.${id % 200n}:2380`], clientUrls: [], isLearner: false };
}

const members = [
  member(0x62b0a90d1dbf05en, "n1"),
  member(0xaan, "n2"),
  member(0xbbn, ""),
  member(0xccn, "aa"),
];

describe("Member lookup and formatting", () => {
  it("finds a member by name or by hexadecimal id, ignoring the id's case, leading zeros and 0x prefix", () => {
    assert.equal(findMember(members, "n1"), members[0]);
    for (const text of ["62b0a90d1dbf05e", "062B0A90D1DBF05E", "0x62b0a90d1dbf05e"]) {
      assert.equal(findMember(members, text), members[0], text);
    }
    assert.equal(findMember(members, "bb"), members[2]);
  });

  it("fails unless exactly one member matches", () => {
    assert.throws(
      () => findMember(members, "aa"),
      (error) => error instanceof UsageError && /aa, cc/.test(error.message),
    );
    for (const text of ["n9", "", "dd", "0x", "11111111111111111"]) {
      assert.throws(() => findMember(members, text), /no member has the id or name/, text);
    }
  });

  it("suggests the ids of unstarted members if no name matches", () => {
    const hintOf = (known: readonly Member[]): unknown => {
      try {
        return findMember(known, "n3");
      } catch (error) {
        return (error as CommandError).hint;
      }
    };
    assert.match(
      String(hintOf(members)),
      /has no name until it has started; use its id: bb \(http:\/\/10\.0\.0\.187:2380\)$/,
    );
    assert.equal(hintOf(members.slice(0, 2)), "metastore member list shows ids and names");
  });

  it("formats member ids in hexadecimal in labels and JSON records", () => {
    assert.equal(memberLabel(members[0]!), "n1 (62b0a90d1dbf05e)");
    assert.equal(memberLabel(members[2]!), "bb");
    assert.deepEqual(toMemberRecord(members[2]!), {
      id: "bb",
      name: "",
      started: false,
      learner: false,
      peerUrls: ["http://10.0.0.187:2380"],
      clientUrls: [],
    });
  });
});

describe("parsePeerUrls", () => {
  it("accepts only http and https URLs with a host and port and no path", () => {
    assert.deepEqual(parsePeerUrls("http://a:1, https://[::1]:2"), ["http://a:1", "https://[::1]:2"]);
    for (const text of ["", ",", "a:1", "http://a", "http://a:1/x", "ftp://a:1", "http://a:1,b:2"]) {
      assert.throws(() => parsePeerUrls(text), UsageError, text);
    }
  });
});
