import assert from "node:assert/strict";
import type { Member } from "../../../../src/client/index.ts";
import { assertQuorumWithout, assertReplaceable } from "../../../../src/commands/member/replace.ts";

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
  assertReplaceable(all, all[1] ?? (all[0] as Member), next, ({ id }) => running.includes(id));
}

/** Checks the quorum for a replacement of m2. `contacts` has the state of each member, and `hasQuorum` is the cluster's response. */
function checkQuorum(contacts: readonly ("running" | "silent")[], hasQuorum?: boolean): Promise<void> {
  const all = members(contacts.length);
  return assertQuorumWithout(
    all[1]!,
    all,
    ({ id }) => contacts[Number(id) - 1] === "running",
    async () => hasQuorum,
  );
}

describe('The safety check of "metastore member replace"', () => {
  it("allows replacing a member, even by one at the same address, if the other members form a quorum", async () => {
    replace(members(3), [1n, 3n]);
    replace(members(3), [1n, 2n, 3n], "http://h:2");
    replace(members(5), [1n, 3n, 4n]);
    replace(members(2, 2n), [1n]);
    await checkQuorum(["running", "silent", "running"]);
    await checkQuorum(["running", "silent", "running", "running", "silent"]);
    await checkQuorum(["running", "silent", "running", "silent"], true);
  });

  it("reports how many voters are needed and how many are reachable if there is no quorum", async () => {
    await assert.rejects(checkQuorum(["running", "silent"], false), {
      message: /^no quorum is reachable: 2 of 2 .* 1 is reachable/,
      hint: /^start m2 \(2\) first.*troubleshooting/,
    });
    assert.throws(() => replace(members(1), [1n]), { message: /the only voting member/, hint: /member add/ });
  });

  const withoutRecovery = /^(?!.*force-new-cluster).*--endpoints/;

  it("suggests no recovery if the cluster has a quorum, but too few of the other members respond", async () => {
    for (const old of ["running", "silent"] as const) {
      await assert.rejects(checkQuorum(["running", old, "silent"], true), {
        message: /^the cluster has a quorum, but might lose it without m2 \(2\): 2 of 2 .* 1 is reachable/,
        hint: withoutRecovery,
      });
    }
  });

  it("suggests no recovery if the only reachable member has no leader, because the others may have one", async () => {
    await assert.rejects(checkQuorum(["running", "silent", "silent"], false), { hint: withoutRecovery });
  });

  it("says that it could not check, and suggests no recovery, if the cluster may only be slow", async () => {
    const error = { message: /^could not check .*m3 \(3\) did not respond/, hint: withoutRecovery };
    await assert.rejects(checkQuorum(["running", "silent", "silent"], undefined), error);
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
