import assert from "node:assert/strict";
import {
  LOG_RETENTION_MS_MAX,
  LogRetention,
} from "../../../../../src/server/node/snapshots/log-retention.ts";
import { confChangeType, type Message, messageType } from "../../../../../src/server/raft/index.ts";
import { encodePeerUrls } from "../../../../../src/server/state/index.ts";
import { simIdentity } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";
import { NodeFixture } from "../node-fixture.ts";
import { message, responseTo, ScriptedNetwork } from "../scripted-network.ts";

describe("Raft log retention for followers that are sent a snapshot", () => {
  const bytesMax = 1_000_000;
  let nowMs = 0;
  let lastIndex = 0;
  const matchIndexes = new Map<bigint, number>();
  const log = { sizeBytes: 0, firstIndex: () => 1, lastIndex: () => lastIndex };
  let retention: LogRetention;

  beforeEach(() => {
    matchIndexes.set(2n, 0).set(3n, 0);
    [nowMs, lastIndex, log.sizeBytes] = [0, 500, 0];
    const clock = { nowMs: () => nowMs };
    retention = new LogRetention(
      partialNode({
        clock,
        stableLog: log,
        settings: { memory: { catchUpLogBytes: bytesMax } },
        raft: { matchIndexOf: (peer) => matchIndexes.get(peer) },
      }),
    );
  });

  it("keeps the entries after the snapshot until the follower has received them", () => {
    assert.equal(retention.droppable(500), 500);
    retention.begin(2n, 100);
    retention.begin(3n, 200);
    assert.equal(retention.droppable(50), 50);
    assert.equal(retention.droppable(500), 100);
    matchIndexes.set(2n, 150);
    assert.equal(retention.droppable(500), 150);
    matchIndexes.set(2n, 500);
    assert.equal(retention.droppable(500), 200);
    matchIndexes.set(3n, 500);
    assert.equal(retention.droppable(500), 500);
  });

  it("stops keeping log entries for a snapshot's receiver once it has caught up, even if it falls behind again", () => {
    retention.begin(2n, 100);
    matchIndexes.set(2n, 500);
    retention.droppable(500);
    assert.equal(retention.droppable(900), 900);
  });

  it("stops keeping entries for a follower if this member is no longer the leader", () => {
    retention.begin(2n, 100);
    matchIndexes.delete(2n);
    assert.equal(retention.droppable(500), 500);
  });

  it("keeps only the log entries after the newer snapshot when a second snapshot is sent to the same peer", () => {
    retention.begin(2n, 100);
    retention.begin(2n, 300);
    assert.equal(retention.droppable(500), 300);
  });

  it("drops the entries kept for the oldest snapshot first when the log reaches its size limit", () => {
    retention.begin(2n, 100);
    retention.begin(3n, 200);
    log.sizeBytes = bytesMax / 2;
    assert.equal(retention.droppable(500), 100);
    log.sizeBytes = bytesMax;
    assert.equal(retention.droppable(500), 200);
    // Empty entries take memory too.
    [lastIndex, log.sizeBytes] = [bytesMax / 100, 0];
    assert.equal(retention.droppable(500), 500);
  });

  it("stops keeping log entries for a snapshot's receiver after LOG_RETENTION_MS_MAX", () => {
    retention.begin(2n, 100);
    nowMs = LOG_RETENTION_MS_MAX;
    assert.equal(retention.droppable(500), 100);
    nowMs++;
    assert.equal(retention.droppable(500), 500);
  });

  it("lets a follower catch up without a second snapshot if many entries are written during the transfer", async () => {
    const [self, other, late] = [simIdentity.memberId, 2n, 3n];
    const fixture = new NodeFixture();
    const network = new ScriptedNetwork(() => fixture.clock);
    // While the late member is down it does not respond. Afterwards it accepts only appends that continue its
    // log.
    let isDown = true;
    let lateIndex = 0;
    network.responseTo = (sent: Message) => {
      if (sent.to !== late) return responseTo(sent);
      if (isDown) return undefined;
      if (sent.type !== messageType.app) return responseTo(sent);
      const { term, index } = sent;
      if (index > lateIndex) {
        const rejection = { to: self, from: late, term, index, reject: true, rejectHint: lateIndex };
        return message({ type: messageType.appResp, ...rejection });
      }
      lateIndex = index + sent.entries.length;
      return responseTo(sent);
    };
    const write = async (puts: number): Promise<void> => {
      for (let i = 0; i < puts; i += 50) {
        await fixture.settle(Promise.all(Array.from({ length: 50 }, () => fixture.put("k"))));
      }
    };
    await fixture.start({
      network,
      settings: { snapshotCatchUpEntries: 100 },
      bootstrap: [self, other, late].map((nodeId) => ({
        type: confChangeType.addNode,
        nodeId,
        context: encodePeerUrls([`http://member-${nodeId}:2380`]),
      })),
    });
    for (let snapshots = 1; snapshots <= 2; snapshots++) {
      isDown = true;
      await write(2_000);
      isDown = false;
      await fixture.pass(1_000);
      assert.equal(network.snapshots.length, snapshots);
      await write(2_000);
      lateIndex = network.snapshots.at(-1)?.snapshot?.metadata.index ?? 0;
      // The receiver acknowledges the snapshot, but more is written before it has received the retained entries.
      const { responseTo: respondToAll } = network;
      network.responseTo = (sent) =>
        sent.to === late && sent.entries.length > 0 ? undefined : respondToAll(sent);
      const acknowledgement = { to: self, from: late, term: fixture.node.term, index: lateIndex };
      network.handler.snapshotSent(late, true);
      network.handler.receive([message({ type: messageType.appResp, ...acknowledgement })]);
      await write(300);
      network.responseTo = respondToAll;
      await fixture.pass(1_000);
      assert.equal(network.snapshots.length, snapshots);
      assert.equal(lateIndex, fixture.node.raftIndex);
    }
  });
});
