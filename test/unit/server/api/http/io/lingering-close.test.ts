import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { limits } from "../../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { HttpServer } from "../../../../../../src/server/api/http/index.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { TestClock } from "../../../../../support/harness/test-clock.ts";

describe("An HTTP connection whose last response ends before the request", () => {
  const bodyBytesMax = 100_000;
  let clock: TestClock;
  let server: HttpServer;
  let client: Socket;
  /** The server's socket, once for each request that has run. */
  let served: Socket[];

  /** Sends only the headers of a request, and waits for the whole rejection. Returns the server's socket. */
  async function rejected(bodyBytes: number): Promise<Socket> {
    clock = new TestClock();
    served = [];
    server = new HttpServer({
      listener: (req, res) => {
        served.push(req.socket);
        res.writeHead(401, { Connection: "close" }).end();
      },
      address: { host: "127.0.0.1", port: 0 },
      tls: undefined,
      bodyBytesMax,
      memory: createMemory(),
      clock,
      log: silentLogger,
    });
    client = connect({ port: await server.listen(), host: "127.0.0.1", allowHalfOpen: true });
    client.on("error", () => {}).write(`POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${bodyBytes}\r\n\r\n`);
    const [[response]] = await Promise.all([once(client, "data"), once(client, "end")]);
    assert.match(String(response), /^HTTP\/1\.1 401 /);
    assert.equal(served[0]?.destroyed, false);
    return served[0] as Socket;
  }

  const closed = (socket: Socket) => until(() => socket.destroyed, "the server closes the socket", 5_000);

  afterEach(async () => {
    client.destroy();
    await server.close(0);
  });

  it("closes once the whole body has been read", async () => {
    const socket = await rejected(bodyBytesMax);
    client.write(Buffer.alloc(bodyBytesMax));
    await closed(socket);
    assert.equal(socket.bytesRead, client.bytesWritten);
  });

  it("does not run a request that follows the body", async () => {
    const socket = await rejected(1);
    client.write("xGET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await closed(socket);
    assert.equal(served.length, 1);
  });

  it("closes once the body exceeds the size limit", async () => {
    const socket = await rejected(10 * bodyBytesMax);
    client.write(Buffer.alloc(bodyBytesMax + 1));
    await closed(socket);
  });

  it("closes after rejectedUploadMsMax if the body does not arrive", async () => {
    const socket = await rejected(1);
    await clock.advance(limits.rejectedUploadMsMax);
    assert.ok(socket.destroyed);
  });
});
