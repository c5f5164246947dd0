import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { connect, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { setImmediate as turnEnd } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { Listeners } from "../../../../../src/server/api/transport/listener.ts";
import { transportOptions } from "../../../../contract/transport-fixture.ts";
import { settleIo } from "../../../../support/harness/polling.ts";
import { abandonHandshake } from "../../../tls/tls-fixture.ts";

const tlsFile = (name: string): Buffer =>
  readFileSync(new URL(`../../../../support/fixtures/tls/${name}`, import.meta.url));

describe("The listener of a TLS port", () => {
  const cert = tlsFile("localhost.cert.pem");
  const tls = {
    rules: { isClientCertRequired: false },
    material: { cert, key: tlsFile("localhost.key.pem") },
  };

  for (const acceptsPlaintext of [false, true]) {
    it(`closes a connection with an unfinished TLS handshake when the server stops listening${acceptsPlaintext ? ", on a port that also serves plain text" : ""}`, async () => {
      const listeners = new Listeners({ ...transportOptions, tls, acceptsPlaintext }, () => {});
      const client = await abandonHandshake(await listeners.listen());
      listeners.stopAccepting();
      // A destroyed socket closes in the next iteration of the event loop, long before the handshake would time out.
      for (let i = 0; i < 3; i++) await turnEnd();
      client.destroy();
      assert.equal(listeners.openConnections, 0);
    });
  }

  it("removes the event handlers from a closed socket, so that they can be garbage-collected", async () => {
    let notify: (socket: Socket) => void = () => {};
    const accepted = new Promise<Socket>((resolve) => {
      notify = resolve;
    });
    const listeners = new Listeners({ ...transportOptions, tls }, (socket) => notify(socket));
    const port = await listeners.listen();
    const client = connectTls({ port, host: "127.0.0.1", servername: "localhost", ca: cert });
    client.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    const socket = await accepted;
    const seen: string[] = [];
    socket.on("data", () => {});
    socket.on("close", () => seen.push("close"));
    client.destroy();
    // The connection is reset if the client has not read its session tickets yet.
    await new Promise((resolve) => socket.once("close", resolve));
    await turnEnd();
    listeners.stopAccepting();
    assert.deepEqual(seen, ["close"]);
    assert.deepEqual(socket.eventNames(), ["error"]);
    socket.emit("error", new Error("a late error must not crash the process"));
  });
});

describe("An HTTP/1.1 connection on the gRPC port", () => {
  it("is not read faster than its handler consumes the request body", async () => {
    let notify: (request: IncomingMessage) => void = () => {};
    const received = new Promise<IncomingMessage>((resolve) => {
      notify = resolve;
    });
    const server = createServer((request) => {
      request.on("data", () => request.pause());
      notify(request);
    });
    const onHttp1 = (socket: Duplex) => server.emit("connection", socket);
    const listeners = new Listeners({ ...transportOptions, onHttp1 }, () => {});
    const client = connect(await listeners.listen(), "127.0.0.1");
    const piece = Buffer.concat([Buffer.from("4000\r\n"), Buffer.alloc(0x4000), Buffer.from("\r\n")]);
    client.write("POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n");
    client.write(Buffer.concat(Array(2_000).fill(piece)));
    const request = await received;
    await settleIo();
    const keptBytes = request.readableLength;
    client.destroy();
    listeners.closeConnections();
    listeners.stopAccepting();
    assert.ok(keptBytes < 1 << 20, `${keptBytes} bytes wait to be read`);
  });
});
