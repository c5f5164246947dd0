import assert from "node:assert/strict";
import { messageType } from "../../../../src/server/raft/index.ts";
import { until } from "../../../support/harness/polling.ts";
import {
  isConnected,
  message,
  PeerFixture,
  rawConnection,
  startWithPeers,
  streamRequest,
  type TestMember,
} from "./peer-fixture.ts";

const textsOf = (member: TestMember, text: string): string[] =>
  member.log.lines.filter((line) => line.message === text).map(({ fields }) => String(fields["reason"]));

describe("Peers with different versions", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  it("each know the newest cluster version that the other peer supports, as long as they are connected", async () => {
    const [old, fresh] = [await fixture.member(1n, { versionKnown: 0 }), await fixture.member(2n)];
    assert.equal(fresh.network.versionKnown(1n), undefined);
    for (const member of [old, fresh]) startWithPeers(member, [old, fresh]);
    const isKnown = (): boolean =>
      fresh.network.versionKnown(1n) !== undefined && old.network.versionKnown(2n) !== undefined;
    await until(isKnown, "connected");
    assert.deepEqual([fresh.network.versionKnown(1n), old.network.versionKnown(2n)], [0, 1]);
    await old.network.close();
    await until(() => fresh.network.versionKnown(1n) === undefined, "forgotten");
  });

  it("say that all members must stop if one is from before the names of timelines", async () => {
    const [old, fresh] = [await fixture.member(1n), await fixture.member(2n)];
    startWithPeers(fresh, [old, fresh]);
    const connection = await rawConnection(fresh.url);
    const headers = { "X-Metastore-Version-Known": "6", "X-Metastore-History": "00000000000000ab" };
    connection.socket.write(streamRequest(1n, 2n, headers));
    await until(() => connection.received.includes("stop all members"), "the rejection");
    assert.match(connection.received.toString(), /^HTTP\/1\.1 412 /);
  });

  it("refuse to connect and log why if one of them does not support the cluster's current version", async () => {
    const [old, fresh] = [await fixture.member(1n, { versionKnown: 0 }), await fixture.member(2n)];
    fresh.clusterVersion = 1;
    for (const member of [old, fresh]) startWithPeers(member, [old, fresh]);
    const failureMessage = "cannot connect to peer; retrying";
    await until(
      () => textsOf(old, failureMessage).length > 0 && textsOf(fresh, failureMessage).length > 0,
      "both log the rejection",
    );
    assert.match(
      textsOf(old, failureMessage)[0]!,
      /responded with status 412: incompatible version: the cluster is at 3\.7\.0/,
    );
    assert.match(
      textsOf(fresh, failureMessage)[0]!,
      /the cluster is at 3\.7\.0, which member 1 does not support/,
    );
    fresh.network.send([message(messageType.app, 2n, 1n)]);
    let isClosed = false;
    const snapshot = message(messageType.snap, 2n, 1n);
    fresh.network.sendSnapshot(snapshot, { chunks: [], close: () => (isClosed = true) });
    await until(() => fresh.handler.snapshotsSent.length > 0, "the snapshot fails");
    assert.deepEqual(fresh.handler.snapshotsSent, [{ peer: 1n, succeeded: false }]);
    assert.ok(isClosed);
    assert.deepEqual([old.handler.messages.length, isConnected(fresh, 1n)], [0, false]);
  });
});
