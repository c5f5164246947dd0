/** Contract tests for `PeerNetwork`, the interface through which a member exchanges messages, snapshots and calls with its peers. */

import assert from "node:assert/strict";
import { RequestError } from "../../src/lib/errors.ts";
import { type Message, type MessageType, messageType } from "../../src/server/raft/index.ts";
import {
  CountedState,
  entry,
  type MemberUnderTest,
  messageOf,
  nothing,
  type PeerNetworkFixture,
  plain,
  SuiteHandler,
  snapshotOf,
} from "./peer-network-fixture.ts";

/** Defines the contract tests for one implementation of `PeerNetwork`. */
export function describePeerNetwork(name: string, createFixture: () => Promise<PeerNetworkFixture>): void {
  describe(`PeerNetwork contract: ${name}`, () => {
    let fixture: PeerNetworkFixture;
    beforeEach(async () => {
      fixture = await createFixture();
    });
    afterEach(() => fixture.close());

    async function create(id: bigint): Promise<MemberUnderTest> {
      return { id, network: await fixture.create(id), handler: new SuiteHandler() };
    }

    const isConnected = (member: MemberUnderTest, peer: bigint): boolean =>
      member.network.connectedSinceMs(peer) !== undefined;

    /** Creates members 1 to `count`, starts them and waits until they are connected. */
    async function cluster(count: number): Promise<MemberUnderTest[]> {
      const members: MemberUnderTest[] = [];
      for (let i = 1; i <= count; i++) members.push(await create(BigInt(i)));
      for (const { id, network, handler } of members) {
        network.setPeers(members.filter((other) => other.id !== id).map((other) => fixture.peer(other.id)));
        network.start(handler);
      }
      for (const member of members) {
        for (const { id } of members) {
          if (id !== member.id)
            await fixture.until(() => isConnected(member, id), `a connection from ${member.id} to ${id}`);
        }
      }
      return members;
    }

    async function pair(): Promise<[MemberUnderTest, MemberUnderTest]> {
      const [first, second] = await cluster(2);
      return [first as MemberUnderTest, second as MemberUnderTest];
    }

    describe("messages", () => {
      it("arrive with all their fields intact", async () => {
        const [a, b] = await pair();
        const big = Number.MAX_SAFE_INTEGER;
        const sent = [
          messageOf(messageType.app, 1n, 2n, {
            term: big,
            logTerm: big - 1,
            index: big - 2,
            commit: big - 3,
            entries: [
              { term: 1, index: 2, type: 0, data: Buffer.from("one") },
              { term: 3, index: 4, type: 1, data: nothing },
              { term: 5, index: big, type: 2, data: Buffer.alloc(70_000, 7) },
            ],
          }),
          messageOf(messageType.appResp, 1n, 2n, { reject: true, rejectHint: big, logTerm: 5, index: 6 }),
          messageOf(messageType.heartbeat, 1n, 2n, { context: Buffer.from([0, 1, 255]) }),
        ];
        a.network.send(sent);
        await fixture.until(() => b.handler.messages.length === sent.length, "all messages");
        const byType = (messages: readonly Message[]) =>
          [...messages].sort((left, right) => left.type - right.type).map(plain);
        assert.deepEqual(byType(b.handler.messages), byType(sent));
      });

      it("from one peer arrive in order within each of two classes: Raft appends and all other messages", async () => {
        const [a, b] = await pair();
        const count = 1_000;
        for (let i = 1; i <= count; i += 4) {
          a.network.send([
            messageOf(messageType.app, 1n, 2n, { index: i, entries: [entry(i + 1, Buffer.alloc(i % 700))] }),
            messageOf(messageType.heartbeat, 1n, 2n, { commit: i }),
            messageOf(messageType.app, 1n, 2n, { index: i + 1 }),
            messageOf(messageType.appResp, 1n, 2n, { commit: i + 1 }),
          ]);
          if (i % 100 === 1) await fixture.pass(1);
        }
        await fixture.until(() => b.handler.messages.length === count, "all messages");
        for (const [isSelected, position] of [
          [(type: MessageType) => type === messageType.app, (each: Message) => each.index],
          [(type: MessageType) => type !== messageType.app, (each: Message) => each.commit],
        ] as const) {
          const positions = b.handler.messages.filter((each) => isSelected(each.type)).map(position);
          assert.deepEqual(
            positions,
            [...positions].sort((left, right) => left - right),
          );
        }
      });

      it("are routed to the peer that each is addressed to", async () => {
        const members = await cluster(3);
        members[0]!.network.send([
          messageOf(messageType.vote, 1n, 3n, { index: 3 }),
          messageOf(messageType.vote, 1n, 2n, { index: 2 }),
        ]);
        await fixture.until(
          () => members.slice(1).every((each) => each.handler.messages.length === 1),
          "both",
        );
        assert.equal(members[1]!.handler.messages[0]!.index, 2);
        assert.equal(members[2]!.handler.messages[0]!.index, 3);
      });

      it("are not delivered before the network is started", async () => {
        const a = await create(1n);
        const b = await create(2n);
        a.network.setPeers([fixture.peer(2n)]);
        b.network.setPeers([fixture.peer(1n)]);
        a.network.start(a.handler);
        a.network.send([messageOf(messageType.heartbeat, 1n, 2n)]);
        await fixture.pass(100);
        assert.equal(b.handler.messages.length, 0);
        b.network.start(b.handler);
        await fixture.until(() => isConnected(a, 2n), "a connection from 1 to 2");
        a.network.send([messageOf(messageType.heartbeat, 1n, 2n, { commit: 5 })]);
        await fixture.until(() => b.handler.messages.length > 0, "the message");
        assert.equal(b.handler.messages.at(-1)!.commit, 5);
      });

      it("to a peer that is down are dropped and reported asynchronously", async () => {
        const a = await create(1n);
        const b = await create(2n);
        await b.network.close();
        a.network.setPeers([fixture.peer(2n)]);
        a.network.start(a.handler);
        a.network.send([messageOf(messageType.heartbeat, 1n, 2n)]);
        assert.deepEqual(a.handler.unreachables, []);
        await fixture.until(() => a.handler.unreachables.length > 0, "the unreachable report");
        assert.equal(a.handler.unreachables[0], 2n);
      });

      it("addressed to an unknown member are dropped, and that member is reported as unreachable", async () => {
        const [a] = await pair();
        a.network.send([messageOf(messageType.heartbeat, 1n, 99n)]);
        assert.deepEqual(a.handler.unreachables, []);
        await fixture.until(() => a.handler.unreachables.includes(99n), "the unreachable report");
      });

      it("from a removed peer are no longer accepted", async () => {
        const [a, b] = await pair();
        fixture.markRemoved(2n, 1n);
        b.network.setPeers([]);
        await fixture.until(() => !isConnected(a, 2n), "the connection to close");
        for (let i = 0; i < 20; i++) {
          a.network.send([messageOf(messageType.heartbeat, 1n, 2n)]);
          await fixture.pass(10);
        }
        assert.equal(b.handler.messages.length, 0);
        assert.ok(a.handler.unreachables.length > 0);
      });
    });

    describe("connections", () => {
      it("are reported as lost when a peer stops, and re-established when it restarts", async () => {
        const [a, b] = await pair();
        assert.ok(isConnected(a, 2n));
        await b.network.close();
        await fixture.until(() => !isConnected(a, 2n), "the disconnection");
        await fixture.until(() => a.handler.unreachables.length > 0, "the unreachable report");
        const again = await create(2n);
        again.network.setPeers([fixture.peer(1n)]);
        a.network.setPeers([fixture.peer(2n)]);
        again.network.start(again.handler);
        await fixture.until(
          () => isConnected(a, 2n) && isConnected(again, 1n),
          "connections in both directions",
        );
        a.network.send([messageOf(messageType.heartbeat, 1n, 2n)]);
        again.network.send([messageOf(messageType.heartbeatResp, 2n, 1n)]);
        await fixture.until(
          () => again.handler.messages.length === 1 && a.handler.messages.length === 1,
          "messages in both directions",
        );
      });

      it("report a peer as gone when it has shut down, but not while it merely sends no messages", async () => {
        const [a, b] = await pair();
        await fixture.pass(200);
        assert.deepEqual(a.handler.gonePeers, []);
        await b.network.close();
        await fixture.until(() => {
          a.network.send([messageOf(messageType.heartbeat, 1n, 2n)]);
          return a.handler.gonePeers.length > 0;
        }, "the report that the peer is gone");
        assert.equal(a.handler.gonePeers[0], 2n);
      });

      it("deliver each message exactly once in both directions if only one side can dial", async () => {
        const [a, b] = [await create(1n), await create(2n)];
        a.network.setPeers([fixture.movedPeer(2n)]);
        b.network.setPeers([fixture.peer(1n)]);
        for (const { network, handler } of [a, b]) network.start(handler);
        await fixture.until(() => isConnected(a, 2n) && isConnected(b, 1n), "connections in both directions");
        a.handler.gonePeers.length = 0;
        const count = 200;
        for (let i = 0; i < count; i++) {
          a.network.send([
            messageOf(messageType.app, 1n, 2n, { commit: i }),
            messageOf(messageType.heartbeat, 1n, 2n, { commit: i }),
          ]);
          b.network.send([messageOf(messageType.appResp, 2n, 1n, { commit: i })]);
          if (i === count / 2) await fixture.pass(100);
        }
        const all = Array.from({ length: count }, (_, i) => i);
        const commitsOf = ({ handler }: MemberUnderTest, type: MessageType): number[] =>
          handler.messages.filter((each) => each.type === type).map(({ commit }) => commit);
        await fixture.until(
          () => b.handler.messages.length >= 2 * count && a.handler.messages.length >= count,
          "all messages",
        );
        assert.deepEqual(commitsOf(b, messageType.app), all);
        assert.deepEqual(commitsOf(b, messageType.heartbeat), all);
        assert.deepEqual(commitsOf(a, messageType.appResp), all);
        assert.deepEqual(a.handler.gonePeers, [], "a peer that still connects must not be reported as gone");
        a.network.setPeers([fixture.peer(2n)]);
        await fixture.pass(100);
        assert.ok(isConnected(a, 2n));
        await b.network.close();
        await fixture.until(() => !isConnected(a, 2n), "the disconnection");
      });

      it("carry concurrent calls if only the receiving side can dial", async () => {
        const [a, b] = [await create(1n), await create(2n)];
        a.network.setPeers([fixture.movedPeer(2n)]);
        b.network.setPeers([fixture.peer(1n)]);
        for (const { network, handler } of [a, b]) network.start(handler);
        await fixture.until(() => isConnected(a, 2n) && isConnected(b, 1n), "connections in both directions");
        assert.notEqual(a.network.versionKnown(2n), undefined);
        b.handler.onCall = async (from, method, body) => Buffer.from(`${from} ${method} ${body.length}`);
        const responses: string[] = [];
        const sendCall = async (size: number): Promise<void> => {
          for (;;) {
            try {
              const response = await a.network.callPeer(2n, "ask", Buffer.alloc(size), 2_000);
              responses.push(Buffer.from(response).toString());
              return;
            } catch (error) {
              // This error guarantees that the call was not received, so it can be retried.
              assert.equal((error as RequestError).code, "timeoutConnectionLost");
              await fixture.pass(50);
            }
          }
        };
        await Promise.all(Array.from({ length: 20 }, (_, i) => sendCall(i * 1_000)));
        assert.deepEqual(responses.sort(), Array.from({ length: 20 }, (_, i) => `1 ask ${i * 1_000}`).sort());
      });

      it("have no start time if the peer is unknown", async () => {
        const [a] = await pair();
        assert.equal(a.network.connectedSinceMs(99n), undefined);
      });

      it("tell a removed member that it was removed, and send no such notice to the remaining member", async () => {
        const [a, b] = await pair();
        fixture.markRemoved(1n, 2n);
        a.network.setPeers([]);
        await fixture.until(() => b.handler.removals > 0, "the removal notice");
        await fixture.pass(200);
        assert.equal(a.handler.removals, 0);
      });
    });

    describe("snapshots", () => {
      it("arrive intact and are reported as sent only after the receiver has stored them", async () => {
        const [a, b] = await pair();
        const chunks = Array.from({ length: 20 }, (_, i) => Buffer.alloc(1 + i * 20_000, i));
        const state = new CountedState(chunks);
        const received: Buffer[] = [];
        let message: Message | undefined;
        let take: () => void = () => {};
        b.handler.onSnapshot = async (taken, stream) => {
          message = taken;
          for await (const chunk of stream) received.push(Buffer.from(chunk));
          await new Promise<void>((resolve) => {
            take = resolve;
          });
        };
        a.network.sendSnapshot(snapshotOf(1n, 2n), state);
        await fixture.until(() => received.length === chunks.length, "all chunks");
        await fixture.pass(50);
        assert.deepEqual(a.handler.sent, []);
        take();
        await fixture.until(() => a.handler.sent.length > 0, "the outcome");
        assert.deepEqual(a.handler.sent, [{ peer: 2n, succeeded: true }]);
        assert.deepEqual(plain(message!), plain(snapshotOf(1n, 2n)));
        assert.ok(Buffer.concat(received).equals(Buffer.concat(chunks)));
        assert.equal(state.closes, 1);
      });

      it("are sent successfully even if they contain no data", async () => {
        const [a] = await pair();
        const state = new CountedState([]);
        a.network.sendSnapshot(snapshotOf(1n, 2n), state);
        await fixture.until(() => a.handler.sent.length > 0, "the outcome");
        assert.deepEqual(a.handler.sent, [{ peer: 2n, succeeded: true }]);
        assert.equal(state.closes, 1);
      });

      it("fail on both sides if reading the sender's snapshot throws midway", async () => {
        const [a, b] = await pair();
        let failure: unknown;
        b.handler.onSnapshot = async (_message, stream) => {
          try {
            for await (const _ of stream);
          } catch (error) {
            failure = error;
            throw error;
          }
        };
        const state = new CountedState(
          (function* () {
            yield Buffer.alloc(100_000);
            throw new Error("the engine failed");
          })(),
        );
        a.network.sendSnapshot(snapshotOf(1n, 2n), state);
        await fixture.until(() => a.handler.sent.length > 0 && failure !== undefined, "the outcome");
        assert.deepEqual(a.handler.sent, [{ peer: 2n, succeeded: false }]);
        assert.ok(failure instanceof Error);
        assert.equal(state.closes, 1);
      });

      it("are reported as failed if the receiver cannot store them", async () => {
        const [a, b] = await pair();
        b.handler.onSnapshot = async () => {
          throw new Error("no space");
        };
        const state = new CountedState([Buffer.alloc(10)]);
        a.network.sendSnapshot(snapshotOf(1n, 2n), state);
        await fixture.until(() => a.handler.sent.length > 0, "the outcome");
        assert.deepEqual(a.handler.sent, [{ peer: 2n, succeeded: false }]);
        assert.equal(state.closes, 1);
      });

      it("are reported as failed asynchronously, and their data source is closed, if the peer is unknown", async () => {
        const [a] = await pair();
        const state = new CountedState([Buffer.alloc(10)]);
        a.network.sendSnapshot(snapshotOf(1n, 99n), state);
        assert.deepEqual(a.handler.sent, []);
        await fixture.until(() => a.handler.sent.length > 0, "the outcome");
        assert.deepEqual(a.handler.sent, [{ peer: 99n, succeeded: false }]);
        assert.equal(state.closes, 1);
      });

      it("are produced only a bounded number of bytes ahead of a receiver that is not reading", async () => {
        const [a, b] = await pair();
        const chunkBytes = 262_144;
        const chunkCount = Math.ceil((3 * fixture.snapshotBytesAheadMax) / chunkBytes);
        let produced = 0;
        const state = new CountedState(
          (function* () {
            for (; produced < chunkCount; produced++) yield Buffer.alloc(chunkBytes, produced);
          })(),
        );
        let resume: () => void = () => {};
        const paused = new Promise<void>((resolve) => {
          resume = resolve;
        });
        let taken = 0;
        b.handler.onSnapshot = async (_message, stream) => {
          for await (const _ of stream) {
            if (taken === 0) await paused;
            taken++;
          }
        };
        a.network.sendSnapshot(snapshotOf(1n, 2n), state);
        await fixture.until(() => produced > 1, "the first chunks");
        await fixture.pass(300);
        assert.ok(
          produced * chunkBytes <= fixture.snapshotBytesAheadMax,
          `${produced} chunks were produced before any was consumed`,
        );
        resume();
        await fixture.until(() => a.handler.sent.length > 0, "the outcome");
        assert.deepEqual(a.handler.sent, [{ peer: 2n, succeeded: true }]);
        assert.equal(taken, chunkCount);
      });

      it("are reported as failed, and their data source is closed, if the network shuts down during the transfer", async () => {
        const [a, b] = await pair();
        let isBegun = false;
        b.handler.onSnapshot = async (_message, stream) => {
          for await (const _ of stream) isBegun = true;
        };
        const state = new CountedState(
          (function* () {
            for (;;) yield Buffer.alloc(1_000);
          })(),
        );
        a.network.sendSnapshot(snapshotOf(1n, 2n), state);
        await fixture.until(() => isBegun, "the first chunk");
        await a.network.close();
        assert.deepEqual(a.handler.sent, [{ peer: 2n, succeeded: false }]);
        assert.equal(state.closes, 1);
      });
    });

    describe("calls", () => {
      const sendCall = (member: MemberUnderTest, peer: bigint, timeoutMs = 3_000): Promise<Uint8Array> => {
        const response = member.network.callPeer(peer, "greet", Buffer.from("hello"), timeoutMs);
        // The call may reject while the fixture advances time, before the test awaits it.
        response.catch(() => {});
        return response;
      };

      async function codeOf(call: Promise<Uint8Array>): Promise<string> {
        let code = "";
        call.then(
          () => {
            code = "none";
          },
          (error: unknown) => {
            assert.ok(error instanceof RequestError, String(error));
            code = error.code;
          },
        );
        await fixture.until(() => code !== "", "the call to end");
        return code;
      }

      it("resolve with the response of the other member", async () => {
        const [a, b] = await pair();
        b.handler.onCall = async (from, method, body) =>
          Buffer.from(`${from} ${method} ${Buffer.from(body)}`);
        let response = "";
        sendCall(a, 2n).then((bytes) => {
          response = Buffer.from(bytes).toString();
        });
        await fixture.until(() => response !== "", "the response");
        assert.equal(response, "1 greet hello");
      });

      it("reject with the RequestError that the other member threw", async () => {
        const [a, b] = await pair();
        for (const code of ["learnerNotReady", "notLeader", "tooManyRequests"] as const) {
          b.handler.onCall = async () => {
            throw new RequestError(code);
          };
          assert.equal(await codeOf(sendCall(a, 2n)), code);
        }
      });

      it('reject with "timeout" (unknown outcome) if the handler throws an unexpected error', async () => {
        const [a, b] = await pair();
        b.handler.onCall = async () => {
          throw Object.assign(new Error("a read failed"), { code: "EIO" });
        };
        assert.equal(await codeOf(sendCall(a, 2n)), "timeout");
      });

      it('reject with "timeout" (unknown outcome) if the response takes too long', async () => {
        const [a, b] = await pair();
        let isReceived = false;
        b.handler.onCall = () => {
          isReceived = true;
          return new Promise(() => {});
        };
        assert.equal(await codeOf(sendCall(a, 2n, 150)), "timeout");
        assert.ok(isReceived);
      });

      it('fail with the error "timeoutConnectionLost" if the peer is unknown or disconnected', async () => {
        const [a, b] = await pair();
        assert.equal(await codeOf(sendCall(a, 99n)), "timeoutConnectionLost");
        await b.network.close();
        await fixture.until(() => !isConnected(a, 2n), "the disconnection");
        assert.equal(await codeOf(sendCall(a, 2n)), "timeoutConnectionLost");
      });

      it('reject with "stopped" if they are pending when the network closes, or made afterwards', async () => {
        const [a, b] = await pair();
        let isReceived = false;
        b.handler.onCall = () => {
          isReceived = true;
          return new Promise(() => {});
        };
        const call = sendCall(a, 2n);
        await fixture.until(() => isReceived, "the call to arrive");
        const closed = a.network.close();
        assert.equal(await codeOf(call), "stopped");
        await closed;
        assert.equal(await codeOf(sendCall(a, 2n)), "stopped");
      });

      it("each receive the matching response when 100 RPCs to a peer run concurrently", async () => {
        const [a, b] = await pair();
        b.handler.onCall = async (_from, _method, body) => body;
        const responses: (string | undefined)[] = [];
        for (let i = 0; i < 100; i++) {
          a.network.callPeer(2n, "echo", Buffer.from(String(i)), 3_000).then((bytes) => {
            responses[i] = Buffer.from(bytes).toString();
          });
        }
        await fixture.until(
          () => responses.filter((each) => each !== undefined).length === 100,
          "all responses",
        );
        assert.deepEqual(
          responses,
          Array.from({ length: 100 }, (_, i) => String(i)),
        );
      });
    });
  });
}
