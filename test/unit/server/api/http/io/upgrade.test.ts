import assert from "node:assert/strict";
import { hasKey } from "../../requests.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("A request with an Upgrade header on the client port", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "client" });
  });
  afterEach(() => fixture.stop());

  const handshake = (path: string): string =>
    `GET ${path} HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`;

  it("is served over HTTP/1.1 with its body if it offers another protocol", async () => {
    const headers = { connection: "Upgrade", upgrade: "h2c" };
    const { status } = await fixture.call("POST", "/v3/kv/put", { headers, body: '{"key":"YQ=="}' });
    assert.deepEqual([status, hasKey(fixture.node, "a")], [200, true]);
  });

  it("is served as an ordinary request if it asks for a WebSocket outside the gateway", async () => {
    const headers = { connection: "Upgrade", upgrade: "websocket" };
    assert.equal((await fixture.call("GET", "/version", { headers })).status, 200);
  });

  it("gets an error and a closed connection if the handshake is malformed or the RPC does not stream", async () => {
    assert.match(await fixture.raw(handshake("/v3/watch")), /^HTTP\/1.1 400 /);
    assert.match(await fixture.raw(handshake("/v3/kv/range")), /^HTTP\/1.1 501 /);
    assert.match(await fixture.raw(handshake("/v3/nope")), /^HTTP\/1.1 404 /);
  });

  it("closes the connection if the handshake is pipelined behind an unfinished request", async () => {
    const watch = "POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}";
    assert.equal(await fixture.raw(watch + handshake("/v3/watch")), "");
  });

  it("closes the connection if the handshake is pipelined behind a request that Node answers by itself", async () => {
    for (const first of ["GET / HTTP/1.1\r\nHost: a\r\nExpect: x\r\n\r\n", "GET / HTTP/1.1\r\n\r\n"])
      assert.doesNotMatch(await fixture.raw(first + handshake("/v3/watch")), /HTTP\/1.1 101/);
  });
});
