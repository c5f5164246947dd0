import assert from "node:assert/strict";
import { messageType } from "../../../../src/server/raft/index.ts";
import { introduce, isConnected, message, PeerWorld, type TestMember, until } from "./peer-fixture.ts";

const textsOf = (member: TestMember, text: string): string[] =>
  member.log.lines.filter((line) => line.message === text).map(({ fields }) => String(fields["reason"]));

describe("Members of different builds", () => {
  const world = new PeerWorld();
  afterEach(() => world.close());

  it("know of each other what the process at the other end knows, while it is connected", async () => {
    const [old, fresh] = [await world.member(1n, { versionKnown: 0 }), await world.member(2n)];
    assert.equal(fresh.network.versionKnown(1n), undefined);
    for (const member of [old, fresh]) introduce(member, [old, fresh]);
    const isKnown = (): boolean =>
      fresh.network.versionKnown(1n) !== undefined && old.network.versionKnown(2n) !== undefined;
    await until(isKnown, "connected");
    assert.deepEqual([fresh.network.versionKnown(1n), old.network.versionKnown(2n)], [0, 1]);
    await old.network.close();
    await until(() => fresh.network.versionKnown(1n) === undefined, "forgotten");
  });

  it("do not speak once the cluster is at a version that one of them does not know, and both say so", async () => {
    const [old, fresh] = [await world.member(1n, { versionKnown: 0 }), await world.member(2n)];
    fresh.clusterVersion = 1;
    for (const member of [old, fresh]) introduce(member, [old, fresh]);
    const refused = "cannot connect to peer; trying again";
    await until(() => textsOf(old, refused).length > 0 && textsOf(fresh, refused).length > 0, "both say so");
    assert.match(textsOf(old, refused)[0]!, /answered 412: incompatible version: the cluster is at 3\.7\.0/);
    assert.match(textsOf(fresh, refused)[0]!, /the cluster is at 3\.7\.0, which member 1 does not support/);
    fresh.network.send([message(messageType.app, 2n, 1n)]);
    let isClosed = false;
    const snapshot = message(messageType.snap, 2n, 1n);
    fresh.network.sendSnapshot(snapshot, { chunks: [], close: () => (isClosed = true) });
    await until(() => fresh.handler.snapshotsSent.length > 0, "the snapshot is refused");
    assert.deepEqual(fresh.handler.snapshotsSent, [{ peer: 1n, succeeded: false }]);
    assert.ok(isClosed);
    assert.deepEqual([old.handler.messages.length, isConnected(fresh, 1n)], [0, false]);
  });
});
