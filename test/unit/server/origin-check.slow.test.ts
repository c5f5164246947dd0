import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { freePorts } from "../../support/harness/ports.ts";
import { ServerFixture } from "./server-fixture.ts";

type Headers = Record<string, string>;

describe("The origin check of a member with default flags", () => {
  const fixture = new ServerFixture();
  const ports = { client: 0, keys: 0, metrics: 0, peer: 0 };
  const routes = [
    ["client", "POST /v3/kv/put"],
    ["client", "GET /v3/watch"],
    ["client", "GET /v1/keys/k"],
    ["client", "GET /v1/watch/k"],
    ["client", "GET /debug/vars"],
    ["client", "GET /metrics"],
    ["client", "GET /ui"],
    ["keys", "GET /k"],
    ["keys", "POST /4"],
    ["metrics", "GET /health"],
    ["peer", "GET /members"],
    ["peer", "POST /rejoin"],
  ] as const;

  before(async () => {
    const [client = 0, keys = 0, metrics = 0, peer = 0] = await freePorts(4);
    Object.assign(ports, { client, keys, metrics, peer });
    await fixture.start({
      "listen-client-urls": `http://127.0.0.1:${client}`,
      "listen-metrics-urls": `http://127.0.0.1:${metrics}`,
      "listen-peer-urls": `http://127.0.0.1:${peer}`,
      port: `127.0.0.1:${keys}`,
    });
  });
  after(() => fixture.end());

  async function statusOf(
    port: keyof typeof ports,
    line: string,
    headers: Headers,
  ): Promise<number | undefined> {
    const [method, path] = line.split(" ");
    const call = request({ host: "127.0.0.1", port: ports[port], method, path, headers, agent: false }).end();
    const [response] = (await once(call, "response")) as [IncomingMessage];
    return response.destroy().statusCode;
  }

  const pages: readonly [string, number, Headers][] = [
    ["a page of another origin", 403, { origin: "https://other.example" }],
    ["a sandboxed page", 403, { origin: "null" }],
    [
      "a WebSocket of another origin",
      403,
      { origin: "http://a", connection: "upgrade", upgrade: "websocket" },
    ],
    ["an image on another port's page", 403, { "sec-fetch-site": "same-site", "sec-fetch-dest": "image" }],
    ["a frame on another site", 403, { "sec-fetch-site": "cross-site", "sec-fetch-dest": "iframe" }],
    ["a page after DNS rebinding", 421, { host: "rebound.example", "accept-language": "en" }],
  ];
  for (const [sender, status, headers] of pages)
    it(`rejects ${sender} on every route of every port`, async () => {
      for (const [port, line] of routes)
        assert.equal(await statusOf(port, line, headers), status, `${port} ${line}`);
    });

  it("lets a link on another site open the console and the metrics, but no key", async () => {
    const link = { "sec-fetch-site": "cross-site", "sec-fetch-dest": "document", accept: "text/html" };
    assert.notEqual(await statusOf("client", "GET /ui/keys?prefix=a", link), 403);
    for (const line of ["GET /", "GET /metrics"]) assert.equal(await statusOf("keys", line, link), 200);
    for (const line of ["GET /v1/keys/k", "GET /k", "GET /?prefix", "GET /health/k", "POST /ui"])
      assert.equal(await statusOf("keys", line, link), 403, line);
  });

  it("lets a program use etcd's endpoints under any host name", async () => {
    const fromFetch = { "accept-language": "*", "sec-fetch-mode": "cors" };
    for (const headers of [{}, fromFetch])
      for (const line of ["GET /metrics", "POST /v3/maintenance/status"])
        assert.equal(await statusOf("client", line, { ...headers, host: "balancer.example" }), 200, line);
  });
});
