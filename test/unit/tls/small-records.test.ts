import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer } from "node:tls";
import { SystemClock } from "../../../src/lib/clock.ts";
import { queueHandshakes } from "../../../src/tls/handshake-queue.ts";
import { certificate } from "./tls-fixture.ts";

describe("A TLS connection that sends thousands of small records", () => {
  it("delivers a few small chunks per event-loop iteration, and all bytes in order before it ends", async () => {
    const content = Buffer.from(Array.from({ length: 1_000_000 }, (_, i) => i % 251));
    const chunks: Buffer[] = [];
    let countInIteration = 0;
    let countMax = 0;
    const server = createServer(await certificate("localhost"), (socket) => {
      socket.on("end", () => server.close());
      socket.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        // Node 26 joins records itself. The servers read large chunks in time slices.
        if (chunk.length >= 8_192) return;
        if (countInIteration++ === 0) setImmediate(() => (countInIteration = 0));
        countMax = Math.max(countMax, countInIteration);
      });
    });
    await once(queueHandshakes(server, new SystemClock(), 60_000).listen(0, "127.0.0.1"), "listening");
    const client = connect((server.address() as AddressInfo).port, "127.0.0.1", {
      rejectUnauthorized: false,
    });
    await once(client, "secureConnect");
    client.setMaxSendFragment(512);
    client.resume().end(content);
    await once(server, "close");
    assert.ok(Buffer.concat(chunks).equals(content));
    assert.ok(countMax <= 10, `${countMax} small chunks in one iteration`);
  });
});
