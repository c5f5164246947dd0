import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { AssertionError } from "../../../../../src/lib/assert.ts";
import { ETCD_API_VERSION } from "../../../../../src/server/api/index.ts";
import { takeConnectionExceptions } from "../../../../support/harness/connection-exceptions.ts";
import { failNextProposal } from "../../../../support/test-node.ts";
import { HttpFixture } from "./http-fixture.ts";

describe("createHttpApp", () => {
  const fixtures: HttpFixture[] = [];
  const start = async (options?: Parameters<typeof HttpFixture.start>[0]): Promise<HttpFixture> => {
    const fixture = await HttpFixture.start(options);
    fixtures.push(fixture);
    return fixture;
  };
  afterEach(async () => {
    await Promise.all(fixtures.splice(0).map((fixture) => fixture.stop()));
  });

  it("responds to /version with etcd's three fields in etcd's order", async () => {
    const fixture = await start({ surface: "client" });
    const response = await fixture.call("GET", "/version");
    assert.equal(response.status, 200);
    assert.equal(response.headers["content-type"], "application/json");
    assert.equal(
      response.text,
      `{"etcdserver":"${ETCD_API_VERSION}","etcdcluster":"3.7.0","storage":"3.7.0"}`,
    );
    assert.equal((await fixture.call("PUT", "/version")).status, 405);
  });

  it("names the member's timeline in the responses of the REST API and the JSON gateway", async () => {
    const fixture = await start({ surface: "client" });
    for (const [method, path] of [
      ["GET", "/v1/keys/missing"],
      ["POST", "/v3/maintenance/status"],
    ] as const) {
      const { headers } = await fixture.call(method, path);
      assert.equal(headers["metastore-timeline"], fixture.node.state.timelines.id);
    }
  });

  it("serves the Prometheus text at /metrics for both GET and POST", async () => {
    const fixture = await start({ surface: "metrics" });
    for (const method of ["GET", "POST"]) {
      const response = await fixture.call(method, "/metrics");
      assert.equal(response.status, 200);
      assert.equal(response.headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
      assert.match(response.text, /^etcd_server_health_success 0$/m);
    }
  });

  it("renders no metrics page for a request whose connection closes while it waits", async () => {
    let renders = 0;
    const fixture = await HttpFixture.start({ renderMetrics: async () => String(++renders) });
    const turn = new Promise<() => void>((resolve) => Object.assign(fixture.clock, { defer: resolve }));
    const dropped = assert.rejects(fixture.call("GET", "/metrics"));
    const takeTurn = await turn;
    await Promise.all([fixture.stop(), dropped]);
    await setImmediate();
    takeTurn();
    await setImmediate();
    assert.equal(renders, 0);
  });

  it("responds with 500 and no details if the metrics cannot be rendered", async () => {
    const fixture = await start({
      renderMetrics: () => Promise.reject(Object.assign(new Error("secret detail"), { code: "EIO" })),
    });
    const response = await fixture.call("GET", "/metrics");
    assert.equal(response.status, 500);
    assert.ok(!response.text.includes("secret detail"));
    assert.ok(
      fixture.lines.some(({ level, fields }) => level === "error" && fields["error"] instanceof Error),
    );
  });

  it('responds to unknown paths on the client port with Go\'s "404 page not found"', async () => {
    const fixture = await start({ surface: "client" });
    for (const path of ["/", "/nope", "/health/", "/Health", "//health", "/%68ealth", "/debug"]) {
      const response = await fixture.call("GET", path);
      assert.equal(response.status, 404, path);
      assert.equal(response.text, "404 page not found\n");
      assert.equal(response.headers["x-content-type-options"], "nosniff");
    }
  });

  it("responds with 501 to JSON gateway paths on the --port listener", async () => {
    const fixture = await start({ surface: "keys" });
    for (const path of ["/v3/kv/range", "/v3beta/kv/put", "/v3", "/v3?prefix"]) {
      const response = await fixture.call("POST", path, { body: "{}" });
      assert.equal(response.status, 501, path);
      assert.equal((JSON.parse(response.text) as { code: number }).code, 12);
    }
  });

  it("applies the Host check and CORS to JSON gateway calls, which bypass Express", async () => {
    const fixture = await start({ surface: "client", hostWhitelist: ["member"], corsOrigins: ["http://a"] });
    const put = (method: string, host: string) =>
      fixture.call(method, "/v3/kv/put", {
        body: '{"key":"aw=="}',
        headers: { host, origin: "http://a", "content-length": "14" },
      });
    assert.equal((await put("POST", "rebound.example")).status, 421);
    assert.equal((await put("OPTIONS", "member")).status, 200);
    assert.deepEqual(fixture.observed, []);
    const accepted = await put("POST", "member");
    assert.equal(accepted.status, 200);
    assert.equal(accepted.headers["access-control-allow-origin"], "http://a");
    assert.equal(fixture.node.commands.length, 1);
  });

  it("serves /health on a metrics listener, but neither /version nor keys", async () => {
    const fixture = await start({ surface: "metrics" });
    assert.equal((await fixture.call("GET", "/health")).status, 200);
    assert.equal((await fixture.call("GET", "/version")).status, 404);
    assert.equal((await fixture.call("PUT", "/key", { body: "v" })).status, 404);
  });

  it("does not serve the HTTP key-value API on the etcd client port", async () => {
    const fixture = await start({ surface: "client" });
    assert.equal((await fixture.call("PUT", "/key", { body: "v" })).status, 404);
    assert.equal(fixture.node.commands.length, 0);
  });

  it("sends no Server or X-Powered-By header", async () => {
    const fixture = await start();
    const response = await fixture.call("GET", "/health");
    assert.equal(response.headers["x-powered-by"], undefined);
    assert.equal(response.headers["server"], undefined);
  });

  it("does not treat reserved paths as keys, but accepts similar paths such as /healthy as keys", async () => {
    const fixture = await start();
    for (const path of "health livez livez/x readyz readyz/x version metrics ui ui/x v1 v1/x v3/x v3beta/x".split(
      " ",
    )) {
      const { status } = await fixture.call("PUT", `/${path}`, { body: "v" });
      assert.ok(status >= 400, `${path}: ${status}`);
    }
    assert.equal(fixture.node.commands.length, 0);
    for (const path of ["/healthy", "/v3x", "/v1x", "/uix", "/livez/a/b", "/livezz", "/metrics/x"]) {
      assert.equal((await fixture.call("PUT", path, { body: "v" })).status, 204, path);
    }
  });

  it("responds with 400 to invalid request targets, and keeps serving", async () => {
    const fixture = await start();
    for (const target of ["*", "nonsense", "/a#b", "ftp://host/x", "http://", "%"]) {
      const response = await fixture.raw(`GET ${target} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`);
      assert.match(response, /^HTTP\/1\.1 400 /, target);
    }
    assert.equal((await fixture.call("GET", "/health")).status, 200);
  });

  it("accepts absolute-form targets and OPTIONS *", async () => {
    const fixture = await start({ surface: "client", corsOrigins: ["*"] });
    const absolute = await fixture.raw(
      "GET http://127.0.0.1/version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
    );
    assert.match(absolute, /^HTTP\/1\.1 200 /);
    const options = await fixture.raw("OPTIONS * HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    assert.match(options, /^HTTP\/1\.1 200 /);
  });

  it("closes the connection and counts the exception if a handler fails an assertion", async () => {
    const fixture = await start();
    failNextProposal(fixture.node, new AssertionError("impossible"));
    await assert.rejects(fixture.call("PUT", "/k", { body: "v" }));
    assert.match(takeConnectionExceptions().join(), /^AssertionError: impossible/);
  });
});
