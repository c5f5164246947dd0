import assert from "node:assert/strict";
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { connect } from "node:net";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { HttpServer } from "../../../../../src/server/api/http/http-server.ts";
import { createMemory } from "../../../../support/client-memory.ts";
import { until } from "../../../../support/harness/polling.ts";

describe("An HTTP server that allows two requests in flight", () => {
  let endpoint: HttpServer;
  let port: number;
  let waiting: ServerResponse[];
  beforeEach(async () => {
    const clock = new SystemClock();
    waiting = [];
    endpoint = new HttpServer({
      listener: (req, res) => void (req.url === "/wait" ? waiting.push(res) : res.end()),
      address: { host: "127.0.0.1", port: 0 },
      tls: undefined,
      bodyBytesMax: 0,
      clock,
      log: silentLogger,
      memory: createMemory(clock, { bytesMax: 144_000 }),
    });
    port = await endpoint.listen();
  });
  afterEach(() => endpoint.close(0));

  function send(...paths: string[]) {
    const socket = connect(port, "127.0.0.1").on("error", () => {});
    socket.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: a\r\n\r\n`).join(""));
    return socket;
  }

  it("does not count finished requests toward that limit", async () => {
    const socket = send();
    for (let i = 0; i < 5; i++) {
      socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
      assert.match(String(await once(socket, "data")), /^HTTP\/1.1 200/);
    }
  });

  it("closes a connection on which a third request is pipelined", async () => {
    const socket = send("/wait", "/", "/").resume();
    await until(() => socket.closed);
    assert.equal(socket.bytesRead, 0);
  });

  it("responds with 503 to a request whose headers do not fit, but disconnects an EventSource so that it retries", async () => {
    const responseTo = async (accept: string): Promise<string> => {
      const socket = send();
      socket.write(`GET / HTTP/1.1\r\nHost: a\r\nAccept: ${accept}\r\nX: ${"x".repeat(20_000)}\r\n\r\n`);
      return (await socket.toArray()).join("");
    };
    assert.match(await responseTo("*/*"), /^HTTP\/1.1 503/);
    assert.equal(await responseTo("text/event-stream"), "");
  });

  it("counts incomplete headers", async () => {
    const socket = send().resume();
    socket.write(`GET / HTTP/1.1\r\nX: ${"x".repeat(60_000)}`);
    await until(() => socket.closed);
    assert.equal(socket.bytesRead, 0);
  });

  it("makes room for a third client's request by closing the connection whose request has been pending longest", async () => {
    const oldest = send("/wait").resume();
    await until(() => waiting.length === 1);
    send("/wait");
    await until(() => waiting.length === 2);
    assert.equal((await fetch(`http://127.0.0.1:${port}/`)).status, 200);
    await until(() => oldest.closed);
    assert.equal(waiting[1]?.destroyed, false);
  });
});
