import assert from "node:assert/strict";
import type { Member } from "../../../../src/codec/index.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { assertRestoredMembers } from "../../../../src/server/backup/restore-checks.ts";
import type { InitialMember } from "../../../../src/server/config/sections/members.ts";

const url = (host: number): string => `http://10.0.0.${host}:2380`;
const restored = (...hosts: number[]): Member[] =>
  hosts.map((host) => ({
    id: BigInt(host),
    name: "",
    peerUrls: [url(host)],
    clientUrls: [],
    isLearner: false,
  }));

function check(own: number, named: readonly number[], memberId: bigint, hosts: readonly number[]): void {
  const members: InitialMember[] = named.map((host) => ({ name: `n${host}`, peerUrls: [url(host)] }));
  const self = members[named.indexOf(own)]!;
  assertRestoredMembers({ self, members, state: "new", token: "t" }, memberId, restored(...hosts));
}

describe("The check of a member's flags against data restored from a backup", () => {
  it("accepts flags that list the restored members in any order, with URLs in any letter case", () => {
    check(2, [3, 2, 1], 2n, [1, 2, 3]);
    const members = [{ name: "n1", peerUrls: ["HTTP://10.0.0.1:2380"] }];
    members.push({ name: "n2", peerUrls: [url(2)] });
    assertRestoredMembers({ self: members[0]!, members, state: "new", token: "" }, 1n, restored(1, 2));
  });

  it("accepts a changed peer URL if the cluster has only one member", () => {
    check(9, [9], 1n, [1]);
  });

  it("fails if the data was restored for another member or for a different list of members", () => {
    const isMismatchError = (error: unknown): boolean => {
      assert.ok(error instanceof UsageError, String(error));
      assert.match(error.message, /was restored for the member at .* the flags describe/);
      assert.match(error.hint, /--initial-cluster/);
      return true;
    };
    assert.throws(() => check(1, [1, 2, 3], 2n, [1, 2, 3]), isMismatchError);
    assert.throws(() => check(2, [2, 3, 4], 2n, [1, 2, 3]), isMismatchError);
    assert.throws(() => check(1, [1, 2, 3], 1n, [1]), isMismatchError);
    assert.throws(() => check(1, [1], 1n, [1, 2, 3]), isMismatchError);
    assert.throws(() => check(1, [1, 2], 7n, [1, 2]), isMismatchError);
  });
});
