import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { BootstrapCheck } from "../../../../src/server/bootstrap/bootstrap-check.ts";
import { newClusterOf, type RemoteCluster } from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import { defaultClusterToken, type InitialMembers } from "../../../../src/server/config/index.ts";
import { isBlocked } from "../../../support/harness/polling.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";

const members = ["a", "b", "c"].map((name) => ({ name, peerUrls: [`http://${name}:2380`] }));
const initial: InitialMembers = { self: members[0]!, members, state: "new", token: "second" };
const old: RemoteCluster = {
  clusterId: 99n,
  members: members.map((each, i) => ({
    ...each,
    id: BigInt(i + 1),
    clientUrls: ["http://x:2379"],
    isLearner: false,
  })),
};
const recreated: RemoteCluster = { clusterId: newClusterOf(initial).identity.clusterId, members: [] };

describe("A member that starts a new cluster while its peers still run the previous cluster", () => {
  /**
   * Creates a check whose peers b and c give these responses, one pair per poll. Undefined means unreachable.
   */
  function checkWith(polls: (RemoteCluster | undefined)[][], flags = initial) {
    const clock = new TestClock();
    const cluster = new BootstrapCheck(flags, async ([url]) => {
      const response = polls[0]![url === "http://b:2380" ? 0 : 1];
      if (response === undefined) throw new Error("connection refused");
      return response;
    });
    return { cluster, context: { clock, log: silentLogger } };
  }

  it("waits until every peer is reachable and has switched to the new cluster", async () => {
    const polls = [
      [old, old],
      [recreated, old],
      [recreated, undefined],
      [recreated, recreated],
    ];
    const { cluster, context } = checkWith(polls);
    assert.equal((await cluster.decide()).kind, "bootstrap");
    const waiting = cluster.waitForOldClusterToEnd(context, undefined);
    while (polls.length > 1) {
      assert.ok(await isBlocked(waiting));
      polls.shift();
      context.clock.advance(60_000);
    }
    await waiting;
  });

  it("stops waiting when the signal is aborted", async () => {
    const { cluster, context } = checkWith([[old, old]]);
    await cluster.decide();
    await assert.rejects(cluster.waitForOldClusterToEnd(context, AbortSignal.abort()), { code: "stopped" });
  });

  it("fails instead of waiting for the peers if --initial-cluster-token has its default value", async () => {
    const { cluster } = checkWith([[old, old]], { ...initial, token: defaultClusterToken });
    await assert.rejects(cluster.decide(), /already been bootstrapped/);
  });
});
