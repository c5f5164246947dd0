/** Tests of `client.election()`. Campaigns wait in the same way as locks, which lock.test.ts covers. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { type Leadership, LockLostError, LockTimeoutError, prefix } from "../../../src/client/index.ts";
import { findProgram } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { warningsOf } from "../../support/harness/warnings.ts";
import { delayNextTxn, unknownOutcome, untilAborted } from "./faults.ts";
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
    const retries: string[] = [];
    const election = store.election("scheduler");
    const campaign = election.campaign("a", { ttl: 60, onRetry: (error) => retries.push(error.endpoint) });
    campaign.catch(() => undefined);
    for (let count = 0; count < 2; count++)
      await assert.rejects(store.get("a"), { message: new RegExp(`endpoint ${server.process.endpoint}`) });
    server.process.spawn();
    await server.process.ready(60_000);
    assert.equal((await campaign).signal.aborted, false);
    assert.equal(retries[0], server.process.endpoint);
  });

  it("a waiting candidate reports each lost connection once", async () => {
    await server.connect().election("scheduler").campaign("a", { ttl: 600 });
    const client = server.connect();
    const errors: Error[] = [];
    const election = client.election("scheduler");
    election.campaign("b", { ttl: 600, onRetry: (error) => errors.push(error) }).catch(() => undefined);
    while ((await client.kv.range("scheduler/")).count < 2);
    // The candidate starts its second watch after one more read, which this round trip outlasts.
    await client.put("other", "");
    await Promise.all([until(() => errors.length > 0), server.process.kill()]);
    server.process.spawn();
    await server.process.ready(60_000);
    assert.equal(new Set(errors).size, errors.length);
  });

  it("run() campaigns again after a loss and after an outage, but only when the callback has returned", async () => {
    const [client, other] = [server.connect(), server.connect()];
    const steps: string[] = [];
    const election = client.election("scheduler");
    const terms = [
      async ({ leaseId, signal }: Leadership) => {
        await Promise.all([other.leases.revoke(leaseId), untilAborted(signal)]);
        await other.election("scheduler").run(({ signal }) => steps.push(`other leads: ${!signal.aborted}`));
        assert.equal(await election.leader(), undefined);
      },
      ({ key, signal }: Leadership) => Promise.all([other.delete(key), sleep(600_000, 0, { signal })]),
      async ({ key, signal }: Leadership) => {
        await Promise.all([other.delete(key), untilAborted(signal)]);
        throw new Error("the database has rejected the fencing token");
      },
      () => Promise.reject(unknownOutcome()),
      async () => steps.push(`${(await election.leader())?.value} leads`),
    ];
    await election.run((leadership) => terms.shift()!(leadership), {
      value: "a",
      ttl: 600,
      onRetry: (error) => steps.push(error.name),
    });
    const retries = ["LockLostError", "LockLostError", "LockLostError", "OutcomeUnknownError"];
    assert.deepEqual(steps, ["other leads: true", ...retries, "a leads"]);
    assert.equal(await election.leader(), undefined);
  });

  it("run() warns if its function returns without waiting for anything, and not otherwise", async () => {
    const election = server.connect().election("scheduler");
    assert.deepEqual(await warningsOf(() => election.run((leader) => leader.put("a", ""))), []);
    const [warning] = await warningsOf(() => election.run(async () => undefined));
    assert.match(warning!, /^METASTORE_IDLE_LEADER .* returned immediately/);
  });

  it("run() resigns and rejects if the callback fails for a reason of its own, or if the campaign is rejected", async () => {
    const election = server.connect().election("scheduler");
    const failure = new Error("the job failed");
    await assert.rejects(
      election.run(() => Promise.reject(failure), { ttl: 600 }),
      failure,
    );
    assert.equal(await election.leader(), undefined);
    const forbidden = server.connect({ namespace: "forbidden/" }).election("scheduler");
    await assert.rejects(forbidden.run(assert.fail as () => void), { etcdCode: "permissionDenied" });
    await assert.rejects(election.run("a" as never), /TypeError: election.run: the first argument/);
  });

  for (const how of ["the client is closed", "its signal is aborted"]) {
    it(`run() resolves when ${how}, for a waiting candidate and for a leader whose callback has returned`, async () => {
      const [client, other, stop] = [server.connect(), server.connect(), new AbortController()];
      const options = { value: "a", ttl: 600, signal: stop.signal, onRetry: assert.ifError };
      const election = client.election("scheduler");
      await election.run(async (leadership) => {
        const waiter = election.run(() => assert.fail("two candidates lead"), options);
        while ((await other.kv.range(prefix("scheduler/"))).count < 2);
        await (how === "the client is closed" ? client.close() : stop.abort());
        await waiter;
        await leadership.proclaim("stopping");
        assert.equal((await other.election("scheduler").leader())?.value, "stopping");
        await sleep(600_000, 0, { signal: leadership.signal });
      }, options);
      assert.equal((await other.kv.range(prefix("scheduler/"))).count, 0);
    });
  }

  it("a proclaimed value is not replaced by an earlier one, even if that arrives late", async () => {
    const election = server.connect().election("scheduler");
    const leadership = await election.campaign("a", { ttl: 600 });
    for (const isFirst of [true, false]) {
      const sendLate = delayNextTxn();
      await assert.rejects(leadership.proclaim("ready"), { outcome: "unknown" });
      if (isFirst) await sendLate();
      await Promise.all(["busy", "draining"].map((value) => leadership.proclaim(value)));
      await sendLate();
      assert.equal((await election.leader())?.value, "draining");
    }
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
    assert.deepEqual([seen, (await election.leader())?.token], ["a", first.token]);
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
