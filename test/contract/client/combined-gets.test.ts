import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { CallMessage, GetOptions, Namespace } from "../../../src/client/index.ts";
import { forEachServer, root } from "./servers.ts";

const keys = ["a", "b", "c", "d", "e"];
const putAll = (store: Namespace) => Promise.all(keys.map((key) => store.put(key, key)));

/** Reads all keys concurrently, checks their values, and returns the number of gets that a transaction has served. */
async function getAll(store: Namespace, options: GetOptions = {}): Promise<number> {
  let count = 0;
  const record = (message: unknown): void => {
    if ((message as CallMessage).combinedCount !== undefined) count += 1;
  };
  subscribe("tracing:metastore:call:asyncEnd", record);
  try {
    const pairs = await Promise.all(keys.map((key) => store.get(key, options)));
    assert.deepEqual(
      pairs.map((kv) => [kv?.keyString(), kv?.string()]),
      keys.map((key) => [key, key]),
    );
    return count;
  } finally {
    unsubscribe("tracing:metastore:call:asyncEnd", record);
  }
}

forEachServer("The client's combined gets", (server) => {
  it("serves a read-only client with either consistency, without a Raft entry", async () => {
    const admin = server.connectAsRoot();
    const raftIndex = async () => (await admin.maintenance.status()).raftIndex;
    const store = server.connect({ readOnly: true });
    await Promise.all([putAll(server.connect()), store.ready(), admin.ready()]);
    const before = await raftIndex();
    for (let round = 0; round < 10; round++)
      assert.deepEqual([await getAll(store), await getAll(store, { serializable: true })], [4, 4]);
    // A server also proposes a few entries by itself.
    assert.ok((await raftIndex()) - before < 10);
  });

  it("fails only the gets of a denied key, an oversized value and a compacted revision", async () => {
    const writer = server.connect();
    await putAll(writer);
    const { revision } = await writer.put("huge", "x".repeat(100_000));
    await server.connectAsRoot().kv.compact(revision);
    for (const [key, options, etcdCode] of [
      ["private", {}, "permissionDenied"],
      [`${server.namespace}huge`, {}, "responseTooLarge"],
      [`${server.namespace}a`, { revision: revision - 1 }, "compacted"],
    ] as const) {
      const client = server.connect({ namespace: "", maxResponseBytes: 50_000 });
      await Promise.all([
        getAll(client.namespace(server.namespace)),
        assert.rejects(client.get(key, options), { etcdCode, operation: "get", key }),
      ]);
    }
  });

  it("combines gets while the NOSPACE alarm is raised", async () => {
    const store = server.connect();
    await putAll(store);
    const { header } = await store.kv.range("a");
    const admin = server.connectAsRoot();
    const post = (path: string, body: object, headers = {}) =>
      fetch(`http://${server.process.endpoint}/v3/${path}`, {
        method: "POST",
        body: JSON.stringify(body),
        headers,
      });
    const { token } = (await (await post("auth/authenticate", root)).json()) as { token: string };
    const alarm = { action: "ACTIVATE", alarm: "NOSPACE", memberID: String(header.memberId) };
    await (await post("maintenance/alarm", alarm, { authorization: token })).text();
    await assert.rejects(store.put("a", "b"), { etcdCode: "noSpace" });
    assert.equal(await getAll(store), 4);
    await admin.maintenance.disarm({ memberId: header.memberId, type: "noSpace" });
  });
});

forEachServer(
  "The client's combined gets with --max-txn-ops 1",
  (server) => {
    it("serves every get", async () => {
      const store = server.connect();
      await putAll(store);
      for (let round = 0; round < 3; round++) assert.equal(await getAll(store), 0);
    });
  },
  ["--max-txn-ops", "1"],
);
