import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { unknownIdentityInfo } from "../../../../src/server/node/index.ts";
import { messageType } from "../../../../src/server/raft/index.ts";
import { introduce, isConnected, message, PeerWorld, type TestMember, until } from "./peer-fixture.ts";

const past = (
  clusterFingerprint: string,
  started: readonly bigint[] = [],
  fingerprintOnDisk: string | undefined = clusterFingerprint,
) => ({
  ...{ ...unknownIdentityInfo, clusterFingerprint, fingerprintOnDisk },
  hasStarted: (peer: bigint) => started.includes(peer),
});

const atBeginning = { ...past(""), fingerprintOnDisk: undefined };

const hasSeenOtherCluster = ({ log }: TestMember): boolean =>
  log.lines.some(({ fields }) => /the data of another cluster/.test(String(fields["reason"])));

describe("What members tell each other of the past", () => {
  const world = new PeerWorld();
  afterEach(() => world.close());

  async function two(): Promise<[TestMember, TestMember]> {
    return [await world.member(1n), await world.member(2n)];
  }

  for (const dialling of [1, 2]) {
    it(`ends a member that has lost its data before it hears or says anything (member ${dialling} dials)`, async () => {
      const [stale, empty] = await two();
      stale.past = past("x", [1n, 2n]);
      empty.past = atBeginning;
      const [first, second] = dialling === 1 ? [stale, empty] : [empty, stale];
      // Who does not know the other's address only listens.
      second.network.setPeers([{ id: first.id, peerUrls: [] }]);
      second.network.start(second.handler);
      introduce(first, [stale, empty]);
      await until(() => empty.handler.stops.length > 0, "told");
      stale.network.send([message(messageType.vote, 1n, 2n, { term: 9 })]);
      empty.network.send([message(messageType.vote, 2n, 1n, { term: 9 })]);
      await delay(50);
      assert.deepEqual([stale.handler.messages, empty.handler.messages], [[], []]);
      assert.equal(stale.handler.stops.length, 0);
    });
  }

  it("keeps a restored member apart from who has served with it, and leaves it to most of them to end it", async () => {
    const members = await two();
    members[0].past = past("x", [1n, 2n]);
    members[1].past = { ...atBeginning, isRestored: true };
    for (const member of members) introduce(member, members);
    await until(() => hasSeenOtherCluster(members[1]), "told");
    assert.equal(members[1].handler.stops.length, 0);
    assert.ok(!isConnected(members[1], 1n));
  });

  it("keeps a member apart that has served with the other in another cluster, though nobody knows its first command to be committed", async () => {
    const members = await two();
    members[0].past = past("x", [1n, 2n]);
    members[1].past = past("", [], "y");
    for (const member of members) introduce(member, members);
    await until(() => hasSeenOtherCluster(members[1]), "told");
    assert.ok(!isConnected(members[1], 1n));
  });

  it("lets a member come whose first command is not the one that stayed: it has not served yet", async () => {
    const members = await two();
    members[0].past = past("x", [1n]);
    members[1].past = past("", [], "y");
    for (const member of members) introduce(member, members);
    await until(() => isConnected(members[0], 2n) && isConnected(members[1], 1n), "connected");
  });

  it("ends nobody who is beyond the beginning, whatever a peer says", async () => {
    const members = await two();
    for (const member of members) member.past = past("x", [1n, 2n]);
    for (const member of members) introduce(member, members);
    await until(() => isConnected(members[0], 2n) && isConnected(members[1], 1n), "connected");
    assert.deepEqual(
      members.map(({ handler }) => handler.stops.length),
      [0, 0],
    );
  });

  it("keeps members apart that are of two clusters with the same ids, and names the other in both logs", async () => {
    const members = await two();
    members[0].past = past("x");
    members[1].past = past("y");
    for (const member of members) introduce(member, members);
    await until(() => members.every(hasSeenOtherCluster), "told");
    await delay(50);
    assert.ok(!isConnected(members[0], 2n) && !isConnected(members[1], 1n));
    for (const { log, id } of members) {
      const reasons = log.lines.map(({ fields }) => String(fields["reason"]));
      const other = new RegExp(`member ${3n - id} has the data of another cluster with the same ids`);
      assert.ok(
        reasons.some((reason) => other.test(reason)),
        reasons.join("\n"),
      );
    }
  });

  it("stops a member for a majority with another fingerprint only at the URLs of the membership", async () => {
    const self = await world.member(1n);
    const others = [await world.member(2n), await world.member(3n)];
    self.members.push(...others.flatMap(({ members }) => members));
    for (const other of others) introduce(other, [{ ...self, url: "http://127.0.0.1:1" }]);
    introduce(self, others);
    await until(() => isConnected(self, 2n) && isConnected(self, 3n), "connected");
    // The membership moves both peers, and a new cluster takes over their addresses.
    self.network.setPeers(others.map(({ id }) => ({ id, peerUrls: ["http://127.0.0.1:1"] })));
    self.past = { ...past("x"), isReplayed: true };
    for (const { id, network } of others) {
      await network.close();
      const listen = [{ host: "127.0.0.1", port: network.ports[0] ?? 0, isTls: false }];
      const successor = await world.member(id, { listen });
      successor.past = past("y");
      introduce(successor, []);
      await until(() => hasSeenOtherCluster(successor), "dialled at the former address");
    }
    await delay(50);
    assert.equal(self.handler.stops.length, 0);
    self.network.setPeers(others.map(({ id, url }) => ({ id, peerUrls: [url] })));
    await until(() => self.handler.stops[0]?.kind === "otherCluster", "stopped");
  });

  it("does not hold members apart where one has no mark, as after an upgrade", async () => {
    const members = await two();
    members[0].past = past("x");
    for (const member of members) introduce(member, members);
    await until(() => isConnected(members[0], 2n) && isConnected(members[1], 1n), "connected");
  });
});
