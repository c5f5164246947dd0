import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { limits } from "../../../../../../src/lib/limits.ts";
import { requestCapacityOf } from "../../../../../support/client-memory.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("The memory for HTTP request bodies", () => {
  it("aborts stalled uploads when together they exceed the limit, so that a fast upload still succeeds", async () => {
    const fixture = await HttpFixture.start({ clientBytes: limits.clientBytesMin });
    const part = Buffer.alloc(1_500_000, "x");
    const count = Math.ceil((1.3 * requestCapacityOf(fixture.memory)) / part.length);
    const sockets: Socket[] = [];
    const responses: string[] = [];
    const pool = fixture.memory.requests;
    const recordArrival = pool.recordArrival.bind(pool);
    let arrivedBytes = 0;
    pool.recordArrival = (hold, bytes) => {
      arrivedBytes += bytes;
      recordArrival(hold, bytes);
    };
    for (let i = 1; i <= count; i++) {
      const socket = connect(fixture.port, "127.0.0.1");
      sockets.push(socket);
      socket.on("error", () => undefined).on("data", (response) => responses.push(String(response)));
      await once(socket, "connect");
      socket.write(`PUT /slow HTTP/1.1\r\nHost: x\r\nContent-Length: ${part.length + 1}\r\n\r\n`);
      socket.write(part);
      // An upload is stalled only once the server has read it from the socket's buffer.
      await until(() => arrivedBytes === i * part.length);
    }
    const quick = await fixture.call("PUT", "/quick", { body: part });
    await until(() => responses.length > 0);
    for (const socket of sockets) socket.destroy();
    await fixture.stop();
    assert.equal(quick.status, 204);
    assert.ok(
      responses.length > 0 && responses.length < count,
      `${responses.length} of ${count} uploads were evicted`,
    );
    for (const response of responses)
      assert.match(response, /^HTTP\/1.1 503 [\s\S]*too many request bodies are being uploaded/);
  });
});
