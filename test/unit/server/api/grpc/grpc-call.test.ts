import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { frameFlag } from "../../../../../src/server/api/grpc/http2/frames.ts";
import { defaultConfig } from "../../../../../src/server/config/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { createMemory } from "../../../../support/client-memory.ts";
import { until } from "../../../../support/harness/polling.ts";
import { callOf, dataFrame, headersFrame, messageOf, requestFields, resetFrame } from "./frame-peer.ts";
import { echoed, nothing, opened } from "./http2/connection-fixture.ts";

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const streams = [1, 3, 5, 7, 9];

describe("A gRPC call whose admission is pending", () => {
  it("reaches its handler only after it has been admitted", async () => {
    const peer = opened();
    assert.deepEqual(peer.send(callOf(1, "Checked", nothing)), []);
    peer.admissions[0]?.();
    await settle();
    assert.deepEqual(peer.read(), echoed(1));
  });

  it("counts toward the connection's limit on streams after the client has reset it", async () => {
    const peer = opened({ config: defaultConfig({ concurrentStreamsMax: 2 }) });
    for (const stream of [1, 3, 5]) peer.send(callOf(stream, "Checked", nothing), resetFrame(stream));
    assert.equal(peer.admissions.length, 2);
    for (const admit of peer.admissions) admit();
    await settle();
    assert.deepEqual(peer.send(callOf(7, "Echo", nothing)), echoed(7));
  });
});

describe("Large gRPC requests that are slow to handle", () => {
  const large = Buffer.alloc(5_000);

  it("are handled one per event-loop iteration if they are completed together", () => {
    const peer = opened();
    const message = messageOf(large);
    for (const stream of streams)
      peer.send(headersFrame(stream, requestFields("/t.T/Slow")), dataFrame(stream, message.subarray(0, -1)));
    const startMs = peer.clock.nowMs();
    const ends = streams.map((stream) => dataFrame(stream, message.subarray(-1), frameFlag.endStream));
    peer.socket.emit("data", Buffer.concat(ends));
    assert.equal(peer.clock.nowMs() - startMs, 100);
    const responses = streams.flatMap(() => peer.read());
    assert.deepEqual(
      responses,
      streams.flatMap((stream) => echoed(stream)),
    );
  });

  it("are handled one per event-loop iteration if they are compressed", async () => {
    const peer = opened();
    const message = messageOf(gzipSync(large));
    message[0] = 1;
    const startMs = peer.clock.nowMs();
    for (const stream of streams)
      peer.send(
        headersFrame(stream, requestFields("/t.T/Slow", "grpc-encoding", "gzip")),
        dataFrame(stream, message, frameFlag.endStream),
      );
    for (const [handled] of streams.entries()) {
      await until(() => peer.clock.nowMs() - startMs > 100 * handled);
      await settle();
      assert.equal(peer.clock.nowMs() - startMs, 100 * (handled + 1));
      peer.read();
    }
  });
});

describe("A compressed gRPC request of an anonymous client, with authentication enabled", () => {
  it("holds no memory for decompression while its handler waits", async () => {
    const memory = createMemory(new SimClock(), { isAuthEnabled: () => true });
    const peer = opened({ memory });
    const message = messageOf(gzipSync(Buffer.alloc(3_000)));
    message[0] = 1;
    const head = headersFrame(1, requestFields("/t.T/Late", "grpc-encoding", "gzip"));
    peer.send(head, dataFrame(1, message, frameFlag.endStream));
    await until(() => peer.late.length === 1);
    const heldBytes = (use: string) => memory.uses.find(({ name }) => name === use)?.bytes;
    assert.deepEqual([heldBytes("decompression"), heldBytes("requests")], [0, 3_000]);
  });
});
