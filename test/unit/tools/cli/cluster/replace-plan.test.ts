import assert from "node:assert/strict";
import type { Member } from "../../../../../src/client/index.ts";
import { assertReplaceable } from "../../../../../src/commands/member/replace.ts";

function members(count: number, learner?: bigint): Member[] {
  return Array.from({ length: count }, (_, i) => ({
    id: BigInt(i + 1),
    name: `m${i + 1}`,
    clientUrls: [],
    peerUrls: [`http://h:${i + 1}`],
    isLearner: BigInt(i + 1) === learner,
  }));
}

function replace(all: readonly Member[], running: readonly bigint[], url = "http://h:9", name = "new"): void {
  const next = { name, peerUrls: [url] };
  assertReplaceable(all, all[1] ?? (all[0] as Member), next, ({ id }) =>
    running.includes(id) ? "running" : "down",
  );
}

describe('The safety check of "metastore member replace"', () => {
  it("allows replacing a member, even by one at the same address, if the other members form a quorum", () => {
    replace(members(3), [1n, 3n]);
    replace(members(3), [1n, 2n, 3n], "http://h:2");
    replace(members(5), [1n, 3n, 4n]);
    replace(members(2, 2n), [1n]);
  });

  it("reports how many voters are needed and how many are reachable if there is no quorum", () => {
    assert.throws(() => replace(members(3), [1n, 2n]), {
      message: /^no quorum without m2 \(2\): 2 of 2 voting members are needed, but 1 is reachable$/,
      hint: /^start m3 \(3\) first, or add their client URLs to --endpoints.*--force-new-cluster/,
    });
    assert.throws(() => replace(members(2), [1n]), {
      message: /^no quorum now: 2 of 2 .* 1 is reachable/,
    });
    assert.throws(() => replace(members(1), [1n]), { message: /the only voting member/, hint: /member add/ });
  });

  it("says that the check ran out of time, and suggests no recovery, if the missing members may only be slow", () => {
    const all = members(3);
    const next = { name: "new", peerUrls: ["http://h:9"] };
    const contacts = ["running", "down", "unknown"] as const;
    assert.throws(
      () => assertReplaceable(all, all[1]!, next, ({ id }) => contacts[Number(id) - 1]!),
      ({ message, hint }: Error & { hint: string }) => {
        assert.match(message, /^the check for a quorum now ran out of time: m3 \(3\) did not respond/);
        assert.doesNotMatch(hint, /force-new-cluster/);
        return true;
      },
    );
  });

  it("rejects the replacement if the command is repeated after the new member has started", () => {
    assert.throws(() => replace(members(3), [1n, 2n, 3n], "http://h:2", "m2"), {
      message: /^m2 \(2\) is already running at the address given in --peer-urls$/,
      hint: /nothing left to do/,
    });
    replace(members(3), [1n, 3n], "http://h:2", "m2");
  });

  it("rejects the name of another member", () => {
    assert.throws(() => replace(members(3), [1n, 3n], "http://h:9", "m1"), {
      message: /^m1 \(1\) already has this name$/,
    });
  });

  it("rejects the replacement if the new member could not be added, for example because its peer URL is in use", () => {
    assert.throws(() => replace(members(3), [1n, 2n, 3n], "http://h:3"), {
      message: /^m3 \(3\) already uses one of these/,
    });
    assert.throws(() => replace(members(4, 4n), [1n, 2n, 3n]), { message: /^m4 \(4\) is still a learner$/ });
    assert.throws(() => replace(members(2, 2n), [1n, 2n], "http://h:2"), {
      message: /^m2 \(2\) is a learner that is already running at the address given in --peer-urls/,
      hint: /run "metastore member promote 2";/,
    });
  });
});
