import assert from "node:assert/strict";
import { messageType } from "../../../../src/server/raft/index.ts";
import { until } from "../../../support/harness/polling.ts";
import {
  isConnected,
  message,
  PeerFixture,
  peersOf,
  snapshotMessage,
  startWithPeers,
  stateOf,
  type TestMember,
} from "./peer-fixture.ts";

describe("A member whose member list is out of date", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  /**
   * Connects member 1, which has no leader and knows no other member, with member 3, a leader that was added
   * later.
   */
  async function behindAndLeader(): Promise<[TestMember, TestMember]> {
    const [behind, leader] = [await fixture.member(1n), await fixture.member(3n)];
    behind.hasLeaderContact = false;
    startWithPeers(behind, []);
    startWithPeers(leader, [behind]);
    await until(() => isConnected(behind, 3n) && isConnected(leader, 1n), "connected");
    behind.hasLeaderContact = true;
    return [behind, leader];
  }

  it("exchanges Raft messages, RPCs and a snapshot with a leader that is not in the list, without dialling that leader", async () => {
    const [behind, leader] = await behindAndLeader();
    leader.network.send([message(messageType.app, 3n, 1n)]);
    leader.network.sendSnapshot(snapshotMessage(3n, 1n), stateOf([Buffer.from("x")]));
    behind.network.send([message(messageType.appResp, 1n, 3n)]);
    assert.equal(String(await behind.network.callPeer(3n, "ask", Buffer.from("x"), 5_000)), "ask:x");
    const counts = () =>
      [behind.handler.messages, behind.handler.snapshots, leader.handler.messages].map(
        ({ length }) => length,
      );
    await until(() => counts().join() === "1,1,1", "all have arrived");
    assert.equal(behind.metrics.of(3n).roundTripSeconds.count, 0);
  });

  it("stays connected to its leader while it replays an old member list that lacks the leader", async () => {
    const [joiner, leader] = (await fixture.cluster(2)) as [TestMember, TestMember];
    joiner.network.setPeers([]);
    leader.network.send([message(messageType.app, 2n, 1n)]);
    await until(() => joiner.handler.messages.length === 1, "the append arrives");
  });

  it("opens its own connection to a previously unknown peer once it learns that the peer is a member", async () => {
    const [behind, leader] = await behindAndLeader();
    behind.network.setPeers(peersOf([leader], 1n));
    await until(() => behind.metrics.of(3n).roundTripSeconds.count > 0, "dialled");
  });

  it("notifies a connected but unlisted peer when it learns that the peer was removed from the cluster", async () => {
    const [behind, leader] = await behindAndLeader();
    behind.removedIds.add(3n);
    behind.network.setPeers([]);
    await until(
      () => leader.handler.stops.some(({ kind }) => kind === "removed"),
      "the peer learns of its removal",
    );
  });

  it("shuts down if it has never stored a key and believes it is the only voter, but a member that was added later contacts it", async () => {
    let markerWrites = 0;
    const rolledBack = await fixture.member(1n, { markSuperseded: async () => void markerWrites++ });
    const added = await fixture.member(2n);
    const identity = {
      ...added.identityInfo,
      clusterFingerprint: "x",
      fingerprintOnDisk: "x",
      hasStarted: () => true,
    };
    [rolledBack.identityInfo, added.identityInfo] = [
      { ...identity, isEmpty: true, isOnlyVoterWithout: () => true },
      identity,
    ];
    startWithPeers(rolledBack, []);
    startWithPeers(added, [rolledBack]);
    await until(() => rolledBack.handler.stops.length > 1, "stopped");
    assert.deepEqual(
      [rolledBack.handler.stops[0], markerWrites, added.handler.stops],
      [{ kind: "superseded" }, 1, []],
    );
  });
});
