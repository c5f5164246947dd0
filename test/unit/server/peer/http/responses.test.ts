import assert from "node:assert/strict";
import { createServer, type Server } from "node:http";
import { Duplex } from "node:stream";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { jsonResponse, send, sendRaw, textResponse } from "../../../../../src/server/peer/http/responses.ts";
import { until } from "../../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { rawConnection, rawRequest } from "../peer-fixture.ts";

describe("The HTTP response writer of the peer port", () => {
  let server: Server | undefined;
  afterEach(() => {
    server?.closeAllConnections();
    server?.close();
  });

  async function startServer(reply: Parameters<typeof send>[2]): Promise<string> {
    const opened = createServer((request, response) => {
      request.on("error", () => {});
      send(request, response, reply, new SystemClock());
      // A second response to the same request must be ignored.
      send(request, response, textResponse(500, "again"), new SystemClock());
    });
    server = opened;
    return `http://127.0.0.1:${await listenOnLoopback(opened)}`;
  }

  it("sets Content-Type and Content-Length, and keeps the connection open", async () => {
    const url = await startServer(jsonResponse(200, '{"ä":1}', { "X-More": "yes" }));
    const connection = await rawConnection(url);
    for (let i = 1; i <= 2; i++) {
      connection.socket.write("GET / HTTP/1.1\r\nHost: x\r\n\r\n");
      await until(
        () => connection.received.toString().split("HTTP/1.1 200 OK").length === i + 1,
        "a response",
      );
    }
    const text = connection.received.toString();
    assert.match(text, /Content-Type: application\/json\r\n/);
    assert.match(text, /X-More: yes\r\nContent-Type: application\/json\r\nContent-Length: 8\r\n/);
    connection.socket.destroy();
  });

  it("sends no body or Content-Length with status 204", async () => {
    const url = await startServer({ status: 204, headers: {}, body: "" });
    const reply = await rawRequest(url, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n");
    assert.match(reply, /^HTTP\/1\.1 204 No Content\r\n/);
    assert.ok(reply.endsWith("\r\n\r\n") && !/content-length/i.test(reply));
  });

  it("delivers the response to a client that is still sending, then closes the connection", async () => {
    const url = await startServer(textResponse(412, "not here"));
    const connection = await rawConnection(url);
    connection.socket.write("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100000000\r\n\r\n");
    const feeding = setInterval(() => connection.socket.write(Buffer.alloc(10_000)), 20);
    try {
      await until(() => connection.isClosed, "the connection is closed");
    } finally {
      clearInterval(feeding);
    }
    assert.match(connection.received.toString(), /^HTTP\/1\.1 412 [\s\S]*not here\n$/);
  });

  it("writes a valid HTTP response to a raw socket and closes it", async () => {
    const written: Buffer[] = [];
    const socket = new Duplex({
      read() {},
      write(chunk: Buffer, _encoding, done) {
        written.push(chunk);
        done();
      },
    });
    sendRaw(socket, textResponse(404, "gone", { Allow: "GET" }));
    await until(() => socket.destroyed, "closed");
    assert.equal(
      Buffer.concat(written).toString(),
      "HTTP/1.1 404 Not Found\r\nAllow: GET\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 5\r\n" +
        "Connection: close\r\n\r\ngone\n",
    );
  });
});
