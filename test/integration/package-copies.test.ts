/** Passes objects between two copies of the built library. One copy is minified, as in a bundled application. */

import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { transform } from "esbuild";
import type * as Library from "../../src/index.ts";
import type * as Testing from "../../src/testing/index.ts";
import { checkBuild, repositoryRoot } from "../support/harness/index.ts";
import { isBlocked } from "../support/harness/polling.ts";

type Class = abstract new (...args: never) => object;

const classesOf = (copy: object): Map<string, Class> =>
  new Map(
    Object.entries(copy).filter(([, value]) =>
      /^class\b/.test(typeof value === "function" ? `${value}` : ""),
    ),
  );

describe("two copies of the package in one process", function () {
  this.timeout(60_000);
  let one: typeof Library;
  let other: typeof Library;
  let cluster: Testing.TestCluster;

  before(async () => {
    checkBuild();
    const built = (path: string): string => join(repositoryRoot, "dist", path);
    const folder = mkdtempSync(join(tmpdir(), "metastore-copies-"));
    const { code } = await transform(readFileSync(built("cjs/index.js")), { minify: true, format: "cjs" });
    writeFileSync(join(folder, "minified.cjs"), code);
    other = createRequire(import.meta.url)(join(folder, "minified.cjs"));
    rmSync(folder, { recursive: true });
    one = await import(pathToFileURL(built("index.js")).href);
    const testing: typeof Testing = await import(pathToFileURL(built("testing/index.js")).href);
    cluster = await testing.startCluster();
  });
  after(() => cluster?.close());

  it("agree on instanceof for every pair of exported classes", () => {
    const [ours, theirs] = [classesOf(one), classesOf(other)];
    assert.deepEqual([...theirs.keys()].sort(), [...ours.keys()].sort());
    assert.notEqual(other.ExistsError.name, "ExistsError", "the second copy is not minified");
    assert.ok(ours.has("ExistsError"));
    for (const [name, type] of ours) {
      assert.equal(type.name, name);
      const foreign = Object.create(theirs.get(name)!.prototype);
      for (const [testedName, tested] of ours) {
        const expected = type === tested || Object.prototype.isPrototypeOf.call(tested, type);
        assert.equal(foreign instanceof tested, expected, `${name} instanceof ${testedName}; see brand()`);
      }
      for (const value of [undefined, null, name, {}, new Error()] as unknown[])
        assert.equal(value instanceof type, false);
    }
  });

  it("have a brand on every public class that the library tests with instanceof", () => {
    const folder = join(repositoryRoot, "src");
    const source = readdirSync(folder, { recursive: true, encoding: "utf8" })
      .filter((path) => /^(client\/.*|testing\/.*|lib\/errors)\.ts$/.test(path))
      .map((path) => readFileSync(join(folder, path), "utf8"))
      .join("\n");
    const exported = new Set(readFileSync(join(folder, "client/index.ts"), "utf8").match(/\w+/g));
    const tested = [...source.matchAll(/\binstanceof (\w+)/g)].map(([, name]) => name!);
    const names = [...new Set(tested)].filter((name) => exported.has(name));
    assert.ok(names.includes("Lease"));
    assert.deepEqual(
      names.filter((name) => !source.includes(`brand(${name}, "${name}")`)),
      [],
    );
  });

  it("keep an application's subclass distinct from its base class", () => {
    class OwnError extends one.UsageError {}
    assert.ok(new OwnError("", "") instanceof OwnError);
    assert.ok(new OwnError("", "") instanceof other.UsageError);
    assert.ok(!(new one.UsageError("", "") instanceof OwnError));
  });

  it("accept each other's ranges, conditions, operations, transactions and codecs", async () => {
    const client = cluster.connect({ namespace: "objects/" });
    const nested = { then: [other.op.put("a/2", "2")] };
    const { succeeded } = await client.txn({
      if: [other.compare.version(one.prefix("a/")).equals(0), one.compare.version(other.allKeys).equals(0)],
      then: [other.op.put("a/1", "1"), one.op.txn(nested)],
    });
    assert.ok(succeeded);
    for (const range of [other.prefix("a/"), other.fromKey("a"), other.between("a", "b"), other.allKeys])
      assert.equal((await client.kv.range(range)).count, 2);
    assert.equal((await client.view("a/", other.json()).get("2"))?.value, 2);
    assert.equal((await client.atomic((tx) => tx.list(other.prefix("a/")))).length, 2);
    const watcher = client.watch(other.prefix("a/"));
    await watcher.created;
    assert.equal((await client.delete(other.prefix("a/"))).deleted, 2);
    const { value } = await watcher[Symbol.asyncIterator]().next();
    assert.ok(value?.kv instanceof other.KeyValue);
    await assert.rejects(client.get(other.allKeys as never), /range/);
  });

  it("reject a field that the other copy's codec drops", async () => {
    const codec = other.json(() => ({}));
    const view = cluster.connect().view("dropped/", codec);
    await assert.rejects(view.put("a", { isAdmin: true }), other.InvalidValueError);
  });

  it("accept each other's leases and clients, and recognize each other's errors", async () => {
    const client = cluster.connect();
    const foreign = other.connect({ endpoints: cluster.endpoints, timeoutMs: 30_000 });
    try {
      const lease = await foreign.lease({ ttl: 600 });
      const lock = await client.lock("job", { lease });
      await assert.rejects(foreign.lock("job", { waitMs: 0 }), one.LockTimeoutError);
      await cluster.expireLease(lease);
      await assert.rejects(lock.put("a", "1"), other.LockLostError);
      await assert.rejects(client.lock("job", { lease }), other.LeaseLostError);
      const reconnect = await cluster.cutOff(foreign);
      const read = foreign.get("a");
      assert.ok(await isBlocked(read));
      await reconnect();
      await read;
    } finally {
      foreign.destroy();
    }
  });
});
