import assert from "node:assert/strict";
import { limits } from "../../../../../../src/lib/limits.ts";
import { putRequest } from "../../requests.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("The routes under /v1/leases", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start();
  });
  afterEach(() => fixture.stop());

  const json = async (method: string, path: string, body = "") =>
    JSON.parse((await fixture.call(method, `/v1/leases${path}`, { body })).text);

  it("grant a lease with status 201, and report the TTL that was granted and not the one requested", async () => {
    const { status, headers, text } = await fixture.call("POST", "/v1/leases", { body: '{"ttlSeconds":1}' });
    const id = (await fixture.node.leases.list())[0]?.toString(16);
    assert.deepEqual(
      [status, headers.location, JSON.parse(text)],
      [201, `/v1/leases/${id}`, { id, ttlSeconds: 2, remainingSeconds: 2 }],
    );
  });

  it("reject a grant whose TTL is missing, not a positive integer or too large", async () => {
    for (const body of [
      "",
      '{"ttl":5}',
      '{"ttlSeconds":0}',
      '{"ttlSeconds":1.5}',
      '{"ttlSeconds":9000000001}',
    ])
      assert.equal((await json("POST", "", body)).status, 400, body);
    assert.equal(fixture.node.state.lessor.size, 0);
  });

  it("list the leases in pages, without their keys", async () => {
    for (const id of [-1n, 0xabn]) await fixture.node.leases.grant(id, 60);
    fixture.node.kv.put({ ...putRequest("k", ""), lease: 0xabn });
    const { leases, ...page } = await json("GET", "?limit=1");
    assert.deepEqual(page, { count: 2, next: "ab" });
    assert.deepEqual(Object.keys(leases[0]), ["id", "ttlSeconds", "remainingSeconds"]);
    const last = await json("GET", "?after=AB");
    assert.deepEqual([last.leases[0].id, last.next], ["ffffffffffffffff", undefined]);
  });

  it("add the number of keys and a limited sample of them to the list, on request", async () => {
    for (const id of [1n, 2n]) await fixture.node.leases.grant(id, 60);
    for (const key of "abcdefg") fixture.node.kv.put({ ...putRequest(key, ""), lease: 1n });
    fixture.node.kv.put({ ...putRequest("k".repeat(limits.httpSampleBytesMax + 1), ""), lease: 2n });
    const [many, long] = (await json("GET", "?keys")).leases;
    assert.deepEqual([many.keys, many.keyCount], [[..."abcde"].map((key) => ({ key })), 7]);
    assert.deepEqual([long.keys, long.keyCount], [[], 1]);
  });

  it("return a lease's keys in sorted pages, or no keys with keys=false", async () => {
    await fixture.node.leases.grant(1n, 60);
    for (const key of ["c", "é", "a"]) fixture.node.kv.put({ ...putRequest(key, ""), lease: 1n });
    const page = async (query: string) => {
      const { keys, keyCount, more } = await json("GET", `/1?${query}`);
      return [keys, keyCount, more];
    };
    assert.deepEqual(await page("limit=2"), [[{ key: "a" }, { key: "c" }], 3, true]);
    assert.deepEqual(await page("after=c"), [[{ key: "é" }], 3, false]);
    assert.deepEqual(await page("keys=false"), [undefined, undefined, undefined]);
  });

  it("report 0 remaining seconds for a lease that has expired but is not revoked yet", async () => {
    fixture.node.leases.timeToLive = async (id) => ({
      header: undefined,
      id,
      ttl: -1,
      grantedTtl: 5,
      keys: [],
    });
    assert.deepEqual(await json("GET", "/1?keys=false"), { id: "1", ttlSeconds: 5, remainingSeconds: 0 });
  });

  it("renew and revoke a lease, and return 404 for it afterwards", async () => {
    await fixture.node.leases.grant(1n, 60);
    fixture.node.kv.put({ ...putRequest("k", ""), lease: 1n });
    assert.deepEqual(await json("POST", "/1/keepalive"), { id: "1", ttlSeconds: 60, remainingSeconds: 60 });
    const { status, headers } = await fixture.call("DELETE", "/v1/leases/1");
    assert.deepEqual(
      [status, headers["x-metastore-revision"], fixture.node.kv.stats().liveKeys],
      [204, "3", 0],
    );
    for (const [method, path] of [
      ["GET", "/1"],
      ["DELETE", "/1"],
      ["POST", "/1/keepalive"],
    ] as const) {
      const problem = await json(method, path);
      assert.deepEqual([problem.status, problem.code], [404, "lease-not-found"], method);
    }
  });
});
