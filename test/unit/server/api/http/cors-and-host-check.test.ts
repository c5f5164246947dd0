import assert from "node:assert/strict";
import { HttpWorld } from "./http-fixture.ts";

describe("Cross-origin headers", () => {
  let world: HttpWorld | undefined;
  afterEach(() => world?.stop());

  it("allow every origin by default on the client port, as etcd does", async () => {
    world = await HttpWorld.start({ surface: "client", corsOrigins: ["*"] });
    const answer = await world.call("GET", "/nope", { headers: { origin: "http://a" } });
    assert.equal(answer.headers["access-control-allow-origin"], "*");
    assert.equal(answer.headers["access-control-allow-methods"], "POST, GET, OPTIONS, PUT, DELETE");
    assert.equal(answer.headers["access-control-allow-headers"], "accept, content-type, authorization");
  });

  it("answer preflights with an empty 200", async () => {
    world = await HttpWorld.start({ surface: "client", corsOrigins: ["*"] });
    const answer = await world.call("OPTIONS", "/anything");
    assert.equal(answer.status, 200);
    assert.equal(answer.body.length, 0);
    assert.equal(answer.headers["content-length"], "0");
  });

  it("name a listed origin and leave others out", async () => {
    world = await HttpWorld.start({ corsOrigins: ["http://a"] });
    const listed = await world.call("GET", "/version", { headers: { origin: "http://a" } });
    assert.equal(listed.headers["access-control-allow-origin"], "http://a");
    assert.equal(listed.headers.vary, "Origin");
    const other = await world.call("GET", "/version", { headers: { origin: "http://b" } });
    assert.equal(other.headers["access-control-allow-origin"], undefined);
    assert.equal(other.headers["access-control-allow-methods"], undefined);
  });

  it("are absent when no origin is listed, so that a web page cannot write keys", async () => {
    world = await HttpWorld.start({ corsOrigins: [] });
    const preflight = await world.call("OPTIONS", "/k", { headers: { origin: "http://evil" } });
    assert.equal(preflight.headers["access-control-allow-origin"], undefined);
    assert.equal(preflight.headers["access-control-allow-methods"], undefined);
  });
});

describe("The hosts of the key API", () => {
  let world: HttpWorld;
  before(async () => {
    world = await HttpWorld.start({ surface: "keys", hostWhitelist: ["localhost", "member-1"] });
  });
  after(() => world.stop());

  it("are addresses, which no page of another name can have, and the names that are given", async () => {
    for (const host of [
      "127.0.0.1:8080",
      "[::1]:8080",
      "10.0.0.7",
      "localhost:8080",
      "Member-1",
      "localhost.",
    ]) {
      assert.equal((await world.call("GET", "/version", { headers: { host } })).status, 200, host);
    }
  });

  it("are no others: neither reads nor writes nor health, and the answer names the flag (CVE-2018-1099, CVE-2018-5702)", async () => {
    for (const [method, path] of [
      ["GET", "/k"],
      ["PUT", "/k"],
      ["DELETE", "/k"],
      ["GET", "/?prefix"],
      ["GET", "/health"],
      ["POST", "/4"],
    ] as const) {
      const answer = await world.call(method, path, { headers: { host: "rebound.example:8080" } });
      assert.equal(answer.status, 421, `${method} ${path}`);
      assert.match(answer.text, /--host-whitelist=rebound\.example/);
    }
    assert.equal(world.node.commands.length, 0);
  });
});

describe("The list of hosts", () => {
  let world: HttpWorld;
  before(async () => {
    world = await HttpWorld.start({ surface: "client", hostWhitelist: ["localhost", "Example.com", "::1"] });
  });
  after(() => world.stop());

  it("lets listed names through, with or without a port, in any case", async () => {
    for (const host of ["localhost", "LOCALHOST:2379", "example.com:80", "[::1]:2379"]) {
      assert.equal((await world.call("GET", "/version", { headers: { host } })).status, 200, host);
    }
  });

  it("refuses other names with 421 and the reason", async () => {
    for (const host of ["evil.example", "127.0.0.1", ""]) {
      const answer = await world.call("GET", "/version", { headers: { host } });
      assert.equal(answer.status, 421, host);
      assert.match(answer.text, /CVE-2018-5702/);
    }
  });
});
