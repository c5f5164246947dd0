import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { inspect } from "node:util";
import type { MetaStoreError, RetryMessage, User } from "../../../../src/client/index.ts";
import { decodeAuthenticateRequest, encodeLeaseKeepAliveResponse } from "../../../../src/codec/index.ts";
import { errorTable } from "../../../../src/lib/errors.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, Rejection, startFakeServer } from "../fake-server.ts";
import { respond, scripted, type WatchCall } from "../fake-watch.ts";

const header = { clusterId: 1n, memberId: 2n, revision: 7, raftTerm: 3 };
const { authFailed, authRevisionOld } = errorTable;
const never = (): Promise<string> => new Promise(() => undefined);

describe("The client's Authenticator", () => {
  const openWith = openClients();
  let clock: TestClock;
  /** The server's state. It rejects tokens up to the number `outdated`. */
  let server: { password: string; logins: number; tokens: number; outdated: number; puts: number };
  let retries: RetryMessage[];
  const onRetry = (message: unknown): void => void retries.push(message as RetryMessage);
  beforeEach(() => {
    clock = new TestClock();
    server = { password: "one", logins: 0, tokens: 0, outdated: 0, puts: 0 };
    retries = [];
    subscribe("metastore:retry", onRetry);
  });
  afterEach(() => unsubscribe("metastore:retry", onRetry));

  async function open(password: User["password"]) {
    const isOutdated = ({ metadata }: Pick<WatchCall, "metadata">): boolean =>
      Number(metadata.get("token")[0]) <= server.outdated;
    const { endpoint } = await startFakeServer({
      unary: {
        "Auth/Authenticate": (request) => {
          server.logins += 1;
          if (decodeAuthenticateRequest(request).password !== server.password)
            throw new Rejection(authFailed.grpc, authFailed.text);
          const token = Buffer.from(String(++server.tokens));
          return Buffer.concat([Buffer.from([0x12, token.length]), token]);
        },
        "KV/Put": (_, call) => {
          if (isOutdated(call)) throw new Rejection(authRevisionOld.grpc, authRevisionOld.text);
          server.puts += 1;
          return Buffer.alloc(0);
        },
      },
      duplex: {
        "Watch/Watch": scripted((_, call) => {
          const cancelReason = `rpc error: code = InvalidArgument desc = ${authRevisionOld.text}`;
          respond(call, 7, { created: true, ...(isOutdated(call) && { canceled: true, cancelReason }) });
        }),
        "Lease/LeaseKeepAlive": (call) =>
          call
            .on("error", () => undefined)
            .on("data", () => {
              if (isOutdated(call))
                call.emit("error", { code: authRevisionOld.grpc, details: authRevisionOld.text });
              else call.write(encodeLeaseKeepAliveResponse({ header, id: 7n, ttl: 600 }));
            }),
      },
    });
    return openWith({ endpoints: endpoint, user: { name: "app", password }, timeoutMs: 600_000 }, clock);
  }

  it("repeats a write and a watch for as long as role changes outdate each new token", async () => {
    const client = await open("one");
    server.outdated = 7;
    await clock.advanceUntil(client.kv.put("a", "1"), 500);
    server.outdated = 15;
    await clock.advanceUntil(client.watch("a").created, 500);
    assert.deepEqual([server.logins, server.puts], [16, 1]);
  });

  it("fails immediately if a fixed password is wrong", async () => {
    await assert.rejects((await open("wrong")).kv.put("a", "1"), {
      etcdCode: "authFailed",
      retryable: false,
    });
  });

  it("continues streams, and reports the cause to calls, while a fixed password that has worked is rejected", async () => {
    const client = await open("one");
    await client.kv.put("a", "1");
    Object.assign(server, { password: "older", outdated: 1 });
    const failed = assert.rejects(client.kv.put("a", "2"), { etcdCode: "authFailed", retryable: true });
    await until(() => retries.length >= 2);
    clock.advance(600_000);
    await failed;
    const watcher = client.watch("a");
    let isReported = false;
    watcher.on("disconnected", ({ etcdCode }) => {
      isReported ||= etcdCode === "authFailed";
    });
    await clock.advanceUntil(until(() => isReported));
    server.password = "one";
    await clock.advanceUntil(watcher.created);
  });

  it("continues calls and streams if the server's password changes before the function returns the new one", async () => {
    let password = "one";
    const client = await open(() => password);
    await client.kv.put("a", "1");
    Object.assign(server, { password: "two", outdated: 1 });
    const [watcher, keepAlive] = [client.watch("a"), client.leases.keepAlive(7n)];
    const done = Promise.all([client.kv.put("a", "2"), watcher.created, once(keepAlive, "renewed")]);
    const reported = new Set<unknown>();
    watcher.on("disconnected", ({ etcdCode }) => etcdCode === "authFailed" && reported.add(watcher));
    keepAlive.on("disconnected", ({ etcdCode }) => etcdCode === "authFailed" && reported.add(keepAlive));
    await clock.advanceUntil(until(() => reported.size === 2));
    password = "two";
    await clock.advanceUntil(done);
    assert.equal(server.puts, 2);
  });

  for (const [condition, misbehave] of [
    ["returns a password that the server does not have yet", () => "two"],
    ["throws", () => assert.fail("the secret store is down")],
    ["returns no string", () => undefined as never],
    ["hangs", never],
  ] as const) {
    it(`uses the previous password if the function ${condition}`, async () => {
      let supply: () => string | Promise<string> = () => "one";
      const { kv } = await open(() => supply());
      await kv.put("a", "1");
      supply = misbehave;
      server.outdated = 1;
      await clock.advanceUntil(kv.put("a", "2"), 500);
    });
  }

  it("uses the result of a function that always takes several seconds", async () => {
    const { kv } = await open(() => new Promise((resolve) => clock.after(3_500, () => resolve("one"))));
    await clock.advanceUntil(kv.put("a", "1"), 500);
  });

  it("reports the function's error as the cause, and not in the message, if the function never succeeds", async () => {
    const cause = new Error("cannot parse hunter2");
    const write = (await open(() => Promise.reject(cause))).kv.put("a", "1").catch((error) => error);
    await until(() => retries.length >= 2);
    clock.advance(600_000);
    const error: MetaStoreError = await write;
    assert.deepEqual([error.reason, error.retryable, error.cause], ["noCredentials", true, cause]);
    assert.doesNotMatch(error.message, /hunter2/);
  });

  it("reports a function's wrong password at the deadline as a temporary failure", async () => {
    const write = (await open(() => "hunter2")).kv.put("a", "1");
    const failed = assert.rejects(write, {
      code: "UNAVAILABLE",
      etcdCode: "authFailed",
      outcome: "not-applied",
    });
    await until(() => retries.length >= 2);
    clock.advance(600_000);
    await failed;
    assert.doesNotMatch(inspect(retries, { depth: 9 }), /hunter2/);
  });

  it("stops waiting for a hanging function when a call is aborted or the client is destroyed", async () => {
    let calls = 0;
    const client = await open(() => {
      calls += 1;
      return never();
    });
    const abort = new AbortController();
    const [first, second] = [client.kv.put("a", "1", { signal: abort.signal }), client.kv.put("a", "2")];
    await until(() => calls === 1);
    abort.abort();
    await assert.rejects(first, { code: "CANCELLED", outcome: "not-applied" });
    client.destroy();
    await assert.rejects(second, { code: "CANCELLED", outcome: "not-applied" });
    clock.advance(600_000);
    await settleIo();
    assert.equal(calls, 1);
  });
});
