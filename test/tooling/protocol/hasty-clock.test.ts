import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectTcp, createServer, type Socket } from "node:net";
import { HastyClock } from "../../protocol/hostile/fast-clock.ts";

const LIMIT_MS = 10_000;
const HASTE = 100;

describe("the hasty clock of the wire tools", () => {
  it("lets a process that was held up past a limit read first what had come in time", async () => {
    const clock = new HastyClock(HASTE);
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as { port: number };
    const client = connectTcp(port, "127.0.0.1");
    const [socket] = (await once(server, "connection")) as [Socket];
    const first = new Promise((resolve) => {
      clock.after(LIMIT_MS, () => resolve("the limit"));
      socket.once("data", () => resolve("the data"));
    });
    client.write("in time");
    holdUp((2 * LIMIT_MS) / HASTE);
    const came = await first;
    client.destroy();
    server.close();
    assert.equal(came, "the data");
  });

  it("comes to the limit all the same, and not when it is cancelled", async () => {
    const clock = new HastyClock(HASTE);
    const fired: string[] = [];
    clock.after(LIMIT_MS / 2, () => fired.push("cancelled")).cancel();
    const late = clock.after(LIMIT_MS, () => fired.push("cancelled later"));
    setTimeout(() => late.cancel(), LIMIT_MS / HASTE / 4);
    const hold = clock.holdProcess();
    await new Promise<void>((resolve) => clock.after(2 * LIMIT_MS, resolve));
    hold.cancel();
    assert.deepEqual(fired, []);
  });
});

function holdUp(forMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, forMs);
}
