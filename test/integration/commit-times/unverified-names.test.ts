import assert from "node:assert/strict";
import { localAuthor } from "../../../src/cli/framework/local-author.ts";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import type { History } from "../../../src/lib/api/rest-types.ts";
import { limits } from "../../../src/lib/limits.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { metastore } from "../support/cli-process.ts";

const ADDRESS = "127.0.0.1";
const longestName = "é".repeat(limits.unverifiedNameBytesMax / 2);

describe("The unverified name of a client", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let client: MetaStoreClient;

  const named = (author: string) => cluster.connect({ author, timeoutMs: 60_000 });
  const cli = async (...args: string[]) =>
    String((await metastore([...args, "--endpoints", cluster.endpoints.join(), "--timeout", "60s"])).stdout);
  const http = (method: string, path: string, headers: Record<string, string> = {}, body?: object) =>
    fetch(`http://${cluster.endpoints.join().replace("http://", "")}${path}`, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    });

  /** Returns the kind, the author and the unverified name of a key's current version. */
  async function authorOf(key: string, reader = client) {
    const revision = (await reader.kv.range(key)).kvs[0]?.revision ?? 0;
    const [stamp] = await reader.stamps([{ key, revision }]);
    return [stamp?.authorKind, stamp?.author, stamp?.unverifiedName];
  }

  /** Returns the keys whose changes the server selects for an author, newest first. */
  async function keysBy(author: string, reader: MetaStoreClient, keyPrefix: string): Promise<string[]> {
    const to = (await reader.kv.range(keyPrefix.slice(0, -1))).header.revision;
    const query = { ranges: [prefix(keyPrefix)], from: 1, to, authors: [author] };
    const keys: string[] = [];
    for await (const { changes } of reader.changePages(query))
      keys.push(...changes.map(({ record }) => record.key));
    return keys;
  }

  before(async () => {
    cluster = await startCluster({ members: 1, flags: { "bcrypt-cost": 4 } });
    client = cluster.connect({ timeoutMs: 60_000 });
  });

  after(() => cluster.close());

  it("is returned with the address by stamps(), history() and the REST API", async () => {
    for (const name of ["zoë at 50 %", " ", longestName]) {
      await named(name).put("a", "");
      const expected = ["address", ADDRESS, name];
      assert.deepEqual(await authorOf("a"), expected);
      const { stamp } = (await client.history("a")[Symbol.asyncIterator]().next()).value;
      const { changes } = (await (await http("GET", "/v1/history/a")).json()) as History;
      for (const each of [stamp, changes[0]])
        assert.deepEqual([each.authorKind, each.author, each.unverifiedName], expected);
    }
  });

  it("is absent if it is empty", async () => {
    await named("").put("empty", "");
    assert.deepEqual(await authorOf("empty"), ["address", ADDRESS, undefined]);
  });

  it("is read from the header of the REST API and the gateway", async () => {
    const headers = { "metastore-author": "zo%C3%AB" };
    await http("PUT", "/v1/keys/rest", headers, {});
    await http("POST", "/v3/kv/put", headers, { key: btoa("gateway") });
    for (const key of ["rest", "gateway"]) assert.deepEqual(await authorOf(key), ["address", ADDRESS, "zoë"]);
  });

  it("is rejected if it is invalid, before a key or a lease is written", async () => {
    const tooLong = `${longestName}x`;
    assert.throws(() => connect({ endpoints: "unused", author: tooLong }), /has 65 bytes .* limit is 64/);
    assert.throws(() => connect({ endpoints: "unused", author: "\ud800" }), /unpaired surrogate/);
    for (const name of [encodeURIComponent(tooLong), "x".repeat(65), "100%", "%ff"]) {
      const headers = { "metastore-author": name };
      for (const response of [
        await http("PUT", "/v1/keys/invalid?ttl=600", headers, {}),
        await http("POST", "/v3/kv/put", headers, { key: btoa("invalid") }),
      ]) {
        assert.equal(response.status, 400);
        assert.match(await response.text(), /the name in metastore-author is/);
      }
    }
    assert.equal(await client.get("invalid"), undefined);
    assert.deepEqual(await client.leases.list(), []);
  });

  it("is user@host for the CLI", async () => {
    await cli("put", "cli", "1");
    assert.deepEqual(await authorOf("cli"), ["address", ADDRESS, localAuthor()]);
  });

  it("is escaped and marked as unverified in the CLI's output", async () => {
    await named("root\t\x1b[2J").put("shown/a", "");
    for (const args of [
      ["blame", "shown/"],
      ["history", "shown/a"],
      ["log", "shown/"],
    ]) {
      const output = await cli(...args);
      assert.ok(output.includes("root\\t\\x1b[2J (unverified, 127.0.0.1)"), output);
    }
  });

  it("selects changes for a caller without credentials, as does the address", async () => {
    await named("alice").put("by/alice", "");
    await named("bob").put("by/bob", "");
    assert.deepEqual(await keysBy("alice", client, "by/"), ["by/alice"]);
    assert.deepEqual(await keysBy(ADDRESS, client, "by/"), ["by/bob", "by/alice"]);
  });

  // This test is the last, because it enables authentication.
  it("never replaces or passes for an authenticated name", async () => {
    await named("root").put("auth/claimed", "");
    await named("root").auth.roleAdd("claimed");
    for (const name of ["root", "ada lovelace"]) {
      await client.auth.userAdd(name, "secret");
      await client.auth.userGrantRole(name, "root");
    }
    await client.auth.enable();
    const as = (name: string, author: string) =>
      cluster.connect({ user: { name, password: "secret" }, author, timeoutMs: 60_000 });
    const root = as("root", "eve");
    await root.put("auth/root", "");
    await root.auth.roleAdd("verified");
    await as("ada lovelace", "root").put("auth/ada", "");
    assert.deepEqual(await authorOf("auth/ada", root), ["user", "ada lovelace", undefined]);
    assert.deepEqual(await authorOf("auth/claimed", root), ["address", ADDRESS, "root"]);
    assert.deepEqual(await keysBy("root", root, "auth/"), ["auth/root"]);
    assert.deepEqual(await keysBy(ADDRESS, root, "auth/"), ["auth/claimed"]);
    const authLog = await cli("log", "--auth", "--by", "root", "--user", "root:secret");
    assert.deepEqual(authLog.match(/role\/\w+/g), ["role/verified"]);
  });
});
