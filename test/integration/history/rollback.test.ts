/** Checks that a rollback keeps concurrent changes, can be resumed, and reports its outcome truthfully. */

import assert from "node:assert/strict";
import { toErrorReport } from "../../../src/cli/errors/error-report.ts";
import { allKeys, type Namespace, op } from "../../../src/client/index.ts";
import { Gate, readAll } from "../../contract/client/follow-fixture.ts";
import { forEachServer } from "../../contract/client/servers.ts";
import { rollBack } from "./fixture.ts";

async function putAll(store: Namespace, keys: Iterable<string>, value: string): Promise<number> {
  const operations = [...keys].map((key) => op.put(key, value));
  return (
    await store
      .txn()
      .do(...operations)
      .commit()
  ).header.revision;
}

const contents = async (store: Namespace) => Object.fromEntries(await readAll(store));

forEachServer("metastore rollback", (server) => {
  for (const [change, interfere] of Object.entries<(store: Namespace) => Promise<unknown>>({
    changes: (store) => store.put("a", "theirs"),
    deletes: (store) => store.delete("a"),
    creates: (store) => store.put("c", "theirs"),
  })) {
    it(`an atomic rollback writes nothing if another client ${change} a key while the confirmation prompt is shown`, async () => {
      const store = server.connect();
      const to = await putAll(store, "ab", "old");
      await putAll(store, "ab", "new");
      let expected: unknown;
      const { error, stdout } = await rollBack(store, { to }, async () => {
        await interfere(store);
        expected = await contents(store);
      });
      assert.deepEqual([toErrorReport(error).exitCode, stdout], [6, ""]);
      assert.deepEqual(await contents(store), expected);
    });
  }

  it("a rollback restores 127 keys in one revision, and warns that restoring 128 keys is not atomic", async () => {
    const store = server.connect();
    const keys = Array.from({ length: 128 }, (_, index) => `k${index}`);
    const to = await putAll(store, keys, "old");
    for (const [count, transactions] of [
      [127, 1],
      [128, 2],
    ] as const) {
      const base = await putAll(store, keys.slice(0, count), "new");
      const { error } = await rollBack(store, { to }, (stderr) =>
        assert.equal(stderr.includes("not atomic"), transactions > 1),
      );
      assert.ifError(error);
      assert.equal((await store.kv.range("k")).header.revision, base + transactions);
    }
  });

  it("a rollback to a revision that does not exist yet is rejected", async () => {
    await assert.rejects(rollBack(server.connect(), { to: 1e9 }), { name: "UsageError" });
  });

  it("a rollback uses several transactions if the values do not fit in one request", async () => {
    const store = server.connect();
    await store.put("a", "a".repeat(900_000));
    const { revision } = await store.put("b", "b".repeat(900_000));
    await store.delete(allKeys);
    const { error, stdout } = await rollBack(store, { to: revision });
    assert.deepEqual([error, stdout], [undefined, "PUT\ta\nPUT\tb\n"]);
  });

  it("a rollback in several transactions skips keys that were changed or lost their lease meanwhile", async () => {
    const store = server.connect();
    const { id } = await store.leases.grant(600);
    await store.put("d", "old", { lease: id });
    const to = await putAll(store, "abc", "old");
    await putAll(store, "abcde", "new");
    const { error, stdout } = await rollBack(store, { to, stepsPerTxn: 2 }, async () => {
      await putAll(store, "bef", "theirs");
      await store.leases.revoke(id);
    });
    assert.equal(toErrorReport(error).exitCode, 6);
    assert.equal(stdout, "PUT\ta\nCONFLICT\tb\nPUT\tc\nLEASE-GONE\td\nCONFLICT\te\n");
    assert.deepEqual(await contents(store), {
      a: "old",
      b: "theirs",
      c: "old",
      d: "new",
      e: "theirs",
      f: "theirs",
    });
  });

  it("an atomic rollback writes nothing if the lease of a key to restore is revoked while the confirmation prompt is shown", async () => {
    const store = server.connect();
    const { id } = await store.leases.grant(600);
    const { revision } = await store.put("a", "old", { lease: id });
    await putAll(store, "ab", "new");
    const { error } = await rollBack(store, { to: revision }, () => store.leases.revoke(id));
    assert.equal(toErrorReport(error).exitCode, 6);
    assert.deepEqual(await contents(store), { a: "new", b: "new" });
  });

  it("a rollback whose response is lost reports an unknown outcome, and --resume keeps other clients' later changes", async () => {
    const store = server.connect();
    const to = await putAll(store, "abcde", "old");
    await store.delete("a");
    const base = await putAll(store, "bcde", "new");
    const gate = await Gate.start(server.process.endpoint);
    const cutOff = server.connect({ endpoints: gate.endpoint });
    const txn = cutOff.txn.bind(cutOff);
    cutOff.txn = () => {
      gate.dropResponses();
      return txn();
    };
    const interrupted = rollBack(cutOff, { to, stepsPerTxn: 3 });
    for await (const _ of store.watch("a", { startRevision: base + 1 })) break;
    gate.stop();
    const report = toErrorReport((await interrupted).error);
    assert.deepEqual(
      [report.outcome, report.hint],
      ["unknown", `repeat the command with --resume ${to}..${base}`],
    );
    assert.match(report.why!, /^0 of 5 keys .* is unknown/);

    // The keys a and b return to their states from before the rollback, as if it had not reached them yet.
    await store.delete("a");
    await store.put("b", "new");
    await putAll(store, "df", "theirs");
    const { error, stdout } = await rollBack(store, { to, base, stepsPerTxn: 3 });
    assert.equal(toErrorReport(error).exitCode, 6);
    assert.equal(stdout, "CONFLICT\ta\nCONFLICT\tb\nCONFLICT\td\nPUT\te\n");
    assert.deepEqual(await contents(store), { b: "new", c: "old", d: "theirs", e: "old", f: "theirs" });
  });
});
