import assert from "node:assert/strict";
import { connect, type MetaStoreClient, prefix, type Stamp } from "../../../src/client/index.ts";
import type { History } from "../../../src/lib/api/rest-types.ts";
import { limits } from "../../../src/lib/limits.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { skip } from "../../support/harness/skip.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";

const REQUEST_BYTES_MAX = 8_192;
const longestNote = "é".repeat(limits.noteBytesMax / 2);
const operation = "op1-k3j9x2ab7q";
const base64 = (text: string): string => Buffer.from(text).toString("base64");
const brief = (stamp: Stamp | undefined) => stamp && `${stamp.authorKind} ${stamp.author}: ${stamp.note}`;
const local = (note: string): string => `address 127.0.0.1: ${note}`;

for (const storage of ["memory", "rocksdb"]) {
  describe(`The author, time and note of a version, with the ${storage} engine`, function () {
    this.timeout(120_000);
    let cluster: TestCluster;
    let client: MetaStoreClient;

    const stampOf = async (key: string, revision: number, reader = client) =>
      (await reader.stamps([{ key, revision }]))[0];
    const lastStampOf = async (key: string, reader = client) => {
      for await (const change of reader.history(key)) if ("stamp" in change) return brief(change.stamp);
      return "no change";
    };
    const http = (method: string, path: string, headers: Record<string, string> = {}, body?: unknown) =>
      fetch(`http://${cluster.endpoints[0]!.replace("http://", "")}${path}`, {
        method,
        headers,
        ...(body !== undefined && { body: JSON.stringify(body) }),
      });
    const lastChangeOf = async (key: string) =>
      ((await (await http("GET", `/v1/history/${key}`)).json()) as History).changes[0];

    before(async () => {
      const flags = { storage, "max-request-bytes": REQUEST_BYTES_MAX, "bcrypt-cost": 4, cors: "*" };
      cluster = await startCluster({ members: 1, flags });
      client = cluster.connect({ timeoutMs: 60_000 });
    });

    after(() => cluster.close());

    it("records the client's address, the commit time and the note of a put and of a deletion", async () => {
      const put = await client.put("a", "1", { note: "50 % \x1b[2J <b>é</b>" });
      const deletion = await client.delete("a");
      const [time] = await client.commitTimes([put.revision]);
      assert.ok(time !== undefined);
      const expected = { authorKind: "address", author: "127.0.0.1", time, note: "50 % \x1b[2J <b>é</b>" };
      assert.deepEqual(await stampOf("a", put.revision), expected);
      assert.equal(brief(await stampOf("a", deletion.revision)), local(""));
    });

    it("returns no stamp for a revision that did not change the key", async () => {
      const { revision } = await client.put("b", "1");
      await client.put("other", "1");
      const revisions = [0, revision - 1, revision + 1, revision + 99, Number.MAX_SAFE_INTEGER];
      const stamps = await client.stamps(revisions.map((each) => ({ key: "b", revision: each })));
      assert.deepEqual(stamps, Array(revisions.length).fill(undefined));
    });

    it("sends the note and the operation of every call that writes, and the client's default otherwise", async () => {
      const noted = cluster.connect({ note: "default", namespace: "calls/", timeoutMs: 60_000 });
      const [lock, lease] = [await noted.lock("lock"), await noted.lease()];
      const view = noted.view("", { encode: String, decode: String });
      const note = "own";
      const writes: Record<string, (key: string) => Promise<unknown>> = {
        put: (key) => noted.put(key, "", { note, operation }),
        putWithTtl: (key) => noted.put(key, "", { note, operation, ttl: 600 }),
        create: (key) => noted.create(key, "", { note, operation }),
        delete: async (key) =>
          noted.delete(key, { note, operation, ifRevision: (await noted.put(key, "")).revision }),
        kvPut: (key) => noted.kv.put(key, "", { note, operation }),
        kvDelete: (key) => noted.put(key, "").then(() => noted.kv.delete(key, { note, operation })),
        atomic: (key) => noted.atomic((tx) => tx.put(key, ""), { note, operation }),
        update: (key) => view.update(key, String, { note, operation, initial: "" }),
        lockPut: (key) => lock.put(key, "", { note, operation }),
        leasePut: (key) => noted.put(key, "", { lease, note, operation }),
      };
      for (const [key, write] of Object.entries(writes)) {
        await write(key);
        assert.equal(await lastStampOf(key, noted), local("own"), key);
        assert.equal((await lastChangeOf(`calls/${key}`))?.operation, operation, key);
      }
      await lease.revoke();
      assert.equal(await lastStampOf("leasePut", noted), local("default"));
      await noted.put("put", "", { note: "" });
      assert.equal(await lastStampOf("put", noted), local(""));
      await lock.release();
    });

    it("records the client's operation with what it undoes, unless the call asks for none", async () => {
      const undoing = cluster.connect({ operation: `${operation}:7..9`, timeoutMs: 60_000 });
      const { revision } = await undoing.put("op", "1");
      assert.equal((await stampOf("op", revision))?.operation, operation);
      assert.equal((await lastChangeOf("op"))?.undoes, "7..9");
      await undoing.put("op", "2", { operation: "" });
      assert.equal((await lastChangeOf("op"))?.operation, undefined);
      await assert.rejects(undoing.put("op", "3", { operation: "deploy" }), TypeError);
    });

    it("takes the operation from the REST API and the gateway, and rejects an invalid one", async () => {
      for (const [method, path] of [
        ["PUT", "/v1/keys/http-op"],
        ["POST", "/v3/kv/put"],
      ] as const) {
        const put = (id: string) =>
          http(method, path, { "metastore-operation": id }, { key: base64("http-op") });
        await client.delete("http-op");
        const rejected = await put("deploy");
        assert.equal(rejected.status, 400);
        assert.match(await rejected.text(), /invalid metastore-operation/);
        await put(operation);
        assert.equal((await lastChangeOf("http-op"))?.operation, operation);
      }
      const headers = { origin: "https://app.example", "access-control-request-method": "PUT" };
      const preflight = await http("OPTIONS", "/v1/keys/http-op", headers);
      assert.match(preflight.headers.get("access-control-allow-headers") ?? "", /metastore-operation/);
    });

    it("names the client that revokes a lease, and the server if the lease expires", async () => {
      const [revoked, expired] = [await client.leases.grant(600), await client.leases.grant(600)];
      await client.put("revoked", "", { lease: revoked.id });
      await client.put("expired", "", { lease: expired.id, note: "registered" });
      await client.leases.revoke(revoked.id, { note: "gone" });
      await cluster.expireLease(expired.id);
      assert.equal(await lastStampOf("revoked"), local("gone"));
      assert.equal(await lastStampOf("expired"), "server : ");
    });

    it("stamps every key of a deletion that is applied in slices, and reads them in several requests", async () => {
      const keys = Array.from({ length: 1_100 }, (_, i) => `many/${i}`);
      for (let at = 0; at < keys.length; at += 100)
        await client.atomic((tx) => keys.slice(at, at + 100).map((key) => tx.put(key, "")));
      const { revision } = await client.delete(prefix("many/"), { note: "oops" });
      const stamps = await client.stamps(keys.map((key) => ({ key, revision })));
      assert.deepEqual(stamps.map(brief), Array(keys.length).fill(local("oops")));
    });

    it("takes the note, but never the author, from the headers of the REST API and the gateway", async () => {
      const forged = { "x-forwarded-for": "10.0.0.1", forwarded: "for=10.0.0.1", "metastore-author": "eve" };
      const headers = { ...forged, "metastore-note": "caf%C3%A9" };
      const key = base64("gateway");
      await http("PUT", "/v1/keys/rest", headers, 1);
      await http("POST", "/v1/txn", headers, JSON.parse('{"then":[{"put":{"key":"txn","value":""}}]}'));
      await http("POST", "/v3/kv/put", headers, { key });
      for (const each of ["rest", "txn", "gateway"])
        assert.equal(await lastStampOf(each), local("café"), each);
      await http("POST", "/v3/kv/deleterange", { "grpc-metadata-metastore-note": "prefixed" }, { key });
      assert.equal(await lastStampOf("gateway"), local("prefixed"));
      await http("DELETE", "/v1/keys/rest");
      const { changes } = (await (await http("GET", "/v1/history/rest?keysOnly")).json()) as History;
      const author = { author: "127.0.0.1", authorKind: "address" };
      assert.deepEqual(
        changes.map(({ revision: _, time, ...change }) => ({ ...change, hasTime: time !== undefined })),
        [
          { type: "delete", ...author, hasTime: true },
          { type: "put", ...author, unverifiedName: "eve", note: "café", version: 1, hasTime: true },
        ],
      );
    });

    it("lets a page of another origin send a note and a name to the REST API", async () => {
      const headers = { origin: "https://example.com", "access-control-request-method": "PUT" };
      const response = await http("OPTIONS", "/v1/keys/a", headers);
      assert.match(response.headers.get("access-control-allow-headers") ?? "", /metastore-note/);
      assert.match(response.headers.get("access-control-allow-headers") ?? "", /metastore-author/);
    });

    it("stamps the keys of the Lock and Election services", async () => {
      const call = async (path: string, note: string, body: object) =>
        (await (await http("POST", `/v3/${path}`, { "metastore-note": note }, body)).json()) as {
          key: string;
          leader: { key: string };
        };
      const stampOfKey = (key: string) => lastStampOf(Buffer.from(key, "base64").toString());
      const { key } = await call("lock/lock", "lock", { name: base64("mutex") });
      assert.equal(await stampOfKey(key), local("lock"));
      await call("lock/unlock", "unlock", { key });
      assert.equal(await stampOfKey(key), local("unlock"));
      const { leader } = await call("election/campaign", "campaign", { name: base64("vote") });
      assert.equal(await stampOfKey(leader.key), local("campaign"));
      for (const action of ["proclaim", "resign"]) {
        await call(`election/${action}`, action, { leader });
        assert.equal(await stampOfKey(leader.key), local(action));
      }
    });

    it("rejects an invalid note, and writes neither a key nor a lease", async () => {
      const leases = await client.leases.list();
      const tooLong = `${longestNote}x`;
      await assert.rejects(
        client.put("invalid", "", { note: tooLong }),
        /TypeError: put: the note has 201 bytes/,
      );
      await assert.rejects(client.put("invalid", "", { note: "\ud800" }), /TypeError: .*unpaired surrogate/);
      assert.throws(() => connect({ endpoints: "unused", note: tooLong }), /the limit is 200/);
      for (const note of [encodeURIComponent(tooLong), "x".repeat(201), "100%", "%ff"]) {
        const headers = { "metastore-note": note };
        for (const response of [
          await http("PUT", "/v1/keys/invalid?ttl=600", headers, 1),
          await http("POST", "/v3/kv/put", headers, { key: base64("invalid") }),
        ]) {
          assert.equal(response.status, 400);
          assert.match(await response.text(), /the note in metastore-note is/);
        }
      }
      assert.equal(await client.get("invalid"), undefined);
      assert.deepEqual(await client.leases.list(), leases);
    });

    it("accepts the longest note on a request of the maximum size", async () => {
      const put = (sizeBytes: number, note = "") =>
        client.put("large", "x".repeat(sizeBytes), { note, operation });
      let sizeBytes = REQUEST_BYTES_MAX + 64;
      while (!(await put(sizeBytes).then(Boolean, () => false))) sizeBytes--;
      assert.ok(sizeBytes >= REQUEST_BYTES_MAX - 16, `the largest value has only ${sizeBytes} bytes`);
      // The sequence number of the next command can be one byte longer.
      await put(sizeBytes - 1, longestNote);
      assert.equal(await lastStampOf("large"), local(longestNote));
      await assert.rejects(put(sizeBytes + 1, longestNote), { etcdCode: "requestTooLarge" });
    });

    it("keeps a stamp as long as its version, through a compaction and a restart", async () => {
      const old = await client.put("kept", "1", { note: "old" });
      const current = await client.put("kept", "2", { note: "current" });
      const before = await stampOf("kept", current.revision);
      const { revision } = await client.put("other", "2");
      await client.kv.compact(revision, { physical: true });
      assert.equal((await stampOf("kept", old.revision))?.note, "old");
      await client.kv.compact(revision, { forget: true });
      for (const isRestarted of [false, true]) {
        if (isRestarted) await cluster.members[0].kill().then(() => cluster.members[0].restart());
        assert.equal(await stampOf("kept", old.revision), undefined);
        assert.deepEqual(await stampOf("kept", current.revision), before);
        assert.deepEqual(
          (await client.history("kept")[Symbol.asyncIterator]().next()).value.time,
          before!.time,
        );
      }
    });

    it("names the user even after its removal, and tells only those who may read the key", async () => {
      for (const name of ["root", "zoë", "guest"]) {
        await client.auth.userAdd(name, "secret");
        await client.auth.roleAdd(name);
        await client.auth.userGrantRole(name, name);
      }
      await client.auth.roleGrantPermission("zoë", "write", prefix("secret/"));
      await client.auth.roleGrantPermission("guest", "read", prefix("public/"));
      await client.auth.enable();
      const as = (name: string, readOnly = false) =>
        cluster.connect({ user: { name, password: "secret" }, readOnly, timeoutMs: 60_000 });
      const [root, zoe, guest] = [as("root"), as("zoë"), as("guest", true)];
      const secret = { key: "secret/a", ...(await zoe.put("secret/a", "", { note: "rotated" })) };
      const open = { key: "public/a", ...(await root.put("public/a", "")) };
      assert.deepEqual((await guest.stamps([open])).map(brief), ["user root: "]);
      assert.equal(await stampOf("public/a", secret.revision, guest), undefined);
      const denied = { etcdCode: "permissionDenied" };
      await assert.rejects(guest.stamps([open, secret]), denied);
      await assert.rejects(stampOf("secret/none", 1, guest), denied);
      await assert.rejects(zoe.stamps([secret]), denied);
      await root.auth.userDelete("zoë");
      assert.deepEqual((await root.stamps([secret])).map(brief), ["user zoë: rotated"]);
    });
  });
}

describe("The stamp of a write that a follower forwards", function () {
  this.timeout(120_000);

  let cluster: TestCluster;
  after(() => cluster.close());

  it("is the same on every member", async () => {
    cluster = await startCluster({ members: 3 });
    const leader = await cluster.leader();
    const clients = cluster.members.map(({ endpoint }) =>
      cluster.connect({ endpoints: endpoint, timeoutMs: 60_000 }),
    );
    const writer = clients[cluster.members.findIndex((member) => member !== leader)]!;
    const version = { key: "a", ...(await writer.put("a", "", { note: "forwarded" })) };
    const [stamp] = await writer.stamps([version]);
    assert.equal(brief(stamp), local("forwarded"));
    assert.ok(stamp?.time !== undefined);
    for (const client of clients) assert.deepEqual(await client.stamps([version]), [stamp]);
  });
});

describe("The client's stamps and notes, against etcd", function () {
  this.timeout(120_000);
  after(cleanUp);

  it("writes without the note, and reports no stamps", async function () {
    if (findProgram("etcd") === undefined) skip(this, "etcd is not on the PATH");
    const server = await ServerProcess.start({ kind: "etcd", folder: temporaryFolder() });
    const client = connect({ endpoints: `127.0.0.1:${server.clientPort}`, timeoutMs: 60_000 });
    try {
      const version = { key: "a", ...(await client.put("a", "", { note: longestNote })) };
      assert.deepEqual(await client.stamps([version, version]), [undefined, undefined]);
    } finally {
      client.destroy();
      await server.stop();
    }
  });
});
