import assert from "node:assert/strict";
import type { MemberHealth } from "../../../../src/cli/cluster/member-health.ts";
import { planResize } from "../../../../src/commands/cluster/resize.ts";

/** Parses members such as "0 1:down 3:learner". A learner has not started, so it has no name. */
function membersOf(text: string): MemberHealth[] {
  return text.split(" ").map((word, index) => {
    const [number, problem] = word.split(":");
    const isLearner = problem === "learner";
    const name = isLearner ? "" : `db-${number}`;
    const peerUrls = [`https://db-${number}.db-headless:2380`];
    return { member: { id: BigInt(index + 1), name, peerUrls, clientUrls: [], isLearner }, problem };
  });
}

function removalsOf(text: string, size: number, isForced = false): number[] {
  const { leaving } = planResize(membersOf(text), size, isForced);
  return leaving.map(({ member }) => Number(/\d+/.exec(member.peerUrls[0]!)));
}

describe("planResize", () => {
  it("removes the highest numbers first, comparing them as numbers", () => {
    assert.deepEqual(removalsOf("10 0 1 2 9", 3), [10, 9]);
  });

  it("removes members that are down and learners before healthy ones", () => {
    assert.deepEqual(removalsOf("0 1 2 3:down 4", 3), [3, 4]);
    assert.deepEqual(removalsOf("0 1:down 2 3:learner", 1), [3, 1, 2]);
  });

  it("removes nothing from a cluster that keeps its size or grows", () => {
    for (const size of [3, 5]) assert.deepEqual(removalsOf("0 1 2", size), []);
    assert.deepEqual(removalsOf("0", 3), []);
  });

  for (const [condition, members, size, message] of [
    ["is down", "0 1:down 2 3 4", 3, /db-1 \(2\) down/],
    ["is a learner", "0 1 2 3:learner", 5, /4 learner/],
    ["is missing below another", "0 2 3", 5, /db-1 is not a member/],
    ["is missing as the third of three", "0 1", 3, /db-2 is not a member/],
  ] as const) {
    it(`rejects the change if a member that stays ${condition}, unless it is forced`, () => {
      assert.throws(() => removalsOf(members, size), { exitCode: 9, message, hint: /--force/ });
      assert.match(planResize(membersOf(members), size, true).problems.join(), message);
    });
  }

  it("accepts that the last member is down only if it is excepted", () => {
    assert.deepEqual(planResize(membersOf("0 1 2:down"), 3, false, true).problems, ["db-2 (3) down"]);
    assert.throws(() => removalsOf("0 1 2:down", 3), { exitCode: 9 });
  });

  for (const [condition, members] of [
    ["another member is down", "0 1:down 2"],
    ["another member is missing too", "0 2:down"],
    ["the last member is a learner", "0 1 2:learner"],
    ["a member would be removed", "0 1 2:down 3 4"],
  ] as const) {
    it(`rejects the change although the last member is excepted if ${condition}`, () => {
      assert.throws(() => planResize(membersOf(members), 3, false, true), { exitCode: 9 });
    });
  }

  it("rejects a forced removal if the members that stay have no quorum", () => {
    assert.throws(() => removalsOf("0 1:down 2:down 3 4", 3, true), {
      exitCode: 9,
      hint: /keep the current/,
    });
  });

  it("rejects a forced removal if the members are numbered from 1", () => {
    assert.throws(() => removalsOf("1 2 3", 3, true), { message: /db-0 is not a member/ });
  });

  it("rejects a member whose name has no number or another prefix", () => {
    for (const name of ["extra", "other-3"]) {
      const members = membersOf("0 1 2 3");
      members[3] = { ...members[3]!, member: { ...members[3]!.member, name } };
      assert.throws(() => planResize(members, 3, true), { name: "UsageError", hint: /member remove 4/ });
    }
  });
});
