/** Checks `atomic`: snapshots, retries, unknown outcomes and limits. METASTORE_FULL=1 runs 1,000 transfers. */

import assert from "node:assert/strict";
import { mock } from "node:test";
import { z } from "zod";
import {
  allKeys,
  between,
  fromKey,
  json,
  type Namespace,
  OutcomeUnknownError,
  op,
  prefix,
  type Transaction,
} from "../../../src/client/index.ts";
import { Connection } from "../../../src/client/transport/connection.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { HurriedClock } from "./faults.ts";
import { compactAll, Gate, readAll } from "./follow-fixture.ts";
import { forEachServer } from "./servers.ts";

const seed = Number(process.env["METASTORE_SEED"] ?? 1);
const transferCount = process.env["METASTORE_FULL"] === "1" ? 1_000 : 50;

const putAll = (store: Namespace, keys: readonly string[]) =>
  store.txn({ then: keys.map((key) => op.put(key, "old")) });

const getJson = async (tx: Transaction, key: string) => (await tx.get(key))?.json();
const getNumber = (tx: Transaction, key: string) => getJson(tx, key) as Promise<number | undefined>;
const putJson = (tx: Transaction, key: string, value: unknown) => tx.put(key, JSON.stringify(value));

forEachServer("The client's atomic() transactions", (server) => {
  it("a transaction reads its own writes, commits them in one revision and returns its callback's result", async () => {
    const store = server.connect();
    const { revision } = await store.put("old", "1");
    const result = await store.atomic(async (tx) => {
      tx.put("a", "first");
      putJson(tx, "a", { n: await getJson(tx, "old") });
      tx.delete("old");
      return [await getJson(tx, "a"), await tx.get("old"), await tx.outside(() => store.get("a"))];
    });
    assert.deepEqual(result, [{ n: 1 }, undefined, undefined]);
    const { kvs, header } = await store.kv.range(allKeys);
    assert.deepEqual([kvs.map((kv) => kv.string()), header.revision], [['{"n":1}'], revision + 1]);
  });

  it("a call through the client inside a transaction throws, names the method of tx, and changes nothing", async () => {
    const store = server.connect();
    const view = store.view("n/", json(z.number()));
    await using lock = await store.lock("job");
    await using session = store.session();
    const before = await store.put("n/a", "1");
    const misuses: [() => unknown, RegExp][] = [
      [() => store.get("a"), /^get: .* use tx\.get\(\)/],
      [() => store.namespace("n/").put("a", ""), /use tx\.put\(\)/],
      [() => store.create("a", ""), /use tx\.get\(\) and tx\.put\(\)/],
      [() => store.delete("n/a"), /use tx\.delete\(\)/],
      [() => store.list("n/")[Symbol.asyncIterator]().next(), /use tx\.list\(\)/],
      [() => store.txn({ then: [op.put("a", "")] }), /^txn: .* use tx\.get\(\) and tx\.put\(\)/],
      [() => store.kv.range("n/"), /use tx\.get\(\) and tx\.list\(\)/],
      [() => store.kv.put("a", ""), /use tx\.put\(\)/],
      [() => view.get("a"), /use tx\.view\(view\)\.get\(\)/],
      [() => view.put("a", 2), /use tx\.view\(view\)\.put\(\)/],
      [() => view.update("a", () => 2), /use tx\.view\(view\)\.update\(\)/],
      [() => view.list()[Symbol.asyncIterator]().next(), /use tx\.view\(view\)\.list\(\)/],
      [() => lock.put("a", ""), /use tx\.put\(\) inside lock\.atomic\(\)/],
      [() => lock.view(view).put("a", 2), /use tx\.view\(view\)\.put\(\)/],
      [() => store.atomic((inner) => inner.put("a", "")), /pass tx to the inner function/],
      [() => lock.atomic((inner) => inner.put("a", "")), /pass tx to the inner function/],
      [() => store.watch("a"), /^watch: .* move it out/],
      [() => store.follow("a"), /^follow: .* move it out/],
      [() => store.mirror("n/"), /^mirror: .* move it out/],
      [() => store.history("a")[Symbol.asyncIterator]().next(), /^history: .* move it out/],
      [() => store.changes("a", { from: 1, to: 1 }), /^changes: .* move it out/],
      [() => store.withLock("other", () => undefined), /^withLock: .* move it out/],
      [() => store.election("other").observe(), /^election.observe: .* move it out/],
      [() => session.register("a", ""), /^session.register: .* move it out/],
    ];
    for (const [misuse, message] of misuses) {
      const transaction = store.atomic(async (tx) => {
        tx.put("b", String(await tx.get("a")));
        await misuse();
      });
      await assert.rejects(transaction, { name: "TypeError", message });
    }
    assert.equal((await store.kv.range("a")).header.revision, before.revision);
  });

  it("tx.outside() allows calls through the client, which do not make the transaction run again", async () => {
    const store = server.connect();
    let runs = 0;
    await store.atomic(async (tx) => {
      await tx.outside(async () => {
        await store.get("busy");
        await store.put("busy", String(++runs));
      });
      await assert.rejects(store.get("busy"), TypeError);
      tx.put("other", "");
    });
    assert.equal(runs, 1);
  });

  it("code that a transaction has not started, or that outlives its attempt, may use the client", async () => {
    const store = server.connect();
    const [hasStarted, mayFinish] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let leftBehind: Promise<unknown> | undefined;
    await store.atomic(() => {
      leftBehind = hasStarted.promise.then(() => store.put("late", ""));
    });
    const running = store.atomic(() => {
      hasStarted.resolve();
      return mayFinish.promise;
    });
    await leftBehind;
    await store.put("concurrent", "");
    mayFinish.resolve();
    await running;
  });

  it("a listener may use the client although a transaction has opened the connection", async () => {
    const store = server.connect();
    const hasRead = Promise.withResolvers<void>();
    const copied = Promise.withResolvers<unknown>();
    const transaction = store.atomic(async (tx) => {
      await tx.get("a");
      hasRead.resolve();
      await copied.promise;
    });
    await hasRead.promise;
    await using mirror = await store.mirror("flags/");
    mirror.on("change", ({ key }) => store.put(key, "").then(copied.resolve, copied.reject));
    await store.put("flags/a", "");
    await transaction;
  });

  it("a transaction's reads, including concurrent ones, see one snapshot while another client writes", async () => {
    const store = server.connect();
    const keys = ["a", "b", "c", "d", "e", "f"];
    const writeAll = (value: number) => store.txn({ then: keys.map((key) => op.put(key, `${value}`)) });
    for (let round = 0; round < 20; round++) {
      const racing = Promise.all([0, 1, 2].map((index) => writeAll(round * 4 + index)));
      const values = await store.atomic(async (tx) => {
        const early = await Promise.all(keys.slice(1).map((key) => getJson(tx, key)));
        await racing;
        await tx.outside(() => writeAll(round * 4 + 3));
        return [...early, await getJson(tx, "a")];
      });
      assert.equal(new Set(values).size, 1, `read ${values}`);
    }
  });

  it("a transaction is retried if a key that it only read was created, changed or deleted", async () => {
    const store = server.connect();
    const interference = [() => store.put("in", "1"), () => store.put("in", "2"), () => store.delete("in")];
    const seen: unknown[] = [];
    await store.atomic(async (tx) => {
      seen.push(await getJson(tx, "in"));
      await tx.outside(() => interference.shift()?.());
      putJson(tx, "out", seen.length);
    });
    assert.deepEqual(seen, [undefined, 1, 2, undefined]);
    assert.equal((await store.get("out"))?.string(), "4");
  });

  it("a transaction is retried if a key in a listed range is created, changed or deleted, but not for other keys", async () => {
    const store = server.connect();
    const changes: [change: () => Promise<unknown>, isRetried: boolean][] = [
      [() => store.put("r/d", ""), true],
      [() => store.put(Buffer.from("r/"), ""), true],
      [() => store.put("r/z", ""), true],
      [() => store.put("r/e", ""), true],
      [() => store.put("r/e", "changed"), true],
      [() => store.delete("r/e"), true],
      [() => store.delete(Buffer.from("r/")), true],
      [() => store.delete("r/z"), true],
      [() => store.txn({ then: [op.delete("r/d"), op.put("r/c", "")] }), true],
      [() => store.delete("r/c"), true],
      [() => putAll(store, ["r", "r0"]), false],
    ];
    for (const [change, isRetried] of changes) {
      let attempts = 0;
      await store.atomic(async (tx) => {
        putJson(tx, "count", (await tx.list(prefix("r/"))).length);
        if (++attempts === 1) await tx.outside(change);
      });
      assert.equal(attempts, isRetried ? 2 : 1, String(change));
    }
  });

  it("a listing includes the transaction's own writes, and with a limit depends only on the keys up to its last", async () => {
    const store = server.connect();
    await putAll(store, ["a", "b", "d", "e", "f", "g"]);
    const changes = [() => store.delete("d"), () => putAll(store, ["e0", "f"])];
    const listings: string[] = [];
    await store.atomic(async (tx) => {
      tx.delete("a");
      tx.put("b", "new");
      tx.put("c", "new");
      tx.put("z", "new");
      const kvs = await tx.list(allKeys, { limit: 3 });
      listings.push(kvs.map((kv) => `${kv.keyString()}=${kv.string()}`).join(" "));
      await tx.outside(() => changes.shift()?.());
    });
    assert.deepEqual(listings, ["b=new c=new d=old", "b=new c=new e=old"]);
  });

  it("a transaction can list and write 128 keys, however often it reads them, and list more if it does not write", async () => {
    const store = server.connect();
    const keys = Array.from({ length: 128 }, (_, index) => `k/${100 + index}`);
    await store.atomic((tx) => {
      for (const key of keys) tx.put(key, "1");
    });
    const rewrite = async (tx: Transaction) => {
      await Promise.all([tx.get("k/100"), tx.list(between("k/", "k/150")), tx.list(fromKey("k/140"))]);
      for (const key of keys) tx.put(key, "2");
    };
    await store.atomic(rewrite);
    await store.put("k/extra", "");
    await assert.rejects(store.atomic(rewrite), { etcdCode: "tooManyOps", message: /depends on 129 keys/ });
    assert.equal((await store.atomic((tx) => tx.list(allKeys))).length, 129);
  });

  it("keepLease keeps the lease that an earlier put of the transaction chose, and rejects a key that it has deleted", async () => {
    const store = server.connect();
    const { id: lease } = await store.leases.grant(300);
    await store.put("stored", "old", { lease });
    await store.atomic(async (tx) => {
      tx.put("created", "old", { lease });
      for (const key of ["created", "stored"]) {
        tx.put(key, "new", { keepLease: true });
        assert.equal((await tx.get(key))?.lease, lease);
      }
    });
    const recreate = (tx: Transaction) => {
      tx.delete("stored");
      tx.put("stored", "", { keepLease: true });
    };
    await assert.rejects(store.atomic(recreate), { name: "NotFoundError", key: `${server.namespace}stored` });
    const { kvs } = await store.kv.range(allKeys);
    assert.deepEqual(
      kvs.map((kv) => [kv.string(), kv.lease]),
      Array(2).fill(["new", lease]),
    );
  });

  it("a transaction reads and writes a view with its schema, and writes nothing if a value is invalid", async () => {
    const store = server.connect();
    const schema = z.object({
      wait: z.number().transform((seconds) => seconds * 1000),
      runs: z.number().default(0),
    });
    const jobs = store.namespace("app/").view("jobs/", json(schema));
    await jobs.put("gone", { wait: 1 });
    const listed = await store.atomic(async (tx) => {
      const view = tx.view(jobs);
      view.delete("gone");
      view.put("a", { wait: 30 });
      await Promise.all([1, 2].map(() => view.update("a", (job, { runs }) => ({ ...job, runs: runs + 1 }))));
      return view.list();
    });
    assert.deepEqual(listed, [{ key: "a", value: { wait: 30_000, runs: 2 }, revision: 0 }]);
    const invalid = { name: "InvalidValueError", key: `${server.namespace}app/jobs/a` };
    for (const change of [{ unknown: 3 }, { wait: "soon" as never }]) {
      const writeBack = async (tx: Transaction) => {
        tx.put("other", "");
        tx.view(jobs).put("a", { ...(await tx.view(jobs).get("a"))!.value, ...change });
      };
      await assert.rejects(store.atomic(writeBack), invalid);
    }
    assert.deepEqual([...(await readAll(store))], [["app/jobs/a", '{"wait":30,"runs":2}']]);
    await assert.rejects(
      store.namespace("other/").atomic((tx) => tx.view(jobs)),
      /outside the transaction's namespace/,
    );
    await assert.rejects(
      server.connect().atomic((tx) => tx.view(jobs)),
      /belongs to another client/,
    );
  });

  it("a transaction is retried if the revision that it reads is compacted, even if its callback catches the error", async () => {
    const store = server.connect();
    await store.put("b", "2");
    let attempts = 0;
    const result = await store.atomic(async (tx) => {
      await tx.get("a");
      if (++attempts < 3) await compactAll(server.connectAsRoot());
      return attempts === 1 ? getJson(tx, "b") : getJson(tx, "b").catch(() => "failed");
    });
    assert.deepEqual([result, attempts], [2, 3]);
  });

  it("a transaction writes nothing if its callback throws, and cannot be used afterwards", async () => {
    const store = server.connect();
    const failure = new Error("insufficient funds");
    let leaked!: Transaction;
    const running = store.atomic((tx) => {
      leaked = tx;
      tx.put("a", "1");
      throw failure;
    });
    await assert.rejects(running, (error) => error === failure);
    assert.equal(await store.get("a"), undefined);
    assert.throws(() => leaked.put("a", "1"), /the transaction has ended/);
    await assert.rejects(leaked.get("a"), /the transaction has ended/);
  });

  it("a transaction is not retried if the response to its commit is lost", async () => {
    const gate = await Gate.start(server.process.endpoint);
    try {
      let attempts = 0;
      const running = server.connect({ endpoints: gate.endpoint }).atomic(async (tx) => {
        attempts += 1;
        putJson(tx, "count", ((await getNumber(tx, "count")) ?? 0) + 1);
        gate.dropResponses();
      });
      const rejected = assert.rejects(running, OutcomeUnknownError);
      for await (const change of server.connect().follow("count")) if (change.type === "put") break;
      gate.shut();
      gate.open();
      await rejected;
      assert.equal(attempts, 1);
    } finally {
      gate.stop();
    }
  });

  it("a transaction's errors explain the server's limit on operations, and name a key whose value is not JSON", async () => {
    const store = server.connect();
    const running = store.atomic((tx) => {
      for (let index = 0; index < 129; index++) tx.put(`${index}`, "");
    });
    await assert.rejects(running, {
      etcdCode: "tooManyOps",
      message: /depends on 0 keys and writes 129.*--max-txn-ops/,
    });
    await store.put("bad", "{");
    await assert.rejects(
      store.atomic((tx) => tx.view(store.view("", json())).get("bad")),
      { name: "InvalidValueError", key: `${server.namespace}bad` },
    );
  });

  it("a transaction whose callback never returns fails without writing when it times out or its signal is aborted", async () => {
    const store = server.connect();
    const hang = (tx: Transaction) => new Promise(() => tx.put("a", "1"));
    await assert.rejects(store.atomic(hang, { timeoutMs: 20 }), {
      code: "DEADLINE_EXCEEDED",
      outcome: "not-applied",
    });
    await assert.rejects(store.atomic(hang, { signal: AbortSignal.timeout(20) }), {
      code: "CANCELLED",
      outcome: "not-applied",
    });
    assert.equal(await store.get("a"), undefined);
  });

  it("a transaction that times out during its commit fails with DEADLINE_EXCEEDED and an unknown outcome", async () => {
    const clock = new HurriedClock();
    const store = server.connect({}, clock);
    const { unary } = Connection.prototype;
    const timingOut: typeof unary = function (this: Connection, ...parameters) {
      const response = unary.apply(this, parameters);
      if (parameters[0].endsWith("/Txn"))
        for (const [fire, delayMs] of [...clock.pending]) if (delayMs === 54_321) fire();
      return response;
    };
    const mocked = mock.method(Connection.prototype, "unary", timingOut);
    await assert.rejects(
      store.atomic((tx) => tx.put("a", "1"), { timeoutMs: 54_321 }).finally(() => mocked.mock.restore()),
      { name: "OutcomeUnknownError", code: "DEADLINE_EXCEEDED", message: /within 54321 ms/ },
    );
  });

  it(`${transferCount} concurrent transactions that transfer amounts between 10 accounts each take effect once (seed ${seed})`, async function () {
    // The retries keep this process busy, so on a loaded host they outlast the default timeout.
    const timeoutMs = 600_000;
    this.timeout(2 * timeoutMs);
    const clients = [server.connect(), server.connect(), server.connect()] as const;
    const random = createPrng(seed);
    const balances = Array.from({ length: 10 }, () => 1_000);
    for (const [account, balance] of balances.entries()) await clients[0].put(`${account}`, `${balance}`);
    const transfers = Array.from({ length: transferCount }, (_, index) => {
      const from = random.below(10);
      const to = (from + 1 + random.below(9)) % 10;
      const amount = 1 + random.below(50);
      balances[from]! -= amount;
      balances[to]! += amount;
      return clients[index % clients.length]!.atomic(
        async (tx) => {
          const [source, target] = await Promise.all(
            [from, to].map((account) => getNumber(tx, `${account}`)),
          );
          putJson(tx, `${from}`, source! - amount);
          putJson(tx, `${to}`, target! + amount);
        },
        { timeoutMs },
      );
    });
    await Promise.all(transfers);
    assert.deepEqual([...(await readAll(clients[0])).values()].map(Number), balances);
  });
});
