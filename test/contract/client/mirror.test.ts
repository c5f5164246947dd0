/** Checks `mirror`: synchronous reads, atomic updates, staleness, invalid values and limits. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { setImmediate as nextIteration } from "node:timers/promises";
import { allKeys, json, op, prefix } from "../../../src/client/index.ts";
import { startCluster } from "../../../src/testing/index.ts";
import { untilEqual } from "../../support/harness/polling.ts";
import { compactAll, Gate } from "./follow-fixture.ts";
import { forEachServer, user } from "./servers.ts";

forEachServer("The client's in-memory copy of a prefix (mirror)", (server) => {
  let gate: Gate;
  beforeEach(async () => {
    gate = await Gate.start(server.process.endpoint);
  });
  afterEach(() => gate.stop());

  it("a local copy of a prefix returns the current values synchronously and emits each change", async () => {
    const store = server.connect();
    const { revision } = await store.put("m/a", "one");
    const mirror = await store.mirror("m/");
    assert.deepEqual(
      [mirror.get("a"), mirror.has("a"), mirror.has("b"), mirror.size],
      ["one", true, false, 1],
    );
    assert.equal(mirror.revision, revision);
    const changes: unknown[] = [];
    mirror.on("change", (change) => changes.push([change, mirror.revision]));
    await store.put("m/b", "two");
    await store.delete("m/a");
    await untilEqual(
      () => changes,
      [
        [{ type: "put", key: "b", value: "two", revision: revision + 1 }, revision + 1],
        [{ type: "delete", key: "a", revision: revision + 2 }, revision + 2],
      ],
    );
    assert.deepEqual([...mirror], [["b", "two"]]);
  });

  it("a local copy of a prefix never shows a partly applied transaction or reload, even if values are decoded asynchronously", async () => {
    const store = server.connect();
    const keys = Array.from({ length: 50 }, (_, index) => `m/${index}`);
    const writeAll = (value: string) => store.txn({ then: keys.map((key) => op.put(key, value)) });
    const states = new Set<string>();
    let observe = (): void => undefined;
    const codec = json(async (value) => {
      await nextIteration();
      observe();
      return value;
    });
    await writeAll("1");
    const mirror = await server.connect({ endpoints: gate.endpoint }).mirror("m/", codec);
    observe = () => states.add(`${mirror.size} of ${[...new Set(new Map(mirror).values())]}`);
    mirror.on("change", observe);
    await writeAll("2");
    await untilEqual(() => mirror.get("0"), 2);
    gate.shut();
    await writeAll("3");
    await store.delete("m/1");
    await compactAll(server.connectAsRoot());
    gate.open();
    await untilEqual(() => mirror.get("0"), 3);
    assert.deepEqual([...states], ["50 of 1", "50 of 2", "49 of 3"]);
  });

  it("a local copy of a prefix keeps confirming that it is up to date while the prefix is idle, whether or not other keys change", async () => {
    const store = server.connect();
    const mirror = await store.mirror("m/", json(), { probeIntervalMs: 10 });
    const becomesFresh = (sinceMs: number) =>
      untilEqual(() => performance.now() - mirror.staleMs > sinceMs, true);
    await becomesFresh(performance.now() + 20);
    const { revision } = await store.put("other", "1");
    await becomesFresh(performance.now() + 20);
    assert.equal(mirror.revision, revision);
  });

  it("waitFor() resolves once a write is visible, without a periodic check and even if only other keys changed", async () => {
    const store = server.connect();
    const mirror = await store.mirror("m/", json(), { probeIntervalMs: Number.POSITIVE_INFINITY });
    await mirror.waitFor((await store.put("m/a", "1")).revision);
    assert.equal(mirror.get("a"), 1);
    const future = mirror.waitFor(mirror.revision + 2);
    await mirror.waitFor((await store.put("other", "1")).revision);
    const { revision } = await store.put("other", "2");
    await future;
    assert.equal(mirror.revision, revision);
  });

  it("a local copy of a prefix keeps up with the server's revision while another watch of its client waits for a future revision", async () => {
    const store = server.connect();
    const mirror = await store.mirror("m/", json(), { probeIntervalMs: 10 });
    await store.watch("other", { startRevision: mirror.revision + 100 }).created;
    const { revision } = await store.put("other", "1");
    await untilEqual(() => mirror.revision, revision);
  });

  it("a local copy of a prefix reports itself as stale (staleMs) for at least as long as a write has been waiting to be applied", async () => {
    const store = server.connect();
    let release = (): void => undefined;
    const codec = json((value) => new Promise((resolve) => (release = () => resolve(value))));
    const mirror = await store.mirror("m/", codec, { probeIntervalMs: 1 });
    await store.put("m/a", "1");
    const writtenAtMs = performance.now();
    // The mirror's own probes succeed during these reads, and must not count.
    for (let count = 0; count < 30; count++) await store.get("m/a");
    assert.ok(performance.now() - writtenAtMs <= mirror.staleMs);
    await untilEqual(() => {
      release();
      return mirror.get("a");
    }, 1);
  });

  it("a local copy of a prefix reports itself as stale (staleMs) after a blocked event loop and during an outage, and then recovers", async () => {
    const mirror = await server
      .connect({ endpoints: gate.endpoint })
      .mirror("m/", json(), { probeIntervalMs: 10 });
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
    assert.ok(mirror.staleMs >= 99);
    gate.shut();
    const shutAtMs = performance.now();
    await untilEqual(() => mirror.staleMs > 300, true);
    assert.ok(performance.now() - shutAtMs <= mirror.staleMs);
    gate.open();
    await untilEqual(() => performance.now() - mirror.staleMs > shutAtMs + 100, true);
  });

  it("loading a local copy of a prefix fails on an invalid value unless an onInvalid callback is set", async () => {
    const store = server.connect();
    await store.put("m/bad", "{");
    await store.put("m/good", "1");
    const key = `${server.namespace}m/bad`;
    await assert.rejects(store.mirror("m/", json()), { name: "InvalidValueError", key });
    const reported: unknown[] = [];
    const mirror = await store.mirror("m/", json(), { onInvalid: (error) => reported.push(error.key) });
    assert.deepEqual([[...mirror], reported], [[["good", 1]], [key]]);
  });

  it("a local copy of a prefix keeps a key's last valid value, and reports an invalid one as an event or a process warning", async () => {
    const store = server.connect();
    await store.put("m/a", "1");
    const mirror = await store.mirror("m/", json());
    for (const report of [() => once(mirror, "invalid"), () => once(process, "warning")]) {
      const reported = report();
      await store.put("m/a", "{");
      assert.equal((await reported)[0].key, `${server.namespace}m/a`);
      assert.equal(mirror.get("a"), 1);
    }
    await store.put("m/a", "2");
    await untilEqual(() => mirror.get("a"), 2);
  });

  it("a local copy of a prefix fails if its data exceeds maxBytes, not counting values that have been overwritten", async () => {
    const store = server.connect();
    const mirror = await store.mirror("m/", undefined, { maxBytes: 2_000 });
    const failed = once(mirror, "error");
    for (const letter of "abc") await store.put("m/a", letter.repeat(1_000));
    await store.put("m/b", "x".repeat(1_000));
    const [error] = await failed;
    assert.match(error.message, /^mirror ".*m\/": the data needs at least 2402 bytes, but maxBytes is 2000/);
    assert.equal(mirror.signal.reason, error);
    assert.deepEqual([...mirror], [["a", "c".repeat(1_000)]]);
    await assert.rejects(store.mirror("m/", undefined, { maxBytes: 2_000 }), { code: "RESOURCE_EXHAUSTED" });
  });

  it("a local copy of a prefix counts keys with invalid values towards its size limit (maxBytes) until they are deleted", async () => {
    const store = server.connect();
    const mirror = await store.mirror("m/", json(), { maxBytes: 2_000, onInvalid: () => undefined });
    mirror.on("error", () => undefined);
    const [first, second, third] = ["a", "b", "c"].map((letter) => `m/${letter.repeat(1_000)}`);
    await store.put(first!, "{");
    await store.delete(first!);
    await store.put(second!, "{");
    const { revision } = await store.put(second!, "[");
    await untilEqual(() => mirror.revision >= revision, true);
    await store.put(third!, "{");
    await untilEqual(() => mirror.signal.reason?.code, "RESOURCE_EXHAUSTED");
  });

  it("a local copy of a prefix emits an error if the user has lost read permission by the time it reconnects", async () => {
    const { auth } = server.connectAsRoot();
    await auth.roleGrantPermission(user.name, "read", prefix("temporary/"));
    const mirror = await server
      .connect({ endpoints: gate.endpoint, namespace: "temporary/" })
      .mirror(allKeys);
    const failed = once(mirror, "error");
    await auth.roleRevokePermission(user.name, prefix("temporary/"));
    gate.shut();
    gate.open();
    assert.equal((await failed)[0].code, "PERMISSION_DENIED");
  });

  it("loading a local copy of a prefix fails after timeoutMs, when its AbortSignal is aborted, and when the client closes", async () => {
    gate.shut();
    const store = server.connect({ endpoints: gate.endpoint });
    await assert.rejects(store.mirror("m/", json(), { timeoutMs: 20 }), { code: "DEADLINE_EXCEEDED" });
    await assert.rejects(store.mirror("m/", json(), { signal: AbortSignal.abort() }), { code: "CANCELLED" });
    await Promise.all([assert.rejects(store.mirror("m/"), /the client is closed/), store.close()]);
  });

  it("a local copy of a prefix keeps its data but stops changing once it is disposed", async () => {
    const store = server.connect();
    await store.put("m/a", "1");
    const [closed, open] = [await store.mirror("m/"), await store.mirror("m/")];
    await closed[Symbol.asyncDispose]();
    await store.put("m/a", "2");
    await untilEqual(() => open.get("a"), "2");
    assert.deepEqual([closed.get("a"), closed.signal.aborted], ["1", true]);
  });
});

describe("The client's in-memory copy of a prefix (mirror), connected to a partitioned member", function () {
  this.timeout(120_000);

  it("reports itself as stale (staleMs) for the whole duration of the partition, and catches up afterwards", async () => {
    const cluster = await startCluster({ members: 3 });
    try {
      const leader = await cluster.leader();
      const member = cluster.members.find((each) => each !== leader)!;
      const reader = cluster.connect({ endpoints: member.endpoint });
      const mirror = await reader.mirror("m/", json(), { probeIntervalMs: 10 });
      await member.isolate();
      const isolatedAtMs = performance.now();
      await cluster.connect({ endpoints: leader.endpoint }).put("m/a", "1");
      await assert.rejects(reader.get("m/a", { timeoutMs: 200 }));
      assert.ok(performance.now() - isolatedAtMs <= mirror.staleMs);
      await member.heal();
      await untilEqual(() => mirror.get("a"), 1);
      await untilEqual(() => performance.now() - mirror.staleMs > isolatedAtMs + 100, true);
    } finally {
      await cluster.close();
    }
  });
});
