import assert from "node:assert/strict";
import { createPrng } from "../../../../src/lib/prng.ts";
import { messageType } from "../../../../src/server/raft/index.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import {
  isConnected,
  message,
  PeerFixture,
  rawConnection,
  rawStream,
  startWithPeers,
  streamRequest,
  type TestMember,
} from "./peer-fixture.ts";

const NOWHERE = "http://127.0.0.1:1";

describe("A member contacted by two processes that claim the same member id", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  /** Creates member 1, a second process with the same id, and member 2. */
  async function createMembers(): Promise<[TestMember, TestMember, TestMember]> {
    const copy = await fixture.member(1n, { prng: createPrng(77), limits: { duplicateReportMsMin: 0 } });
    return [await fixture.member(1n), copy, await fixture.member(2n)];
  }

  for (const comesFirst of ["first", "copy"] as const) {
    it(`keeps the process that connected first and rejects the other (first to connect: ${comesFirst === "first" ? "the original process" : "a process on a copy of its data"})`, async () => {
      const [first, copy, other] = await createMembers();
      const [stays, late] = comesFirst === "first" ? [first, copy] : [copy, first];
      if (comesFirst === "first") startWithPeers(other, [first]);
      else {
        other.network.setPeers([{ id: 1n, peerUrls: [NOWHERE] }]);
        other.network.start(other.handler);
      }
      startWithPeers(stays, [other]);
      await until(() => isConnected(other, 1n) && isConnected(stays, 2n), "connected");
      other.network.setPeers([{ id: 1n, peerUrls: [first.url] }]);
      startWithPeers(late, [other]);
      await until(() => late.log.count("cannot connect to peer; retrying") > 0, "the rejection is logged");
      late.network.send([message(messageType.voteResp, 1n, 2n, { term: 9 })]);
      stays.network.send([message(messageType.voteResp, 1n, 2n, { term: 8 })]);
      await until(() => other.handler.messages.length > 0, "a message arrives");
      await settleIo();
      assert.deepEqual(
        other.handler.messages.map(({ term }) => term),
        [8],
      );
      assert.deepEqual([stays.handler.stops, isConnected(late, 2n)], [[], false]);
      if (late === copy) assert.deepEqual(copy.handler.stops[0], { kind: "duplicateProcess", peer: 2n });
    });
  }

  it("accepts the second process once the first process has stopped", async () => {
    const [first, copy, other] = await createMembers();
    startWithPeers(other, [first]);
    startWithPeers(first, [other]);
    await until(() => isConnected(other, 1n) && isConnected(first, 2n), "connected");
    await first.network.close();
    startWithPeers(copy, [other]);
    await until(() => isConnected(copy, 2n), "connected");
  });

  it("rejects the second process even while the first process is reconnecting", async () => {
    const other = await fixture.member(2n);
    other.network.setPeers([{ id: 1n, peerUrls: [NOWHERE] }]);
    other.network.start(other.handler);
    const statuses: string[] = [];
    for (const process of ["a-1", "a-1", "b-1"]) statuses.push(await streamStatusFor(other, process));
    assert.deepEqual(statuses, ["101", "101", "412"]);
  });

  it("accepts the second process if the first has sent nothing for processSilenceMs, as after a power loss", async () => {
    const other = await fixture.member(2n, { limits: { processSilenceMs: 0, linkHeartbeatMs: 60_000 } });
    other.network.setPeers([{ id: 1n, peerUrls: [NOWHERE] }]);
    other.network.start(other.handler);
    const silent = await rawStream(other, 1n, "bulk");
    assert.equal(await streamStatusFor(other, "b-1"), "101");
    await until(() => silent.isClosed, "the silent connection is closed");
  });
});

/** Returns the status of the response to a stream request from a process of member 1. The stream stays open. */
async function streamStatusFor(member: TestMember, process: string): Promise<string> {
  const connection = await rawConnection(member.url);
  connection.socket.write(streamRequest(1n, member.id, { "X-Metastore-Process": process }));
  await until(() => connection.received.includes("\r\n\r\n"), "a response");
  return connection.received.toString("latin1").slice(9, 12);
}
