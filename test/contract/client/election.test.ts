/** Tests of `client.election()`. Campaigns wait in the same way as locks, which lock.test.ts covers. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { LockLostError, LockTimeoutError, prefix } from "../../../src/client/index.ts";
import { findProgram } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { forEachServer, user } from "./servers.ts";

forEachServer("The client's leader elections", (server) => {
  it("campaign() fails instead of waiting forever if the election's prefix contains a key without a lease", async () => {
    const store = server.connect();
    await store.put("billing/currency", "EUR");
    const expected = { code: "FAILED_PRECONDITION", message: /billing\/currency" has no lease/ };
    await assert.rejects(store.election("billing").campaign("a"), expected);
    assert.equal((await store.kv.range(prefix("billing/"))).count, 1);
  });

  it("an election campaign that begins during an outage waits for the server to return", async () => {
    const store = server.connect({ timeoutMs: 500 });
    await server.process.kill();
    const campaign = store.election("scheduler").campaign("a", { ttl: 60 });
    campaign.catch(() => undefined);
    for (let count = 0; count < 2; count++)
      await assert.rejects(store.get("a"), { message: new RegExp(`endpoint ${server.process.endpoint}`) });
    server.process.spawn();
    await server.process.ready(60_000);
    assert.equal((await campaign).signal.aborted, false);
  });

  it("observing an election yields each leader and each proclaimed value, and undefined while there is no leader", async () => {
    const election = server.connect().election("scheduler");
    const observer = server.connect().election("scheduler").observe();
    const observed = async () => (await observer.next()).value?.value;
    assert.deepEqual(
      [await election.leader(), await observer.next()],
      [undefined, { done: false, value: undefined }],
    );
    const [seen, first] = await Promise.all([observed(), election.campaign("a")]);
    assert.deepEqual([seen, (await election.leader())?.revision], ["a", first.revision]);
    await assert.rejects(election.campaign("b", { waitMs: 0 }), LockTimeoutError);
    const campaign = election.campaign("c");
    assert.deepEqual(await Promise.all([observed(), first.proclaim("a2")]), ["a2", undefined]);
    assert.notEqual((await election.leader())?.kv.lease, 0n);
    await first.resign();
    const second = await campaign;
    assert.equal(await observed(), "c");
    await assert.rejects(first.proclaim("a3"), LockLostError);
    await assert.rejects(first.put("plan", "old"), { name: "LockLostError", operation: "leadership.put" });
    await second.put("plan", "new");
    await second[Symbol.asyncDispose]();
    assert.deepEqual(await observer.next(), { done: false, value: undefined });
  });

  it("observing an election continues across a compaction, without reporting the same leader again", async () => {
    const client = server.connect();
    const seat = await client.election("scheduler").campaign("a");
    const observer = client.election("scheduler").observe();
    await observer.next();
    await client.put("other", "1");
    await server.connectAsRoot().kv.compact((await client.put("other", "2")).revision);
    const [next] = await Promise.all([observer.next(), client.get("other").then(() => seat.proclaim("b"))]);
    assert.equal(next.value?.value, "b");
  });

  it("observing an election ends without an error if the AbortSignal is aborted or the client is closed", async () => {
    const [client, controller] = [server.connect(), new AbortController()];
    const election = client.election("scheduler");
    const [aborted, closed] = [election.observe({ signal: controller.signal }), election.observe()];
    await Promise.all([aborted.next(), closed.next()]);
    const [afterAbort, afterClose] = [aborted.next(), closed.next()];
    controller.abort();
    assert.equal((await afterAbort).done, true);
    await client.close();
    assert.equal((await afterClose).done, true);
  });

  it("candidates wait in the same election queue as those of etcdctl elect", async function () {
    skipIf(this, findProgram("etcdctl") === undefined && "etcdctl is not on the PATH");
    const election = server.connect().election("scheduler");
    const flags = ["--endpoints", server.process.endpoint, "--user", `${user.name}:${user.password}`];
    const etcdctl = spawn("etcdctl", [...flags, "elect", `${server.namespace}scheduler`, "go"]);
    try {
      for await (const leader of election.observe()) if (leader?.value === "go") break;
      await assert.rejects(election.campaign("node", { waitMs: 0 }), LockTimeoutError);
      etcdctl.kill("SIGINT");
      await election.campaign("node");
    } finally {
      etcdctl.kill("SIGKILL");
    }
  });
});
