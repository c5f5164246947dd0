import assert from "node:assert/strict";
import { inspect } from "node:util";
import * as v from "valibot";
import { z } from "zod";
import {
  allKeys,
  compare,
  ExistsError,
  type InvalidValueOptions,
  json,
  KeyRange,
  NotFoundError,
  op,
  text,
} from "../../../src/client/index.ts";
import { TestClock } from "../../support/harness/test-clock.ts";
import { warningsOf } from "../../support/harness/warnings.ts";
import { readAll } from "./follow-fixture.ts";
import { forEachServer } from "./servers.ts";

const validators = {
  zod: json(z.object({ replicas: z.number() })),
  valibot: json(v.object({ replicas: v.number() })),
  "an asynchronous function": json(async (value) => {
    const { replicas } = value as { replicas: unknown };
    if (typeof replicas !== "number") throw new Error("replicas: expected a number");
    return { replicas };
  }),
};

forEachServer("Typed views", (server) => {
  it("a typed view of a prefix writes, reads, lists and deletes values by keys relative to that prefix", async () => {
    const store = server.connect();
    const config = store.view("config/", validators.zod);
    const { revision } = await config.create("api", { replicas: 1 });
    const entry = { key: "api", value: { replicas: 1 }, revision };
    await assert.rejects(config.create("api", { replicas: 2 }), ExistsError);
    assert.deepEqual(await config.get("api"), entry);
    assert.equal((await store.get("config/api"))?.string(), '{"replicas":1}');
    const listed = [];
    for await (const each of config.list()) listed.push(each);
    assert.deepEqual(listed, [entry]);
    await config.delete("api", { ifRevision: revision });
    assert.equal(await config.get("api"), undefined);
  });

  for (const [name, codec] of Object.entries(validators)) {
    it(`a typed view of keys names the key and the field in its error if the validator (${name}) rejects a value`, async () => {
      const store = server.connect();
      const config = store.view("config/", codec);
      const { revision } = await store.put("config/api", '{"replicas":"two"}');
      const expected = {
        name: "InvalidValueError",
        key: `${server.namespace}config/api`,
        message: /replicas: /,
      };
      await assert.rejects(config.get("api"), { ...expected, revision });
      await assert.rejects(config.put("api", { replicas: Number.NaN }), { ...expected, revision: undefined });
      assert.equal((await store.get("config/api"))?.revision, revision);
    });
  }

  it("a typed view of keys rejects a stored value that is not valid JSON or not valid UTF-8", async () => {
    const store = server.connect();
    await store.put("a", "{");
    await store.put("b", Buffer.from([0x22, 0xff, 0x22]));
    await assert.rejects(store.view("", json()).get("a"), { name: "InvalidValueError" });
    await assert.rejects(store.view("", json()).get("b"), { name: "InvalidValueError" });
    await assert.rejects(store.view("", text).get("b"), { name: "InvalidValueError" });
  });

  it("the error for a stored value that is not valid JSON does not include the value", async () => {
    const store = server.connect();
    await store.put("a", "s3cret");
    const isDiscreet = (error: unknown) => !inspect(error).includes("s3cret");
    await assert.rejects(store.view("", json()).get("a"), isDiscreet);
    await assert.rejects(async () => (await store.get("a"))!.json(), isDiscreet);
  });

  it("a typed view of keys rejects a value if the validator function returns nothing", async () => {
    const codec = json((): unknown => undefined);
    await assert.rejects(server.connect().view("", codec).put("a", 1), /the validator returned undefined/);
  });

  it("rejects a validator function that is a predicate", async () => {
    const client = server.connect();
    const isText = json((value) => typeof value === "string");
    await assert.rejects(client.view("", isText).put("a", "text" as never), /like a predicate/);
    const isFlag = json((value) => typeof value === "boolean");
    await assert.rejects(client.view("", isFlag).put("a", false), /like a predicate/);
    await client.view("", json(Boolean)).put("a", false);
  });

  it("update() ends on its timeout or AbortSignal even while its callback is still computing the new value", async () => {
    const clock = new TestClock();
    const counters = server.connect({}, clock).view("", json(z.number()));
    const never = new Promise<number>(() => undefined);
    const outlastTimeout = () => {
      clock.advance(60_000);
      return never;
    };
    await assert.rejects(counters.update("a", outlastTimeout, { initial: 0, timeoutMs: 60_000 }), {
      code: "DEADLINE_EXCEEDED",
      outcome: "not-applied",
      message: /update function was still running/,
    });
    const controller = new AbortController();
    const abort = () => {
      controller.abort();
      return never;
    };
    await assert.rejects(counters.update("a", abort, { initial: 0, signal: controller.signal }), {
      code: "CANCELLED",
      outcome: "not-applied",
    });
  });

  it("the iterators of follow() and observe() end on return(), even while a next() call is pending", async () => {
    const store = server.connect();
    for (const iterator of [
      store.follow("a"),
      store.view("", text).follow(),
      store.election("e").observe(),
    ]) {
      await iterator.next();
      const results = await Promise.all([iterator.next(), iterator.return()]);
      assert.ok(results.every(({ done }) => done));
    }
  });

  it("an empty key cannot be used to reach keys outside the client's namespace prefix", async () => {
    const store = server.connectAsRoot().namespace(server.namespace);
    const emptyStart = { key: "", rangeEnd: "\0", prevKv: false };
    const condition = { ...compare.version(allKeys).equals(0), key: "" } as never;
    const nested = op.txn({ if: [condition] });
    for (const call of [
      () => store.kv.range(""),
      () => store.kv.put("", ""),
      () => store.kv.delete(""),
      () => store.txn({ if: [compare.version("").equals(0)] }),
      () => store.txn({ if: [condition] }),
      () => store.txn({ then: [nested] }),
      () => store.txn({ then: [op.get("")] }),
      () => store.txn({ then: [{ case: "deleteRange", request: emptyStart } as never] }),
    ])
      await assert.rejects(call, /key is not provided/, String(call));
    for (const target of ["", Buffer.alloc(0), new KeyRange("" as never, allKeys.rangeEnd)])
      assert.throws(() => store.watch(target), /^TypeError: watch: the key must not be empty/);
  });

  it("update() applies each of 30 concurrent read-modify-write operations on a key exactly once", async () => {
    const counters = server.connect().view("counters/", json(z.number()));
    await Promise.all(
      Array.from({ length: 30 }, () => counters.update("a", (count) => count + 1, { initial: 0 })),
    );
    assert.equal((await counters.get("a"))?.value, 30);
  });

  it("update() changes a key's value but keeps its lease", async () => {
    const store = server.connect();
    const counters = store.view("", json(z.number()));
    await counters.put("a", 1, { ttl: 300 });
    const { lease } = (await store.get("a"))!;
    await counters.update("a", (count) => count + 1);
    assert.equal((await store.get("a"))?.lease, lease);
  });

  it("a typed view stores a schema's input, whatever it has read before", async () => {
    const store = server.connect();
    const schema = z.object({
      wait: z.number().transform((seconds) => seconds * 1000),
      runs: z.number().default(0),
    });
    const jobs = store.view("", json(schema));
    await jobs.create("a", { wait: 30 });
    const { value } = await jobs.update("a", (job, { runs }) => ({ wait: job.wait * 2, runs: runs + 1 }));
    assert.deepEqual(value, { wait: 60_000, runs: 1 });
    assert.deepEqual((await jobs.get("a"))?.value, value);
    assert.deepEqual([...(await readAll(store))], [["a", '{"wait":60,"runs":1}']]);
    await jobs.put("a", { wait: 60_000 });
    const body = { wait: 1, isAdmin: true };
    for (const write of [
      () => jobs.put("a", body),
      () => jobs.create("b", body),
      () => jobs.update("a", () => body),
    ])
      await assert.rejects(write, { name: "InvalidValueError", message: /drops the field "isAdmin"/ });
    assert.deepEqual([...(await readAll(store))], [["a", '{"wait":60000}']]);
  });

  it("update() rejects a missing key unless an initial value is given", async () => {
    await assert.rejects(
      server
        .connect()
        .view("", json(z.number()))
        .update("a", (count) => count),
      NotFoundError,
    );
  });

  it("every reader fails on an invalid value, or treats its key as missing if it has onInvalid", async () => {
    const client = server.connect();
    const view = client.view("n/", json(Number));
    await client.txn({ then: [op.put("n/a", "1"), op.put("n/b", "{"), op.put("n/c", "3")] });
    const keysOf = (entries: readonly ({ key: string } | undefined)[]) =>
      entries.flatMap((entry) => entry?.key ?? []);
    const readers: ((options: InvalidValueOptions) => Promise<string[]>)[] = [
      async (options) => keysOf(await Promise.all([..."abc"].map((key) => view.get(key, options)))),
      async (options) => keysOf(await view.list(options).toArray()),
      async (options) => [...(await view.mirror(options)).keys()],
      async (options) => keysOf(await client.atomic((tx) => tx.view(view).list(options))),
      async (options) =>
        keysOf(
          await client.atomic((tx) => Promise.all([..."abc"].map((key) => tx.view(view).get(key, options)))),
        ),
      async (options) => {
        const keys: string[] = [];
        for await (const change of view.follow(options)) {
          if (change.type === "synced") break;
          keys.push(change.key);
        }
        return keys;
      },
    ];
    const key = `${server.namespace}n/b`;
    for (const read of readers) {
      await assert.rejects(read({}), { name: "InvalidValueError", key });
      const reported: unknown[] = [];
      assert.deepEqual(await read({ onInvalid: (error) => reported.push(error.key) }), ["a", "c"]);
      assert.deepEqual(reported, [key]);
    }
  });

  it("running readers with onInvalid drop a key that becomes invalid, so they agree with new ones", async () => {
    const client = server.connect();
    const view = client.view("n/", json(Number));
    const options = { onInvalid: () => undefined };
    await view.put("a", 1);
    const running = await view.mirror(options);
    const changes = view.follow(options);
    const nextType = async () => (await changes.next()).value?.type;
    assert.deepEqual([await nextType(), await nextType()], ["put", "synced"]);
    await running.waitFor((await client.put("n/a", "{")).revision);
    assert.deepEqual([[...running], [...(await view.mirror(options))]], [[], []]);
    await client.delete("n/a");
    await view.put("a", 2);
    assert.deepEqual([await nextType(), await nextType()], ["delete", "put"]);
  });

  it("list() stops after its limit, also across pages", async () => {
    const client = server.connect();
    await client.txn({ then: [..."abcde"].map((key) => op.put(`n/${key}`, key)) });
    const kvs = await client.list("n/", { limit: 3, pageSize: 2 }).toArray();
    const entries = await client.view("n/", text).list({ limit: 9 }).toArray();
    assert.deepEqual([kvs.join(""), entries.length], ["abc", 5]);
  });

  it("a view and a mirror warn once if a key repeats their prefix", async () => {
    const view = server.connect().view("ff/", text);
    const warnings = await warningsOf(() => Promise.all([view.put("ff/a", ""), view.get("ff/b")]));
    assert.deepEqual(warnings, [
      'METASTORE_REPEATED_PREFIX put: "ff/a" means the key "ff/ff/a", because the prefix is added to it; pass the key without the prefix',
    ]);
    const mirror = await server.connect().mirror("ff/");
    assert.deepEqual(await warningsOf(() => [mirror.get("a"), mirror.get("ff/a")]), []);
    assert.equal((await warningsOf(() => mirror.get("ff/b"))).length, 1);
  });
});
