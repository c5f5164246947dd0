import assert from "node:assert/strict";
import {
  decodeCampaignResponse,
  decodeLeaderResponse,
  encodeCampaignRequest,
  encodeLeaderRequest,
  encodeProclaimRequest,
  encodeResignRequest,
  type LeaderKey,
} from "../../../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { grpcCode } from "../../../../../../src/lib/errors.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { startTestNode, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi } from "../../fake-call.ts";
import { hasKey } from "../../requests.ts";

const ELECTION = "/v3electionpb.Election";
const name = fromUtf8("primary");

describe("Election service", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node);
    for (const id of [0xa1n, 0xb2n]) await node.leases.grant(id, 100);
  });

  const campaign = async (lease: bigint, value: string): Promise<LeaderKey> => {
    const request = encodeCampaignRequest({ name, lease, value: fromUtf8(value) });
    const { leader } = decodeCampaignResponse(await api.call(`${ELECTION}/Campaign`, request));
    assert.ok(leader !== undefined);
    return leader;
  };
  const leaderNow = async () =>
    decodeLeaderResponse(await api.call(`${ELECTION}/Leader`, encodeLeaderRequest({ name }))).kv?.value;
  const proclaim = (leader: LeaderKey | undefined, value: string) =>
    api.call(`${ELECTION}/Proclaim`, encodeProclaimRequest({ leader, value: fromUtf8(value) }));
  const resign = (leader: LeaderKey | undefined) =>
    api.call(`${ELECTION}/Resign`, encodeResignRequest({ leader }));
  const rejection = (message: string) => ({ grpc: grpcCode.unknown, message });

  it("elects the first candidate, and the next one when the leader resigns", async () => {
    await assert.rejects(leaderNow(), rejection("election: no leader"));
    const first = await campaign(0xa1n, "n1");
    assert.deepEqual(first, { name, key: "primary/a1", rev: 2, lease: 0xa1n });
    const second = campaign(0xb2n, "n2");
    await until(() => hasKey(node, "primary/b2"));
    assert.equal(await leaderNow(), "n1");
    await resign(first);
    assert.equal((await second).key, "primary/b2");
    assert.equal(await leaderNow(), "n2");
  });

  it("does not elect a candidate whose lease ended while it was waiting", async () => {
    const first = await campaign(0xa1n, "n1");
    const second = campaign(0xb2n, "n2");
    await until(() => hasKey(node, "primary/b2"));
    await node.proposer.propose<"leaseRevoke">({ kind: "leaseRevoke", request: { id: 0xb2n } });
    const rejected = assert.rejects(second, rejection("election: session is expired"));
    await resign(first);
    await rejected;
  });

  it("lets only the current leader proclaim a new value", async () => {
    const leader = await campaign(0xa1n, "n1");
    await proclaim(leader, "moved");
    assert.equal(await leaderNow(), "moved");
    assert.deepEqual(
      await campaign(0xa1n, "again"),
      leader,
      "a repeated Campaign by the leader must act like Proclaim",
    );
    assert.equal(await leaderNow(), "again");
    await resign(leader);
    await resign(leader);
    await assert.rejects(proclaim(leader, "late"), rejection("election: not leader"));
    for (const call of [proclaim(undefined, "x"), resign(undefined)])
      await assert.rejects(call, rejection('"leader" field must be provided'));
  });

  it("reports every leader and value to an observer in order, even if it starts before the first leader", async () => {
    const stream = api.stream(`${ELECTION}/Observe`, encodeLeaderRequest({ name }));
    const values = () => stream.sent.map((message) => decodeLeaderResponse(message).kv?.value);
    const first = await campaign(0xa1n, "n1");
    await until(() => values().length === 1);
    await proclaim(first, "n1, later");
    const second = campaign(0xb2n, "n2");
    await until(() => values().length === 2);
    await resign(first);
    await second;
    await until(() => values().length === 3);
    assert.deepEqual(values(), ["n1", "n1, later", "n2"]);
    assert.equal(stream.ended, undefined);
    stream.context.cancel();
    await until(() => stream.ended !== undefined);
    assert.equal(node.watchHub.streamCount, 0);
  });

  it("does not accumulate cancel listeners on an observer as leaders change", async () => {
    const stream = api.stream(`${ELECTION}/Observe`, encodeLeaderRequest({ name }));
    for (let i = 1; i <= 20; i++) {
      const leader = await campaign(0xa1n, `${i}`);
      await until(() => stream.sent.length === i);
      await resign(leader);
    }
    assert.ok(stream.context.listeners < 5, `${stream.context.listeners} cancel listeners are registered`);
    stream.context.cancel();
  });

  it("queues few messages for a slow Observe client, and still delivers every update in order", async () => {
    const leader = await campaign(0xa1n, "0");
    const stream = api.stream(`${ELECTION}/Observe`, encodeLeaderRequest({ name }), false);
    await until(() => stream.queuedMessages === 1);
    for (let i = 1; i <= 300; i++) await proclaim(leader, String(i).padEnd(1_000));
    await until(() => stream.queuedMessages > 1);
    assert.ok(stream.queuedMessages < 100, `${stream.queuedMessages} messages`);
    await until(() => {
      stream.take();
      return stream.sent.length > 300;
    });
    const values = stream.sent.map((message) => Number(decodeLeaderResponse(message).kv?.value));
    assert.deepEqual(
      values,
      Array.from({ length: 301 }, (_, i) => i),
    );
    stream.context.cancel();
  });

  it("reports the next leader to an observer, even if the previous leader updated its value while the next one was already waiting", async () => {
    const first = await campaign(0xa1n, "A");
    const stream = api.stream(`${ELECTION}/Observe`, encodeLeaderRequest({ name }));
    const second = campaign(0xb2n, "B");
    await until(() => stream.sent.length === 1 && hasKey(node, "primary/b2"));
    await proclaim(first, "A2");
    await resign(first);
    await second;
    await until(() => stream.sent.length === 3);
    assert.deepEqual(
      stream.sent.map((message) => decodeLeaderResponse(message).kv?.value),
      ["A", "A2", "B"],
    );
    stream.context.cancel();
  });

  it("tells a lagging observer about every leader, including those that have already resigned", async () => {
    const first = await campaign(0xa1n, "A");
    const stream = api.stream(`${ELECTION}/Observe`, encodeLeaderRequest({ name }));
    await until(() => stream.sent.length === 1);
    const barrier = Promise.withResolvers<void>();
    node.reads.waitForReadIndex = () => barrier.promise;
    await resign(first);
    for (const value of ["B", "C"]) await resign(await campaign(0xb2n, value));
    barrier.resolve();
    await until(() => stream.sent.length === 3);
    assert.deepEqual(
      stream.sent.map((message) => decodeLeaderResponse(message).kv?.value),
      ["A", "B", "C"],
    );
    stream.context.cancel();
  });

  it("sends a lagging observer the current leader if the revisions that it missed have been compacted", async () => {
    const first = await campaign(0xa1n, "A");
    const stream = api.stream(`${ELECTION}/Observe`, encodeLeaderRequest({ name }));
    await until(() => stream.sent.length === 1);
    const barrier = Promise.withResolvers<void>();
    node.reads.waitForReadIndex = () => barrier.promise;
    await resign(first);
    const { rev } = await campaign(0xb2n, "B");
    await node.proposer.propose<"compaction">({
      kind: "compaction",
      request: { revision: rev, physical: false },
    });
    barrier.resolve();
    await until(() => stream.sent.length === 2);
    assert.equal(decodeLeaderResponse(stream.sent[1]!).kv?.value, "B");
    stream.context.cancel();
  });

  it("keeps the leader's key attached to its original lease, even if a Proclaim request names another lease", async () => {
    const leader = await campaign(0xa1n, "A");
    for (const lease of [0n, 0xb2n]) await proclaim({ ...leader, lease }, "A2");
    await node.proposer.propose<"leaseRevoke">({ kind: "leaseRevoke", request: { id: 0xa1n } });
    assert.equal(hasKey(node, leader.key), false);
  });

  it("does not create a key for a Proclaim request with revision 0", async () => {
    const leader = { name, key: fromUtf8("primary/a1"), rev: 0, lease: 0n };
    await assert.rejects(proclaim(leader, "A"), rejection("election: not leader"));
    assert.equal(hasKey(node, leader.key), false);
  });
});
