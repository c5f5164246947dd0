import assert from "node:assert/strict";
import { RequestError } from "../../../../../../../src/lib/errors.ts";
import { HttpFixture } from "../../http-fixture.ts";

describe("Writing keys over REST", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "client" });
  });
  afterEach(() => fixture.stop());

  const put = (target: string, headers = {}) =>
    fixture.call("PUT", `/v1/keys/${target}`, { body: "v", headers });
  const remove = (target: string, headers = {}) => fixture.call("DELETE", `/v1/keys/${target}`, { headers });
  const leaseOf = async (key: string) =>
    (await fixture.call("GET", `/v1/keys/${key}`)).headers["x-metastore-lease"];

  it("attaches a key to a new lease with ?ttl, rounded up to whole seconds", async () => {
    const { headers } = await put("k?ttl=1m500ms");
    const [id = 0n] = await fixture.node.leases.list();
    assert.equal((await fixture.node.leases.timeToLive(id, false)).grantedTtl, 61);
    assert.deepEqual([headers["x-metastore-lease"], await leaseOf("k")], [id.toString(16), id.toString(16)]);
  });

  it("uses an existing lease with ?lease, keeps it with ?keepLease, and otherwise detaches the key", async () => {
    await fixture.node.leases.grant(-1n, 60);
    await put("k?lease=ffffffffffffffff");
    assert.equal((await put("k?keepLease")).status, 204);
    assert.equal(await leaseOf("k"), "ffffffffffffffff");
    await put("k");
    assert.equal(await leaseOf("k"), undefined);
  });

  it("responds with 404 if the lease does not exist, or if ?keepLease is given for a missing key", async () => {
    for (const [target, expected] of [
      ["k?lease=5", "lease-not-found"],
      ["k?keepLease", "key-not-found"],
    ] as const) {
      const { status, code } = JSON.parse((await put(target)).text);
      assert.deepEqual([status, code], [404, expected]);
    }
  });

  it("rejects a PUT with Content-Range, instead of storing the fragment as the whole value", async () => {
    assert.equal((await put("k", { "Content-Range": "bytes 4-4/5" })).status, 400);
    assert.equal((await fixture.call("GET", "/v1/keys/k")).status, 404);
  });

  it("rejects invalid or conflicting lease options without granting a lease", async () => {
    for (const options of [
      "ttl=0",
      "ttl=",
      "ttl=soon",
      "ttl=9999999999d",
      "ttl=5&lease=1",
      "lease=1&keepLease",
      "lease=x",
    ])
      assert.equal((await put(`k?${options}`)).status, 400, options);
    assert.equal(fixture.node.commands.length, 0);
  });

  it("revokes the new lease if the precondition of the put fails", async () => {
    assert.equal((await put("k?ttl=1h", { "if-match": "*" })).status, 412);
    assert.equal(fixture.node.commands[0]?.kind, "leaseGrant");
    assert.equal(fixture.node.state.lessor.size, 0);
  });

  it("keeps the new lease if the put may have been applied", async () => {
    const { node } = fixture;
    const submit = node.proposer.submitCommand.bind(node.proposer);
    node.proposer.submitCommand = ((...args: Parameters<typeof submit>) => {
      const result = submit(...args);
      if (args[0].kind === "put") throw new RequestError("timeout");
      return result;
    }) as typeof submit;
    assert.equal(JSON.parse((await put("k?ttl=1h")).text).outcome, "unknown");
    assert.notEqual(await leaseOf("k"), undefined);
  });

  it("deletes a prefix in one revision, and every key only with ?all", async () => {
    for (const key of ["a/1", "a/2", "a0"]) await put(key);
    for (const target of ["?prefix", "?all", "a0?all"])
      assert.equal((await remove(target)).status, 400, target);
    assert.equal((await remove("a/?prefix", { "if-match": '"2"' })).status, 400);
    assert.deepEqual(JSON.parse((await remove("a/?prefix")).text), { revision: 5, deleted: 2 });
    assert.deepEqual(JSON.parse((await remove("a/?prefix")).text), { revision: 5, deleted: 0 });
    assert.deepEqual(JSON.parse((await remove("?prefix&all")).text), { revision: 6, deleted: 1 });
  });
});
