import assert from "node:assert/strict";
import { type LogFields, silentLogger } from "../../../../src/lib/logger.ts";
import { BootstrapCheck } from "../../../../src/server/bootstrap/bootstrap-check.ts";
import { newClusterOf } from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import { defaultClusterToken, type InitialMembers } from "../../../../src/server/config/index.ts";
import type { ClusterMembers } from "../../../../src/server/peer/index.ts";
import { isBlocked } from "../../../support/harness/polling.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";

const members = ["a", "b", "c"].map((name) => ({ name, peerUrls: [`http://${name}:2380`] }));
const initial: InitialMembers = { self: members[0]!, members, state: "new", token: "second" };
const { clusterId } = newClusterOf(initial).identity;
const unstarted = newClusterOf(initial).members.map(({ id, peerUrls }) => ({
  id,
  name: "",
  peerUrls: [...peerUrls],
  clientUrls: [] as string[],
  isLearner: false,
}));
const started = unstarted.map((each) => ({ ...each, name: "m", clientUrls: ["http://x:2379"] }));
const onlyOthersStarted = started.map((each, i) =>
  each.peerUrls[0] === "http://a:2380" ? unstarted[i]! : each,
);

const empty: ClusterMembers = {
  clusterId,
  members: unstarted,
  memberId: 1n,
  clusterFingerprint: "",
  standing: "empty",
};
const withData = { ...empty, clusterFingerprint: "f" };
const old: ClusterMembers = { ...withData, clusterId: 99n, members: started, standing: "hasLeader" };

/** Creates a check whose peers b and c give these responses, one pair per poll. Undefined means unreachable. */
function checkWith(polls: (ClusterMembers | undefined)[][], flags = initial) {
  const clock = new TestClock();
  const warnings: LogFields[] = [];
  const log = { ...silentLogger, warn: (_: string, fields: LogFields = {}) => void warnings.push(fields) };
  const check = new BootstrapCheck(flags, async ([url]) => {
    const response = polls[0]![url === "http://b:2380" ? 0 : 1];
    if (response === undefined) throw new Error("connection refused");
    return response;
  });
  const wait = (isStopped = () => false) => check.waitForFounders({ clock, log }, isStopped);
  /** Asserts that the member waits during every poll but the last, and settles like the wait. */
  async function waitThroughPolls(): Promise<void> {
    const waiting = wait();
    while (polls.length > 1) {
      assert.ok(await isBlocked(waiting), `${polls.length} polls are left`);
      polls.shift();
      clock.advance(60_000);
    }
    await waiting;
  }
  return { check, clock, warnings, wait, waitThroughPolls };
}

describe("A member that starts a new cluster", () => {
  it("waits until all other members confirm at the same time that they are empty, and names those that have not", async () => {
    const { warnings, waitThroughPolls } = checkWith([
      [undefined, undefined],
      [empty, undefined],
      [undefined, empty],
      [empty, empty],
    ]);
    await waitThroughPolls();
    assert.deepEqual(
      warnings.map(({ waitsFor, reason }) => [waitsFor, reason]),
      [
        [["c"], "c: connection refused"],
        [["b"], "b: connection refused"],
      ],
    );
  });

  for (const isReported of [true, false]) {
    const as = (peer: ClusterMembers): ClusterMembers =>
      isReported ? peer : { ...peer, standing: undefined };
    const release = isReported ? "" : ", if the peers are from release 0.1.0";

    it(`does not take a peer that is still replaying its log for an empty one${release}`, async () => {
      const replaying = as({ ...withData, members: [], standing: "hasNoLeader" });
      const { waitThroughPolls } = checkWith([
        [as(empty), replaying],
        [as(empty), { ...replaying, members: unstarted }],
        [as(empty), as({ ...withData, members: started, standing: "hasNoLeader" })],
      ]);
      await assert.rejects(waitThroughPolls(), /already been bootstrapped/);
    });

    it(`joins the others once they have formed the cluster, even if one is down by then${release}`, async () => {
      const formed = as({ ...withData, members: onlyOthersStarted, standing: "hasLeader" });
      await checkWith([[formed, undefined]]).waitThroughPolls();
    });
  }

  it("does not form a quorum with a member that has data and no leader, which may lack acknowledged writes", async () => {
    const lagging = { ...withData, members: onlyOthersStarted };
    await checkWith([
      [{ ...lagging, standing: "hasNoLeader" }, undefined],
      [{ ...lagging, standing: "hasNoLeader" }, empty],
      [{ ...lagging, standing: "hasLeader" }, undefined],
    ]).waitThroughPolls();
  });

  it("stops waiting when the member is stopped", async () => {
    const { clock, wait } = checkWith([[empty, undefined]]);
    let isStopped = false;
    const waiting = wait(() => isStopped);
    assert.ok(await isBlocked(waiting));
    isStopped = true;
    clock.advance(60_000);
    await waiting;
  });
});

describe("A member that starts a new cluster while its peers still run the previous cluster", () => {
  it("waits until every peer is reachable and has switched to the new cluster", async () => {
    const { check, waitThroughPolls } = checkWith([
      [old, old],
      [empty, old],
      [empty, undefined],
      [empty, empty],
    ]);
    assert.equal((await check.decide()).kind, "bootstrap");
    await waitThroughPolls();
  });

  it("fails instead of waiting for the peers if --initial-cluster-token has its default value", async () => {
    const { check } = checkWith([[old, old]], { ...initial, token: defaultClusterToken });
    await assert.rejects(check.decide(), /already been bootstrapped/);
  });
});
