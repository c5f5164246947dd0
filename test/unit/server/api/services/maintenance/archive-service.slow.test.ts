import assert from "node:assert/strict";
import {
  decodeFollowResponse,
  encodeFollowRequest,
  type FollowResponse,
} from "../../../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { grpcCode, type StatusError } from "../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { type MethodTableOptions, SpillFiles } from "../../../../../../src/server/api/index.ts";
import { type AuthChange, authChange, memberItself } from "../../../../../../src/server/auth/index.ts";
import type { MemberNode } from "../../../../../../src/server/node/index.ts";
import { put, type ScriptedCluster } from "../../../../../simulation/members/scripted-cluster.ts";
import { Recording, startCluster } from "../../../../../support/archive/recording.ts";
import { FakeApi, type FakeStream } from "../../fake-call.ts";

const PATH = "/metastorepb.Archive/Follow";
const TOKEN_KEY = "the key that signs tokens";

describe("The Archive.Follow RPC", () => {
  let cluster: ScriptedCluster;
  let node: MemberNode;

  beforeEach(async () => {
    cluster = await startCluster(1);
    node = cluster.leader.node;
  });

  function open(
    checkpointIntervalMs = 1_000,
    isReading = true,
    options: Partial<MethodTableOptions> = {},
  ): FakeStream {
    const request = encodeFollowRequest({ position: undefined, checkpointIntervalMs });
    return new FakeApi(node, { clock: cluster.clock, ...options }).stream(PATH, request, isReading);
  }

  const eventsOf = (stream: FakeStream): FollowResponse[] =>
    stream.sent.map((each) => decodeFollowResponse(each));
  const countOf = (stream: FakeStream, kind: FollowResponse["kind"]): number =>
    eventsOf(stream).filter((event) => event.kind === kind).length;
  const change = (auth: AuthChange) =>
    cluster.settle(node.proposer.propose({ kind: "auth", change: auth }, memberItself));

  async function enableAuth(): Promise<void> {
    await change(authChange("userAdd", { name: "root", passwordHash: "hash" }));
    await change(authChange("userGrantRole", { name: "root", role: "root" }));
    await change(authChange("enable", { tokenKey: fromUtf8(TOKEN_KEY) }));
  }

  /** Opens a stream whose client reads nothing of a large base, and then compacts the store. */
  async function stallAndCompact(options: Partial<MethodTableOptions>): Promise<FakeStream> {
    for (let i = 0; i < 12; i++) await cluster.settle(put(cluster.leader, "k", "v".repeat(300_000)));
    const stream = open(1_000, false, options);
    await cluster.until(() => stream.queuedMessages > 0);
    await cluster.settle(put(cluster.leader, "k"));
    node.kv.compact(node.kv.currentRevision);
    return stream;
  }

  it("sends a base, then entries in batches, and checkpoints at the requested interval within its bounds", async () => {
    const [fastest, usual, slowest] = [open(1), open(0), open(1e12)] as const;
    await cluster.until(() => countOf(usual, "checkpoint") === 1);
    for (let i = 0; i < 3; i++) await cluster.settle(put(cluster.leader, "k"));
    await cluster.pass(600);
    const kinds = new Set(eventsOf(usual).map(({ kind }) => kind));
    assert.deepEqual([...kinds], ["baseStart", "baseData", "baseEnd", "checkpoint", "entries"]);
    assert.equal(countOf(usual, "entries"), 1);
    assert.ok(countOf(fastest, "checkpoint") <= 8);
    fastest.context.cancel();
    cluster.stepMs = 500;
    await cluster.pass(limits.checkpointMsMax + 2_000);
    assert.equal(countOf(slowest, "checkpoint"), 2);
    assert.ok(countOf(usual, "checkpoint") >= 10);
  });

  it("writes an audit record before it sends any data, and another when it ends", async () => {
    const records: Record<string, unknown>[] = [];
    const stream = open(1_000, true, { auditLog: { write: (record) => void records.push(record) } });
    await cluster.until(() => stream.sent.length > 0);
    assert.equal(records.length, 1);
    stream.context.cancel();
    assert.deepEqual(
      records.map(({ msg, started, code }) => [msg, started ?? code]),
      [
        [PATH, true],
        [PATH, "Canceled"],
      ],
    );
  });

  it("serves at most archiveReadersMax streams, and frees the place of one that is cancelled", async () => {
    const streams = Array.from({ length: limits.archiveReadersMax + 1 }, () => open());
    await cluster.pass(100);
    assert.equal((streams.pop()!.ended as StatusError).grpc, grpcCode.resourceExhausted);
    assert.ok(streams.every(({ ended }) => ended === undefined));
    streams[0]!.context.cancel();
    await cluster.pass(10);
    const next = open();
    await cluster.until(() => countOf(next, "checkpoint") > 0);
  });

  it("ends a stream without credentials before it sends the entry that enables authentication", async () => {
    const stream = open();
    await cluster.until(() => countOf(stream, "checkpoint") > 0);
    await enableAuth();
    const enabledIndex = node.appliedIndex;
    await cluster.until(() => stream.ended !== undefined);
    assert.match(String(stream.ended), /user name is empty/);
    assert.ok(
      eventsOf(stream).every((event) => event.kind !== "entries" || event.position.index < enabledIndex),
    );
  });

  it("gives even root neither a base nor an entry with the key that signs tokens", async () => {
    const [before, after] = [new Recording(), new Recording()];
    void before.follow(node);
    await cluster.until(() => before.hasCaughtUpWith(node));
    await enableAuth();
    void after.follow(node);
    await cluster.until(() => before.hasCaughtUpWith(node) && after.hasCaughtUpWith(node));
    for (const bytes of [Buffer.concat(before.entries.map(({ data }) => data)), Buffer.concat(after.base)])
      assert.deepEqual([bytes.includes("hash"), bytes.includes(TOKEN_KEY)], [true, false]);
  });

  it("lets a compaction finish while the client reads nothing of the base, and aborts the stream after a minute", async () => {
    const spillFiles = new SpillFiles(cluster.leader.fs, "/spill", async () => 2 ** 40, silentLogger);
    const stream = await stallAndCompact({ spillFiles });
    await cluster.settle(node.kv.compactionFinished(), limits.backupHoldMsMax + 2_000);
    assert.equal(stream.ended, undefined);
    assert.ok(stream.queuedBytes < 1_000_000);
    cluster.stepMs = 1_000;
    await cluster.until(() => stream.ended !== undefined, limits.backupStallMsMax + 1_000);
    assert.equal((stream.ended as unknown as StatusError).grpc, grpcCode.aborted);
  });

  it("aborts a base that cannot be buffered on disk as soon as writes would wait for the compaction", async () => {
    const stream = await stallAndCompact({});
    await cluster.pass(limits.backupHoldMsMax + 500);
    assert.equal(stream.ended, undefined);
    Object.assign(node.settings, { quotaBytes: node.usedBytes });
    await cluster.settle(node.kv.compactionFinished(), 1_000);
    assert.match(String(stream.ended), /delays a compaction/);
  });

  it("ends its streams when the member begins to stop, and leaves that of a stalled client for the transport to reset", async () => {
    const [reading, stalled] = [open(), open(1_000, false)];
    await cluster.until(() => countOf(reading, "checkpoint") > 0);
    node.archiveFeed.stop();
    const late = open();
    await cluster.pass(10);
    for (const stream of [reading, late]) assert.match(String(stream.ended), /server stopped/);
    assert.equal(stalled.ended, undefined);
  });
});
