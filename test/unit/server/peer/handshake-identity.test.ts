import assert from "node:assert/strict";
import { unknownIdentityInfo } from "../../../../src/server/node/index.ts";
import { messageType } from "../../../../src/server/raft/index.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { isConnected, message, PeerFixture, startWithPeers, type TestMember } from "./peer-fixture.ts";

const identityWith = (
  clusterFingerprint: string,
  started: readonly bigint[] = [],
  fingerprintOnDisk: string | undefined = clusterFingerprint,
) => ({
  ...unknownIdentityInfo,
  clusterFingerprint,
  fingerprintOnDisk,
  hasStarted: (peer: bigint) => started.includes(peer),
});

const withoutData = { ...identityWith(""), fingerprintOnDisk: undefined };

const hasSeenOtherCluster = ({ log }: TestMember): boolean =>
  log.lines.some(({ fields }) => /the data of another cluster/.test(String(fields["reason"])));

describe("The identity check in the peer handshake", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  async function two(): Promise<[TestMember, TestMember]> {
    return [await fixture.member(1n), await fixture.member(2n)];
  }

  for (const dialling of [1, 2]) {
    it(`shuts down a member that has lost its data, before any Raft message is exchanged (member ${dialling} opens the connection)`, async () => {
      const [stale, empty] = await two();
      stale.identityInfo = identityWith("x", [1n, 2n]);
      empty.identityInfo = withoutData;
      const [first, second] = dialling === 1 ? [stale, empty] : [empty, stale];
      // This member has no URL for the other, so it only accepts connections.
      second.network.setPeers([{ id: first.id, peerUrls: [] }]);
      second.network.start(second.handler);
      startWithPeers(first, [stale, empty]);
      await until(() => empty.handler.stops.length > 0, "the mismatch is reported");
      stale.network.send([message(messageType.vote, 1n, 2n, { term: 9 })]);
      empty.network.send([message(messageType.vote, 2n, 1n, { term: 9 })]);
      await settleIo();
      assert.deepEqual([stale.handler.messages, empty.handler.messages], [[], []]);
      assert.equal(stale.handler.stops.length, 0);
    });
  }

  it("keeps a member restored from a backup running, but does not connect it to a peer of the old cluster", async () => {
    const members = await two();
    members[0].identityInfo = identityWith("x", [1n, 2n]);
    members[1].identityInfo = { ...withoutData, isRestored: true };
    for (const member of members) startWithPeers(member, members);
    await until(() => hasSeenOtherCluster(members[1]), "the mismatch is reported");
    assert.equal(members[1].handler.stops.length, 0);
    assert.ok(!isConnected(members[1], 1n));
  });

  it("rejects a previously active member whose first log command, even if uncommitted, differs from the cluster's", async () => {
    const members = await two();
    members[0].identityInfo = identityWith("x", [1n, 2n]);
    members[1].identityInfo = identityWith("", [], "y");
    for (const member of members) startWithPeers(member, members);
    await until(() => hasSeenOtherCluster(members[1]), "the mismatch is reported");
    assert.ok(!isConnected(members[1], 1n));
  });

  it("accepts a member that has never been active, even if its uncommitted first log command differs from the cluster's", async () => {
    const members = await two();
    members[0].identityInfo = identityWith("x", [1n]);
    members[1].identityInfo = identityWith("", [], "y");
    for (const member of members) startWithPeers(member, members);
    await until(() => isConnected(members[0], 2n) && isConnected(members[1], 1n), "connected");
  });

  it("lets two members of the same cluster connect if both still have their data", async () => {
    const members = await two();
    for (const member of members) member.identityInfo = identityWith("x", [1n, 2n]);
    for (const member of members) startWithPeers(member, members);
    await until(() => isConnected(members[0], 2n) && isConnected(members[1], 1n), "connected");
    assert.deepEqual(
      members.map(({ handler }) => handler.stops.length),
      [0, 0],
    );
  });

  it("rejects connections between two clusters that have the same ids but different data, and logs the peer on both sides", async () => {
    const members = await two();
    members[0].identityInfo = identityWith("x");
    members[1].identityInfo = identityWith("y");
    for (const member of members) startWithPeers(member, members);
    await until(() => members.every(hasSeenOtherCluster), "the mismatch is reported");
    await settleIo();
    assert.ok(!isConnected(members[0], 2n) && !isConnected(members[1], 1n));
    for (const { log, id } of members) {
      const reasons = log.lines.map(({ fields }) => String(fields["reason"]));
      const other = new RegExp(
        `member ${3n - id} has the data of another cluster that uses the same cluster and member ids`,
      );
      assert.ok(
        reasons.some((reason) => other.test(reason)),
        reasons.join("\n"),
      );
    }
  });

  it("shuts a member down if its peers belong to another cluster, but only if it contacted them at their current URLs", async () => {
    const self = await fixture.member(1n);
    const others = [await fixture.member(2n), await fixture.member(3n)];
    self.members.push(...others.flatMap(({ members }) => members));
    for (const other of others) startWithPeers(other, [{ ...self, url: "http://127.0.0.1:1" }]);
    startWithPeers(self, others);
    await until(() => isConnected(self, 2n) && isConnected(self, 3n), "connected");
    // The membership assigns both peers new URLs, and a new cluster takes over their old addresses.
    self.network.setPeers(others.map(({ id }) => ({ id, peerUrls: ["http://127.0.0.1:1"] })));
    self.identityInfo = { ...identityWith("x"), isReplayed: true };
    for (const { id, network } of others) {
      await network.close();
      const listen = [{ host: "127.0.0.1", port: network.ports[0] ?? 0, isTls: false }];
      const successor = await fixture.member(id, { listen });
      successor.identityInfo = identityWith("y");
      startWithPeers(successor, []);
      await until(() => hasSeenOtherCluster(successor), "dialled at the former address");
    }
    await settleIo();
    assert.equal(self.handler.stops.length, 0);
    self.network.setPeers(others.map(({ id, url }) => ({ id, peerUrls: [url] })));
    await until(() => self.handler.stops[0]?.kind === "otherCluster", "stopped");
  });

  it("lets two members connect if one does not yet know which cluster its data belongs to, as after an upgrade", async () => {
    const members = await two();
    members[0].identityInfo = identityWith("x");
    for (const member of members) startWithPeers(member, members);
    await until(() => isConnected(members[0], 2n) && isConnected(members[1], 1n), "connected");
  });
});
