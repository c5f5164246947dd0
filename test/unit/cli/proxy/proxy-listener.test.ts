import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import {
  ProxyListener,
  type ProxyTls,
  proxyConnectionsMax,
} from "../../../../src/cli/proxy/proxy-listener.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { canRenegotiate, certificate } from "../../tls/tls-fixture.ts";

const { cert, key } = await certificate("proxy");
const tls: ProxyTls = {
  cert: Buffer.from(cert),
  key: Buffer.from(key),
  ca: undefined,
  minVersion: "TLSv1.2",
  maxVersion: "TLSv1.3",
};

/** Returns the open connection if the proxy responds on it, or undefined if the proxy closes it. */
async function request(port: number, isTls: boolean): Promise<Socket | undefined> {
  const address = { port, host: "127.0.0.1" };
  const socket = isTls ? connectTls({ ...address, rejectUnauthorized: false }) : connect(address);
  socket.on("error", () => {}).write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  return await new Promise((resolve) =>
    socket.on("data", () => resolve(socket)).once("close", () => resolve(undefined)),
  );
}

describe("ProxyListener", () => {
  for (const isTls of [false, true]) {
    it(`closes ${isTls ? "TLS" : "plain-text"} connections beyond proxyConnectionsMax until a client leaves`, async () => {
      let warnings = 0;
      const listener = new ProxyListener({
        log: silentLogger,
        tls: isTls ? tls : undefined,
        onCall: () => {},
        onRequest: (_request, response) => response.writeHead(200).flushHeaders(),
        connectionsMax: 2,
        concurrentStreamsMax: 10,
        streamsMax: 10,
        onLimitReached: () => warnings++,
      });
      try {
        const port = await listener.listen("127.0.0.1", 0);
        const [first, second] = [await request(port, isTls), await request(port, isTls)];
        assert.ok(first && second);
        assert.deepEqual(
          [await request(port, isTls), await request(port, isTls), warnings],
          [undefined, undefined, 1],
        );
        await once(first.destroy(), "close");
        while ((await request(port, isTls)) === undefined);
      } finally {
        listener.close();
      }
    });
  }

  it("limits the streams of each connection, and closes the busiest connection when all together reach their limit", async () => {
    const listener = new ProxyListener({
      log: silentLogger,
      tls: undefined,
      onCall: (call) => call.respond({ ":status": 200 }),
      onRequest: () => {},
      connectionsMax: 10,
      concurrentStreamsMax: 7,
      streamsMax: 3,
      onLimitReached: assert.fail,
    });
    const url = `http://127.0.0.1:${await listener.listen("127.0.0.1", 0)}`;
    const [busy, other] = [connectHttp2(url).on("error", () => {}), connectHttp2(url).on("error", () => {})];
    const open = (session: ClientHttp2Session, padding = ""): Promise<string> =>
      new Promise((resolve) => {
        const call = session.request({ ":method": "POST", padding });
        call.on("response", () => resolve("served")).on("error", ({ message }) => resolve(message));
      });
    try {
      assert.match(await open(busy, "x".repeat(16_384)), /REFUSED_STREAM/);
      for (let count = 0; count < 3; count++) assert.equal(await open(busy), "served");
      assert.equal(busy.remoteSettings.maxConcurrentStreams, 7);
      assert.match(await open(busy), /REFUSED_STREAM/);
      const closed = new Promise((resolve) => busy.once("close", resolve));
      for (let count = 0; count < 3; count++) assert.equal(await open(other), "served");
      await closed;
    } finally {
      other.destroy();
      listener.close();
    }
  });

  it("lowers the connection limit to fit the available file descriptors", () => {
    assert.deepEqual([10, 1_024, Number.POSITIVE_INFINITY].map(proxyConnectionsMax), [
      1,
      480,
      limits.proxyConnectionsMax,
    ]);
  });

  it("rejects TLS renegotiation, also after its TLS settings were reloaded", async () => {
    const listener = new ProxyListener({
      log: silentLogger,
      tls,
      onCall: () => {},
      onRequest: () => {},
      connectionsMax: 10,
      concurrentStreamsMax: 10,
      streamsMax: 10,
      onLimitReached: assert.fail,
    });
    try {
      const port = await listener.listen("127.0.0.1", 0);
      assert.equal(await canRenegotiate(port), false);
      await listener.setTls(tls);
      assert.equal(await canRenegotiate(port), false);
    } finally {
      listener.close();
    }
  });
});
