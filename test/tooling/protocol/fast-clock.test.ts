import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectTcp, createServer, type Socket } from "node:net";
import { FastClock } from "../../protocol/hostile/fast-clock.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";

const LIMIT_MS = 10_000;
const SPEEDUP = 100;

describe("FastClock (a sped-up clock for tests)", () => {
  it("fires an overdue timer only after socket data that arrived in time has been delivered", async () => {
    const clock = new FastClock(SPEEDUP);
    const server = createServer();
    const port = await listenOnLoopback(server);
    const client = connectTcp(port, "127.0.0.1");
    const [socket] = (await once(server, "connection")) as [Socket];
    const first = new Promise((resolve) => {
      clock.after(LIMIT_MS, () => resolve("the limit"));
      socket.once("data", () => resolve("the data"));
    });
    client.write("in time");
    blockProcess((2 * LIMIT_MS) / SPEEDUP);
    const came = await first;
    client.destroy();
    server.close();
    assert.equal(came, "the data");
  });

  it("fires a timer unless the timer is cancelled first", async () => {
    const clock = new FastClock(SPEEDUP);
    const fired: string[] = [];
    clock.after(LIMIT_MS / 2, () => fired.push("cancelled")).cancel();
    const late = clock.after(LIMIT_MS, () => fired.push("cancelled later"));
    setTimeout(() => late.cancel(), LIMIT_MS / SPEEDUP / 4);
    const hold = clock.holdProcess();
    await new Promise<void>((resolve) => clock.after(2 * LIMIT_MS, resolve));
    hold.cancel();
    assert.deepEqual(fired, []);
  });
});

function blockProcess(forMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, forMs);
}
