/** Groups writes into operations and undoes them through the client's public API, as a user who may access only `app/`. */

import assert from "node:assert/strict";
import {
  connect,
  json,
  type MetaStoreClient,
  type Namespace,
  OutcomeUnknownError,
  op,
  prefix,
  UndoIncompleteError,
} from "../../../src/index.ts";
import { limits } from "../../../src/lib/limits.ts";
import { cleanUp, metastore, startTestServer } from "../support/cli-process.ts";

describe("Undo in the client", function () {
  this.timeout(180_000);
  let root: MetaStoreClient;
  let client: MetaStoreClient;
  let app: Namespace;

  const contents = async () =>
    (await app.list(prefix("")).toArray()).map((kv) => `${kv.keyString()}=${kv.string()}`).join(" ");
  async function deployBadly() {
    const deploy = await app.operation({ note: "v2" });
    await deploy.put("a", "bad");
    await deploy.delete("b");
    await deploy.put("new/c", "bad");
    return deploy;
  }

  before(async () => {
    const { endpoint } = await startTestServer({
      flags: ["--listen-peer-urls=http://127.0.0.1:0", "--bcrypt-cost=4"],
    });
    const env = { METASTORE_ENDPOINTS: endpoint, METASTORE_USER: "root:pw", METASTORE_TIMEOUT: "1m" };
    await metastore(["batch"], { env, stdin: "auth enable --create-root\nuser add deploy:pw --prefix app/" });
    const connectAs = (name: string) =>
      connect({ endpoints: endpoint, user: { name, password: "pw" }, timeoutMs: 60_000 });
    [root, client] = [connectAs("root"), connectAs("deploy")];
  });
  beforeEach(async () => {
    app = client.namespace("app/");
    await root.delete(prefix("app/"));
    await app.txn({ then: [op.put("a", "1"), op.put("b", "")] });
  });
  after(() => {
    root?.destroy();
    client?.destroy();
    cleanUp();
  });

  it("takes back an operation but not a parallel one with the same note, and then takes back the undo", async () => {
    const parallel = await app.operation({ note: "v2" });
    const deploy = await deployBadly();
    await parallel.put("other", "kept");
    await deploy.put("a", "worse");
    const plan = await deploy.previewUndo(deploy.id);
    assert.deepEqual(
      plan.steps.map(({ action, key, before, after }) => `${action} ${key} ${before} -> ${after}`),
      ["overwrite a worse -> 1", "create b undefined -> ", "delete new/c bad -> undefined"],
    );
    const { isComplete, undoId } = await plan.apply();
    assert.deepEqual([plan.isComplete, isComplete, await contents()], [true, true, "a=1 b= other=kept"]);
    assert.equal((await client.undo(deploy.id)).undoId, undefined);
    await client.undo(undoId!);
    assert.equal(await contents(), "a=worse new/c=bad other=kept");
  });

  it("merges only with the option, and says that it could", async () => {
    await app.put("json", '{"timeout":30,"size":1}');
    const deploy = await app.operation({ note: "v2" });
    await deploy.put("json", '{"timeout":0,"size":1}');
    await root.put("app/json", '{"timeout":0,"size":8}');
    await assert.rejects(app.undo(deploy.id), (error: UndoIncompleteError) => {
      assert.match(error.message, /the option merge would restore 1 key/);
      return error.result.steps[0]?.merge === "possible";
    });
    const stale = await app.previewUndo(deploy.id, { merge: true });
    assert.equal(`${stale.steps[0]?.merge} ${stale.steps[0]?.after}`, 'planned {"timeout":30,"size":8}');
    await root.put("app/json", '{"timeout":0,"size":9}');
    assert.equal((await stale.apply()).steps[0]?.outcome, "conflict");
    await app.undo(deploy.id, { merge: true });
    assert.equal(await contents(), 'a=1 b= json={"timeout":30,"size":9}');
  });

  it("records every kind of write with the operation and its note, apart from the keys of locks, elections and sessions", async () => {
    const deploy = await app.operation({ note: "v2" });
    const { revision: from } = await deploy.namespace("data/").put("a", "1");
    await deploy.kv.put("data/b", "1");
    await deploy.view("data/", json(Number)).update("a", () => 2);
    await deploy.atomic((tx) => tx.put("data/c", "1"));
    const lease = await deploy.lease({ ttl: 600 });
    await deploy.withLock("lock", (lock) => lock.put("data/d", "1"), { lease });
    const leadership = await deploy.election("election").campaign("a", { lease });
    await leadership.proclaim("b");
    await leadership.release();
    const session = deploy.session({ ttl: 600 });
    await session.register("service", "");
    await session.close();
    const { header } = await deploy.txn({ then: [op.put("data/e", "1")] });
    for await (const { kv } of app.changes(prefix(""), { from, to: header.revision })) {
      const [stamp] = await app.stamps([{ key: kv.key, revision: kv.revision }]);
      const expected = kv.keyString().startsWith("data/") ? [deploy.id, "v2"] : [undefined, ""];
      assert.deepEqual([stamp?.operation, stamp?.note], expected, kv.keyString());
    }
    await app.undo(deploy.id);
    assert.equal(await contents(), "a=1 b=");
  });

  it("succeeds for an operation that wrote nothing, but not for a mistyped ID", async () => {
    const { id } = await client.operation();
    const { isComplete, undoId, steps } = await client.undo(id);
    assert.deepEqual([isComplete, undoId, steps], [true, undefined, []]);
    await assert.rejects(client.undo(id.replace(/-.*/, "-0123456789")), {
      name: "UndoRejectedError",
      problem: "noChanges",
    });
    for (const invalid of ["", "v2", undefined]) await assert.rejects(client.undo(invalid!), TypeError);
  });

  it("fails if it keeps a later change, and names the author that overwrite discards", async () => {
    const { id } = await deployBadly();
    await root.put("app/a", "later");
    const error = await app.undo(id).catch((failure) => failure);
    assert.ok(error instanceof UndoIncompleteError);
    assert.match(error.message, /1 key could not be restored, starting with "a"/);
    assert.equal(await contents(), "a=later b=");
    const { steps } = await app.undo(id, { overwrite: true });
    assert.deepEqual([steps[0]?.laterAuthors, await contents()], [["root"], "a=1 b="]);
  });

  it("skips a key that has changed since the preview, even with overwrite", async () => {
    const plan = await app.previewUndo((await deployBadly()).id, { overwrite: true });
    await root.put("app/a", "later");
    const { isComplete, steps } = await plan.apply();
    assert.deepEqual([isComplete, steps[0]?.outcome, await contents()], [false, "conflict", "a=later b="]);
  });

  it("undoes only a part of an operation if a prefix says so", async () => {
    const { id } = await deployBadly();
    await assert.rejects(app.namespace("new/").undo(id), { problem: "otherKeys" });
    await app.undo(id, { prefix: "new/" });
    assert.equal(await contents(), "a=bad");
  });

  it("writes nothing if it is cancelled beforehand", async () => {
    const plan = await app.previewUndo((await deployBadly()).id);
    await assert.rejects(plan.apply({ signal: AbortSignal.abort() }), {
      code: "CANCELLED",
      outcome: "not-applied",
    });
    assert.equal(await contents(), "a=bad new/c=bad");
  });

  for (const isResponseLost of [false, true]) {
    it(`reports an unknown outcome if it is cancelled ${isResponseLost ? "during" : "after"} a transaction, and can continue`, async () => {
      const deploy = await app.operation();
      await Promise.all(
        Array.from({ length: limits.txnOpsMax + 1 }, (_, index) => deploy.put(`n/${index}`, "")),
      );
      const plan = await app.previewUndo(deploy.id);
      const cancellation = new AbortController();
      const send = app.kv.commit.bind(app.kv);
      app.kv.commit = async (txn, options) => {
        app.kv.commit = send;
        const result = await send(txn, options);
        cancellation.abort();
        if (isResponseLost) throw new OutcomeUnknownError({ grpc: 1, message: "aborted", endpoint: "" });
        return result;
      };
      await assert.rejects(plan.apply({ signal: cancellation.signal }), {
        name: "OutcomeUnknownError",
        code: "CANCELLED",
      });
      const { steps } = await plan.apply();
      assert.ok(steps.every(({ outcome }) => outcome === "delete"));
      assert.equal(await contents(), "a=1 b=");
    });
  }

  it("fails if the changes have been erased", async () => {
    const { id } = await deployBadly();
    await root.kv.compact((await root.put("end", "")).revision, { forget: true });
    await assert.rejects(app.undo(id), { problem: "missingHistory" });
  });

  it("rejects a plan that exceeds the limit, unless maxBytes is raised", async () => {
    const deploy = await app.operation();
    const value = Buffer.alloc(2 ** 20);
    // Each value counts at least twice. Many values of one key would fit, because only the first and the last are needed.
    for (let sizeBytes = 0; sizeBytes <= limits.clientUndoBytesMax; sizeBytes += 2 * value.length)
      await deploy.put(`k${sizeBytes}`, value);
    await assert.rejects(app.undo(deploy.id), { problem: "tooLarge", message: /maxBytes/ });
    await app.undo(deploy.id, { maxBytes: 2 * limits.clientUndoBytesMax });
    assert.equal(await contents(), "a=1 b=");
  });
});
