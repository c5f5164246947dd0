import assert from "node:assert/strict";
import { assertReplaceable } from "../../../../src/cli/cluster/replace-plan.ts";
import type { Member } from "../../../../src/client/index.ts";

function members(count: number, learner?: bigint): Member[] {
  return Array.from({ length: count }, (_, i) => ({
    ...{ id: BigInt(i + 1), name: `m${i + 1}`, clientUrls: [] },
    peerUrls: [`http://h:${i + 1}`],
    isLearner: BigInt(i + 1) === learner,
  }));
}

function replace(all: readonly Member[], running: readonly bigint[], url = "http://h:9", name = "new"): void {
  const next = { name, peerUrls: [url] };
  assertReplaceable(all, all[1] ?? (all[0] as Member), next, ({ id }) => running.includes(id));
}

describe("Replacing a member", () => {
  it("goes when the others are a quorum, with the same address too", () => {
    replace(members(3), [1n, 3n]);
    replace(members(3), [1n, 2n, 3n], "http://h:2");
    replace(members(5), [1n, 3n, 4n]);
    replace(members(2, 2n), [1n]);
  });

  it("is refused with the arithmetic when they are none", () => {
    assert.throws(() => replace(members(3), [1n, 2n]), {
      message:
        /^without m2 \(2\) the cluster has 2 voting members, needs 2 of them, and 1 answers: there would/,
      hint: /^start m3 \(3\) first, or name in --endpoints .*--force-new-cluster/,
    });
    assert.throws(() => replace(members(2), [1n]), {
      message: /^now the cluster has 2 .* needs 2 .* 1 answers/,
    });
    assert.throws(() => replace(members(1), [1n]), { message: /the only voting member/, hint: /member add/ });
  });

  it("is refused when it is done: who runs it again keeps the new member", () => {
    assert.throws(() => replace(members(3), [1n, 2n, 3n], "http://h:2", "m2"), {
      message: /^m2 \(2\) runs at this address already$/,
      hint: /it is done/,
    });
    replace(members(3), [1n, 3n], "http://h:2", "m2");
  });

  it("is refused before anything changes when the new one could not be added", () => {
    assert.throws(() => replace(members(3), [1n, 2n, 3n], "http://h:3"), {
      message: /^m3 \(3\) has one of these/,
    });
    assert.throws(() => replace(members(4, 4n), [1n, 2n, 3n]), { message: /^m4 \(4\) is still a learner$/ });
    assert.throws(() => replace(members(2, 2n), [1n, 2n], "http://h:2"), {
      message: /^m2 \(2\) is a learner that runs at this address already/,
      hint: /^metastore member promote 2 /,
    });
  });
});
