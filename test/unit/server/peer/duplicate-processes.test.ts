import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { createPrng } from "../../../../src/lib/prng.ts";
import { messageType } from "../../../../src/server/raft/index.ts";
import {
  introduce,
  isConnected,
  message,
  PeerWorld,
  rawConnection,
  rawStream,
  streamRequest,
  type TestMember,
  until,
} from "./peer-fixture.ts";

const NOWHERE = "http://127.0.0.1:1";

describe("Two processes on copies of one data directory", () => {
  const world = new PeerWorld();
  afterEach(() => world.close());

  /** Member 1 and its copy, and member 2, which knows where member 1 is said to be. */
  async function three(): Promise<[TestMember, TestMember, TestMember]> {
    const copy = await world.member(1n, { prng: createPrng(77), limits: { duplicateReportMsMin: 0 } });
    return [await world.member(1n), copy, await world.member(2n)];
  }

  for (const comesFirst of ["first", "copy"] as const) {
    it(`are never heard side by side: who is connected stays (${comesFirst === "first" ? "where it is known to be" : "elsewhere"})`, async () => {
      const [first, copy, other] = await three();
      const [stays, late] = comesFirst === "first" ? [first, copy] : [copy, first];
      if (comesFirst === "first") introduce(other, [first]);
      else {
        other.network.setPeers([{ id: 1n, peerUrls: [NOWHERE] }]);
        other.network.start(other.handler);
      }
      introduce(stays, [other]);
      await until(() => isConnected(other, 1n) && isConnected(stays, 2n), "connected");
      other.network.setPeers([{ id: 1n, peerUrls: [first.url] }]);
      introduce(late, [other]);
      await until(() => late.log.count("cannot connect to peer; trying again") > 0, "told");
      late.network.send([message(messageType.voteResp, 1n, 2n, { term: 9 })]);
      stays.network.send([message(messageType.voteResp, 1n, 2n, { term: 8 })]);
      await until(() => other.handler.messages.length > 0, "heard");
      await delay(50);
      assert.deepEqual(
        other.handler.messages.map(({ term }) => term),
        [8],
      );
      assert.deepEqual([stays.handler.stops, isConnected(late, 2n)], [[], false]);
      if (late === copy) assert.deepEqual(copy.handler.stops[0], { kind: "duplicateProcess", peer: 2n });
    });
  }

  it("take each other's place once the first has ended", async () => {
    const [first, copy, other] = await three();
    introduce(other, [first]);
    introduce(first, [other]);
    await until(() => isConnected(other, 1n) && isConnected(first, 2n), "connected");
    await first.network.close();
    introduce(copy, [other]);
    await until(() => isConnected(copy, 2n), "connected");
  });

  it("do not take each other's place while the first one dials its only stream again", async () => {
    const other = await world.member(2n);
    other.network.setPeers([{ id: 1n, peerUrls: [NOWHERE] }]);
    other.network.start(other.handler);
    const answers: string[] = [];
    for (const process of ["a-1", "a-1", "b-1"]) answers.push(await answerTo(other, process));
    assert.deepEqual(answers, ["101", "101", "412"]);
  });

  it("replace a connection that has been silent for processSilenceMs, as after a power loss", async () => {
    const other = await world.member(2n, { limits: { processSilenceMs: 0, linkHeartbeatMs: 60_000 } });
    other.network.setPeers([{ id: 1n, peerUrls: [NOWHERE] }]);
    other.network.start(other.handler);
    const silent = await rawStream(other, 1n, "bulk");
    assert.equal(await answerTo(other, "b-1"), "101");
    await until(() => silent.isClosed, "the silent connection is closed");
  });
});

/** Returns the status of the response to a stream request from a process of member 1. The stream stays open. */
async function answerTo(member: TestMember, process: string): Promise<string> {
  const connection = await rawConnection(member.url);
  connection.socket.write(streamRequest(1n, member.id, { "X-Metastore-Process": process }));
  await until(() => connection.received.includes("\r\n\r\n"), "a response");
  return connection.received.toString("latin1").slice(9, 12);
}
