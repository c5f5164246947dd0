// Measures the throughput and CPU cost of the peer transport. Both members run in one process, so each result
// covers sending and receiving.
//
// Usage: `node bench/micro/peer-bench.ts [seconds per case]`

import { SystemClock } from "../../src/lib/clock.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { noMetrics } from "../../src/lib/metrics/metrics.ts";
import { createPrng } from "../../src/lib/prng.ts";
import { type PeerHandler, unknownIdentityInfo } from "../../src/server/node/index.ts";
import { createPeerNetwork, PeerMetrics, type SocketPeerNetwork } from "../../src/server/peer/index.ts";
import { type Entry, emptyConfState, type Message, messageType } from "../../src/server/raft/index.ts";
import { peerConfig } from "../../test/support/peer-config.ts";

const durationMs = Number(process.argv[2] ?? 3) * 1_000;
const nothing = (): void => {};

class Receiver implements PeerHandler {
  received = 0;
  onReceived: () => void = nothing;
  onSnapshotSent: () => void = nothing;
  receive(messages: readonly Message[]): void {
    this.received += messages.length;
    this.onReceived();
  }
  async receiveSnapshot(_message: Message, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const _ of chunks);
  }
  unreachable(): void {}
  peerExited(): void {}
  snapshotSent(): void {
    this.onSnapshotSent();
  }
  async handleCall(_from: bigint, _method: string, body: Uint8Array): Promise<Uint8Array> {
    return body;
  }
  mustStop(): void {}
}

async function member(id: bigint): Promise<{ network: SocketPeerNetwork; handler: Receiver }> {
  const network = await createPeerNetwork({
    identity: { memberId: id, clusterId: 1n },
    config: peerConfig(),
    isIdFromFlags: true,
    tls: undefined,
    clock: new SystemClock(),
    prng: createPrng(1),
    log: silentLogger,
    serverVersion: "3.7.0",
    versionKnown: 1,
    status: () => ({
      members: () => [],
      isRemoved: () => false,
      clusterVersion: 0,
      identityInfo: unknownIdentityInfo,
      isHealthy: true,
      hasLeaderContact: true,
    }),
    metrics: new PeerMetrics(noMetrics, 0n, 100),
  });
  return { network, handler: new Receiver() };
}

function app(index: number, entryCount: number, entryBytes: number): Message {
  const entries: Entry[] = Array.from({ length: entryCount }, (_, i) => ({
    term: 3,
    index: index + i,
    type: 0,
    data: Buffer.alloc(entryBytes, 120),
  }));
  return { ...plain, type: messageType.app, index, logTerm: 3, entries };
}

const plain: Message = {
  type: messageType.heartbeat,
  to: 0x8e9e05c52164694dn,
  from: 0xcdf818194e3a8c32n,
  term: 3,
  logTerm: 0,
  index: 0,
  entries: [],
  commit: 123_456,
  reject: false,
  rejectHint: 0,
  readTerm: 0,
  context: Buffer.alloc(0),
  hardState: undefined,
  snapshot: undefined,
  responses: [],
};

const a = await member(plain.from);
const b = await member(plain.to);
a.network.setPeers([{ id: plain.to, peerUrls: [`http://127.0.0.1:${b.network.ports[0]}`] }]);
b.network.setPeers([{ id: plain.from, peerUrls: [`http://127.0.0.1:${a.network.ports[0]}`] }]);
a.network.start(a.handler);
b.network.start(b.handler);
while (a.network.connectedSinceMs(plain.to) === undefined)
  await new Promise((resolve) => setTimeout(resolve, 5));

/** Sends messages in batches of `batchSize`, keeping `outstanding` messages in flight. */
async function run(
  label: string,
  make: (i: number) => Message,
  batchSize: number,
  outstanding: number,
): Promise<void> {
  let sent = 0;
  const start = b.handler.received;
  const fill = (): void => {
    while (sent - (b.handler.received - start) < outstanding) {
      const batch: Message[] = [];
      for (let i = 0; i < batchSize; i++) batch.push(make(sent++));
      a.network.send(batch);
    }
  };
  const cpu = process.cpuUsage();
  const startMs = performance.now();
  b.handler.onReceived = () => {
    if (performance.now() - startMs < durationMs) fill();
  };
  fill();
  while (b.handler.received - start < sent || performance.now() - startMs < durationMs) {
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  const ms = performance.now() - startMs;
  const { user, system } = process.cpuUsage(cpu);
  console.log(
    `${label}: ${Math.round((sent / ms) * 1_000)} messages/s, ${((user + system) / sent).toFixed(2)} us CPU per message`,
  );
}

await run("warm-up", (i) => app(i, 3, 100), 1, 64);
await run("3 entries of 100 bytes, batches of 1, 1 in flight", (i) => app(i, 3, 100), 1, 1);
await run("3 entries of 100 bytes, batches of 1, 64 in flight", (i) => app(i, 3, 100), 1, 64);
await run("3 entries of 100 bytes, batches of 16, 64 in flight", (i) => app(i, 3, 100), 16, 64);
await run("100 entries of 300 bytes, batches of 1, 8 in flight", (i) => app(i, 100, 300), 1, 8);
await run("heartbeats, batches of 1, 64 in flight", () => plain, 1, 64);

{
  const cpu = process.cpuUsage();
  const startMs = performance.now();
  let calls = 0;
  const callRepeatedly = async (): Promise<void> => {
    while (performance.now() - startMs < durationMs) {
      await a.network.callPeer(plain.to, "echo", Buffer.alloc(20), 5_000);
      calls++;
    }
  };
  await Promise.all(Array.from({ length: 8 }, callRepeatedly));
  const { user, system } = process.cpuUsage(cpu);
  console.log(
    `calls of 20 bytes, 8 at a time: ${Math.round(calls / ((performance.now() - startMs) / 1_000))}/s, ` +
      `${((user + system) / calls).toFixed(0)} us CPU per call`,
  );
}

{
  const chunks = 800;
  const chunk = Buffer.alloc(262_144, 7);
  const cpu = process.cpuUsage();
  const startMs = performance.now();
  const metadata = { confState: emptyConfState, index: 5, term: 3 };
  const snapshot = { metadata, data: Buffer.alloc(0) };
  await new Promise<void>((resolve) => {
    a.handler.onSnapshotSent = resolve;
    const state = { chunks: Array.from({ length: chunks }, () => chunk), close: nothing };
    a.network.sendSnapshot({ ...plain, type: messageType.snap, snapshot }, state);
  });
  const seconds = (performance.now() - startMs) / 1_000;
  const { user, system } = process.cpuUsage(cpu);
  const megabytes = (chunks * chunk.length) / 1_048_576;
  console.log(
    `a snapshot of ${megabytes} MiB: ${Math.round(megabytes / seconds)} MiB/s, ` +
      `${((user + system) / 1_000 / megabytes).toFixed(1)} ms CPU per MiB`,
  );
}
await Promise.all([a.network.close(), b.network.close()]);
