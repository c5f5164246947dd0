import assert from "node:assert/strict";
import { SystemClock, type Timer } from "../../../../src/lib/clock.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { BootstrapCheck } from "../../../../src/server/bootstrap/bootstrap-check.ts";
import { newClusterOf, type RemoteCluster } from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import { defaultClusterToken, type InitialMembers } from "../../../../src/server/config/index.ts";

const members = ["a", "b", "c"].map((name) => ({ name, peerUrls: [`http://${name}:2380`] }));
const initial: InitialMembers = { self: members[0]!, members, state: "new", token: "anew" };
const old: RemoteCluster = {
  clusterId: 99n,
  members: members.map((each, i) => ({
    ...each,
    id: BigInt(i + 1),
    clientUrls: ["http://x:2379"],
    isLearner: false,
  })),
};
const anew: RemoteCluster = { clusterId: newClusterOf(initial).identity.clusterId, members: [] };

describe("A member without data that finds an old cluster", () => {
  /** What b and c answer, one look after the other; undefined: nothing. */
  function finding(looks: (RemoteCluster | undefined)[][], flags = initial) {
    const clock = new (class extends SystemClock {
      override after(_delayMs: number, fn: () => void): Timer {
        assert.ok(looks.length > 1, "it waits for more");
        looks.shift();
        return super.after(0, fn);
      }
    })();
    const cluster = new BootstrapCheck(flags, async ([url]) => {
      const answer = looks[0]![url === "http://b:2380" ? 0 : 1];
      if (answer === undefined) throw new Error("connection refused");
      return answer;
    });
    return { cluster, context: { clock, log: silentLogger } };
  }

  it("goes on when every other one has been begun anew: silence is not enough", async () => {
    const looks = [
      [old, old],
      [anew, old],
      [anew, undefined],
      [anew, anew],
    ];
    const { cluster, context } = finding(looks);
    assert.equal((await cluster.decide()).kind, "bootstrap");
    await cluster.waitForOldClusterToEnd(context, undefined);
    assert.equal(looks.length, 1);
  });

  it("can be stopped meanwhile", async () => {
    const { cluster, context } = finding([[old, old]]);
    await cluster.decide();
    await assert.rejects(cluster.waitForOldClusterToEnd(context, AbortSignal.abort()), { code: "stopped" });
  });

  it("is refused without a token of its own: nobody has said that a new cluster is meant", async () => {
    const { cluster } = finding([[old, old]], { ...initial, token: defaultClusterToken });
    await assert.rejects(cluster.decide(), /already been bootstrapped/);
  });
});
