import assert from "node:assert/strict";
import { HttpFixture } from "./http-fixture.ts";

describe("CORS headers of HTTP responses", () => {
  let fixture: HttpFixture | undefined;
  afterEach(() => fixture?.stop());

  it('allows every origin if "*" is configured, with the same headers as etcd', async () => {
    fixture = await HttpFixture.start({ surface: "client", corsOrigins: ["*"] });
    const response = await fixture.call("GET", "/nope", { headers: { origin: "http://a" } });
    assert.equal(response.headers["access-control-allow-origin"], "*");
    assert.equal(response.headers["access-control-allow-methods"], "POST, GET, OPTIONS, PUT, DELETE");
    assert.equal(response.headers["access-control-allow-headers"], "accept, content-type, authorization");
  });

  it("responds to a preflight request with an empty 200", async () => {
    fixture = await HttpFixture.start({ surface: "client", corsOrigins: ["*"] });
    const response = await fixture.call("OPTIONS", "/anything");
    assert.equal(response.status, 200);
    assert.equal(response.body.length, 0);
    assert.equal(response.headers["content-length"], "0");
  });

  it("echoes a listed origin and sends no CORS headers for other origins", async () => {
    fixture = await HttpFixture.start({ corsOrigins: ["http://a"] });
    const listed = await fixture.call("GET", "/version", { headers: { origin: "http://a" } });
    assert.equal(listed.headers["access-control-allow-origin"], "http://a");
    assert.equal(listed.headers.vary, "Origin");
    const other = await fixture.call("GET", "/version", { headers: { origin: "http://b" } });
    assert.equal(other.headers["access-control-allow-origin"], undefined);
    assert.equal(other.headers["access-control-allow-methods"], undefined);
  });

  it("sends no CORS headers if no origin is listed, so that web pages cannot write keys", async () => {
    fixture = await HttpFixture.start({ corsOrigins: [] });
    const preflight = await fixture.call("OPTIONS", "/k", { headers: { origin: "http://evil" } });
    assert.equal(preflight.headers["access-control-allow-origin"], undefined);
    assert.equal(preflight.headers["access-control-allow-methods"], undefined);
  });
});

describe("Host header check of the REST API", () => {
  let fixture: HttpFixture;
  before(async () => {
    fixture = await HttpFixture.start({ surface: "keys", hostWhitelist: ["localhost", "member-1"] });
  });
  after(() => fixture.stop());

  it("accepts IP addresses and the listed host names", async () => {
    for (const host of [
      "127.0.0.1:8080",
      "[::1]:8080",
      "10.0.0.7",
      "localhost:8080",
      "Member-1",
      "localhost.",
    ]) {
      assert.equal((await fixture.call("GET", "/version", { headers: { host } })).status, 200, host);
    }
  });

  it("rejects requests for a host name that is not in --host-whitelist (CVE-2018-1099, CVE-2018-5702)", async () => {
    for (const [method, path] of [
      ["GET", "/k"],
      ["PUT", "/k"],
      ["DELETE", "/k"],
      ["GET", "/?prefix"],
      ["GET", "/health"],
      ["POST", "/4"],
    ] as const) {
      const response = await fixture.call(method, path, { headers: { host: "rebound.example:8080" } });
      assert.equal(response.status, 421, `${method} ${path}`);
      assert.match(response.text, /--host-whitelist=rebound\.example/);
    }
    assert.equal(fixture.node.commands.length, 0);
  });
});

describe("Host header check on the client port", () => {
  let fixture: HttpFixture;
  before(async () => {
    fixture = await HttpFixture.start({
      surface: "client",
      hostWhitelist: ["localhost", "Example.com", "::1"],
    });
  });
  after(() => fixture.stop());

  it("accepts listed names case-insensitively, with or without a port", async () => {
    for (const host of ["localhost", "LOCALHOST:2379", "example.com:80", "[::1]:2379", "127.0.0.1"]) {
      assert.equal((await fixture.call("GET", "/version", { headers: { host } })).status, 200, host);
    }
  });

  it("rejects other hosts with 421 and an explanation", async () => {
    const response = await fixture.call("GET", "/version", { headers: { host: "evil.example" } });
    assert.equal(response.status, 421);
    assert.match(response.text, /CVE-2018-5702/);
  });
});
