import assert from "node:assert/strict";
import { type CallOptions, type MetaStoreClient, MetaStoreError } from "../../../../src/client/index.ts";
import {
  decodePutRequest,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
} from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { isBlocked, settleIo, until } from "../../../support/harness/polling.ts";
import { freePort } from "../../../support/harness/ports.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, Rejection, startFakeServer, type UnaryScript } from "../fake-server.ts";
import { respond, scripted } from "../fake-watch.ts";

const header = { clusterId: 1n, memberId: 2n, revision: 7, raftTerm: 3 };
const emptyRange = encodeRangeResponse({ header, kvs: [], more: false, count: 0 });
const never = (): Promise<Buffer> => new Promise(() => undefined);
const putDone = encodePutResponse({ header, prevKv: undefined });

describe("UnaryCaller (the client's unary RPCs)", () => {
  const open = openClients();

  it("sends binary values unchanged and decodes the returned key-value pair", async () => {
    const key = Buffer.from([0, 0xff, 0x80]);
    let stored = "";
    const server = await startFakeServer({
      unary: {
        "KV/Put": (request) => {
          stored = decodePutRequest(request).value;
          return putDone;
        },
        "KV/Range": () =>
          encodeRangeResponse({
            header,
            kvs: [
              {
                key: fromUtf8("k"),
                value: fromUtf8('{"a":1}'),
                createRevision: 1,
                modRevision: 2,
                version: 2,
                lease: 5n,
              },
            ],
            more: false,
            count: 1,
          }),
      },
    });
    const client = open({ endpoints: server.endpoint });
    const put = await client.kv.put(key, key);
    assert.equal(put.header.revision, 7);
    assert.deepEqual(Buffer.from(stored, "latin1"), key);
    const kv = await client.get("k");
    assert.deepEqual(kv?.json(), { a: 1 });
    assert.equal(kv?.keyString(), "k");
    assert.equal(kv?.lease, 5n);
  });

  it("completes a write and a read on the next endpoint if the first is unreachable", async () => {
    const server = await startFakeServer({
      unary: { "KV/Put": () => putDone, "KV/Range": () => emptyRange },
    });
    const client = open({ endpoints: [`127.0.0.1:${await freePort()}`, server.endpoint] });
    await client.kv.put("a", "1");
    await client.get("a");
  });

  it("retries a read that failed with UNAVAILABLE", async () => {
    let calls = 0;
    const server = await startFakeServer({
      unary: {
        "KV/Range": () => {
          calls += 1;
          if (calls < 3) throw new Rejection(grpcCode.unavailable, "etcdserver: leader changed");
          return emptyRange;
        },
      },
    });
    await open({ endpoints: server.endpoint }).get("a");
    assert.equal(calls, 3);
  });

  it("retries a read on the new endpoint if setEndpoints() replaces the endpoints between attempts", async () => {
    const healthy = await startFakeServer({ unary: { "KV/Range": () => emptyRange } });
    let calls = 0;
    const reject = (): never => {
      calls += 1;
      if (calls === 2) client.setEndpoints(healthy.endpoint);
      throw new Rejection(grpcCode.unavailable, "etcdserver: no leader");
    };
    const endpoints: string[] = [];
    for (let i = 0; i < 2; i++)
      endpoints.push((await startFakeServer({ unary: { "KV/Range": reject } })).endpoint);
    const client = open({ endpoints });
    await client.get("a");
  });

  it("keeps waiting for a slow member to answer a read if a parallel attempt on another member fails", async () => {
    let respondNow: (() => void) | undefined;
    let onRejection = (): void => respondNow?.();
    const slow = await startFakeServer({
      unary: {
        "KV/Range": () =>
          new Promise<Buffer>((resolve) => {
            respondNow = () => resolve(emptyRange);
          }),
      },
    });
    const down = await startFakeServer({
      unary: {
        "KV/Range": () => {
          void settleIo().then(() => onRejection());
          throw new Rejection(grpcCode.unavailable, "going down");
        },
      },
    });
    const both = { endpoints: [slow.endpoint, down.endpoint], timeoutMs: 60_000, maxRetryRounds: 1 };
    const readFromBoth = async (options: CallOptions = {}) => {
      const clock = new TestClock();
      respondNow = undefined;
      const read = open(both, clock).get("a", options);
      await until(() => respondNow);
      clock.advance(30_000);
      return read;
    };
    await readFromBoth();
    const abort = new AbortController();
    onRejection = () => abort.abort(new Error("the user has left"));
    await assert.rejects(readFromBoth({ signal: abort.signal }), { code: "CANCELLED" });
  });

  it("does not retry a write that timed out on the server, and reports its outcome as unknown", async () => {
    let calls = 0;
    const reject = (): Buffer => {
      calls += 1;
      throw new Rejection(grpcCode.unavailable, "etcdserver: request timed out");
    };
    const server = await startFakeServer({ unary: { "KV/Put": reject, "KV/Txn": reject } });
    const client = open({ endpoints: server.endpoint });
    for (const write of [
      () => client.kv.put("a", "1"),
      () => client.kv.commit({ compare: [], success: [{ case: "put", request: putRequest }], failure: [] }),
    ]) {
      calls = 0;
      await assert.rejects(write, (error: unknown) => {
        assert.ok(error instanceof MetaStoreError);
        assert.equal(error.code, "UNAVAILABLE");
        assert.equal(error.etcdCode, "timeout");
        assert.equal(error.outcome, "unknown");
        assert.equal(error.retryable, false);
        assert.equal(error.endpoint, server.endpoint);
        return true;
      });
      assert.equal(calls, 1);
    }
  });

  it("reports an unknown outcome if the server dies during a write", async () => {
    const server = await startFakeServer({
      unary: {
        "KV/Put": () => {
          server.kill();
          return never();
        },
      },
    });
    await assert.rejects(open({ endpoints: server.endpoint }).kv.put("a", "1"), {
      outcome: "unknown",
      code: "UNAVAILABLE",
    });
  });

  it('reports a write that is rejected with "too many requests" as not applied', async () => {
    const server = await startFakeServer({
      unary: {
        "KV/Put": () => {
          throw new Rejection(grpcCode.unknown, "etcdserver: too many requests");
        },
      },
    });
    await assert.rejects(open({ endpoints: server.endpoint }).kv.put("a", "1"), {
      etcdCode: "tooManyRequests",
      outcome: "not-applied",
      retryable: true,
    });
  });

  it("reports an unknown outcome if the server ends a write with OK but no response", async () => {
    const server = await startFakeServer({ read: { "KV/Put": (call) => call.end() } });
    await assert.rejects(open({ endpoints: server.endpoint }).kv.put("a", "1"), {
      outcome: "unknown",
      code: "INTERNAL",
      retryable: false,
    });
  });

  it("retries a read-only transaction", async () => {
    let calls = 0;
    const server = await startFakeServer({
      unary: {
        "KV/Txn": () => {
          calls += 1;
          if (calls === 1) throw new Rejection(grpcCode.unavailable, "etcdserver: no leader");
          return encodeTxnResponse({ header, succeeded: true, responses: [] });
        },
      },
    });
    const client = open({ endpoints: server.endpoint });
    assert.equal((await client.txn({ then: [] })).succeeded, true);
    assert.equal(calls, 2);
  });

  it("times out if the server accepts a call and never responds", async () => {
    const server = await startFakeServer({ unary: { "KV/Range": never, "KV/Put": () => putDone } });
    const clock = new TestClock();
    const { kv } = open({ endpoints: server.endpoint }, clock);
    await kv.put("a", "1");
    const read = assert.rejects(kv.range("a", { timeoutMs: 200 }), {
      code: "DEADLINE_EXCEEDED",
      message: "the server did not respond before the deadline",
      outcome: "not-applied",
    });
    await clock.advanceInSteps(200);
    await read;
  });

  it("times out on schedule even if the wall clock is set back", async () => {
    const { now } = Date;
    const server = await startFakeServer({
      unary: {
        "KV/Range": () => {
          Date.now = () => now() - 3_600_000;
          throw new Rejection(grpcCode.unavailable, "etcdserver: no leader");
        },
      },
    });
    try {
      await assert.rejects(open({ endpoints: server.endpoint, timeoutMs: 200 }).get("a"));
    } finally {
      Date.now = now;
    }
  });

  it("accepts timeouts that exceed the range of Node's timers", async () => {
    const server = await startFakeServer({ unary: { "KV/Range": () => emptyRange } });
    for (const ms of [3e9, Number.MAX_SAFE_INTEGER, Number.POSITIVE_INFINITY]) {
      const client = open({ endpoints: server.endpoint, timeoutMs: ms, connectTimeoutMs: ms });
      await client.get("a");
      await client.get("a", { timeoutMs: ms });
    }
  });

  it("reports the endpoint and ECONNREFUSED after the last retry if nothing is listening", async () => {
    const endpoint = `127.0.0.1:${await freePort()}`;
    const { kv } = open({ endpoints: endpoint, maxRetryRounds: 3 });
    await assert.rejects(kv.put("a", "1"), (error: unknown) => {
      assert.ok(error instanceof MetaStoreError);
      assert.match(error.message, /ECONNREFUSED/);
      assert.equal(error.endpoint, endpoint);
      assert.equal(error.outcome, "not-applied");
      return true;
    });
  });

  it("reaches a server that starts while the call is being retried", async () => {
    const port = await freePort();
    const events: unknown[] = [];
    const client = open({
      endpoints: `127.0.0.1:${port}`,
      timeoutMs: 60_000,
      onEvent: (event) => events.push(event),
    });
    const pending = client.kv.put("a", "1");
    await until(() => events.length > 0, "the first attempt has failed");
    await startFakeServer({ unary: { "KV/Put": () => putDone } }, port);
    assert.equal((await pending).header.revision, 7);
  });

  it("fails over if a learner rejects the call", async () => {
    const learner = await startFakeServer({
      unary: {
        "KV/Range": () => {
          throw new Rejection(grpcCode.failedPrecondition, "etcdserver: rpc not supported for learner");
        },
      },
    });
    const voter = await startFakeServer({ unary: { "KV/Range": () => emptyRange } });
    await open({ endpoints: [learner.endpoint, voter.endpoint] }).get("a");
  });

  it("cancels a call when its signal is aborted", async () => {
    const abort = new AbortController();
    const range = (): Promise<Buffer> => {
      abort.abort();
      return never();
    };
    const { endpoint } = await startFakeServer({ unary: { "KV/Range": range } });
    await assert.rejects(open({ endpoints: endpoint }).get("a", { signal: abort.signal }), {
      code: "CANCELLED",
    });
  });

  it("does not send a write that was aborted beforehand, and reports it as not applied", async () => {
    let writes = 0;
    const server = await startFakeServer({
      unary: {
        "KV/Put": () => {
          writes += 1;
          return putDone;
        },
      },
    });
    const { kv } = open({ endpoints: server.endpoint });
    const reason = new Error("the user has left");
    const abort = new AbortController();
    const connecting = kv.put("a", "1", { signal: abort.signal });
    abort.abort(reason);
    for (const put of [connecting, kv.put("a", "1", { signal: abort.signal })]) {
      await assert.rejects(put, {
        code: "CANCELLED",
        outcome: "not-applied",
        cause: reason,
        message: "the call was aborted before it was sent",
      });
    }
    await kv.put("a", "2");
    assert.equal(writes, 1);
  });

  it("ends a call immediately if it is aborted while no endpoint is reachable", async () => {
    const abort = new AbortController();
    const read = open({ endpoints: `127.0.0.1:${await freePort()}` }, new TestClock()).get("a", {
      signal: abort.signal,
    });
    assert.ok(await isBlocked(read));
    abort.abort();
    await assert.rejects(read, { code: "CANCELLED" });
  });

  it("lets many calls share one signal without a listener warning", async () => {
    const server = await startFakeServer({ unary: { "KV/Range": () => emptyRange } });
    const { kv } = open({ endpoints: server.endpoint });
    const warnings: Error[] = [];
    const onWarning = (warning: Error): void => {
      warnings.push(warning);
    };
    process.on("warning", onWarning);
    const { signal } = new AbortController();
    await Promise.all(Array.from({ length: 30 }, () => kv.range("a", { signal })));
    process.off("warning", onWarning);
    assert.deepEqual(warnings, []);
  });

  it("reports an undecodable response to a write as INTERNAL with an unknown outcome", async () => {
    const server = await startFakeServer({ unary: { "KV/Put": () => Buffer.from([0x0a, 0xff]) } });
    await assert.rejects(open({ endpoints: server.endpoint }).kv.put("a", "1"), {
      code: "INTERNAL",
      outcome: "unknown",
    });
  });

  it("sends a token, and authenticates again when the server rejects it", async () => {
    const tokens: string[] = [];
    let logins = 0;
    const server = await startFakeServer({
      unary: {
        "Auth/Authenticate": (request) => {
          logins += 1;
          assert.match(request.toString("latin1"), /alice.*secret/s);
          const token = Buffer.from(`token-${logins}`);
          return Buffer.concat([Buffer.from([0x12, token.length]), token]);
        },
        "KV/Range": (_request, call) => {
          const token = String(call.metadata.get("token")[0]);
          tokens.push(token);
          if (token === "token-1")
            throw new Rejection(grpcCode.unauthenticated, "etcdserver: invalid auth token");
          return emptyRange;
        },
      },
    });
    const client = open({ endpoints: server.endpoint, user: { name: "alice", password: "secret" } });
    await client.get("a");
    await client.get("a");
    assert.deepEqual(tokens, ["token-1", "token-2", "token-2"]);
  });

  it("fetches just one new token when many concurrent calls are rejected for an invalid token", async () => {
    let [logins, reads] = [0, 0];
    const server = await startFakeServer({
      unary: {
        "Auth/Authenticate": () => {
          logins += 1;
          return Buffer.concat([Buffer.from([0x12, 2]), Buffer.from(`t${logins}`)]);
        },
        "KV/Range": async (_request, call) => {
          // Some rejections arrive before the new token, and some after it.
          await settleIo(5 * reads++);
          if (logins > 0 && call.metadata.get("token")[0] !== "t1") return emptyRange;
          throw new Rejection(grpcCode.unauthenticated, "etcdserver: invalid auth token");
        },
      },
    });
    const { kv } = open({ endpoints: server.endpoint, user: { name: "alice", password: "secret" } });
    await Promise.all(Array.from({ length: 20 }, () => kv.range("a")));
    assert.equal(logins, 2);
  });

  // The second rejection is that of a client whose certificate names a user without permissions.
  for (const [code, text] of [
    [grpcCode.invalidArgument, "user name is empty"],
    [grpcCode.permissionDenied, "permission denied"],
  ] as const) {
    it(`sends no token while authentication is disabled, and obtains one after "${text}"`, async () => {
      let isOn = false;
      const tokens: unknown[] = [];
      const server = await startFakeServer({
        unary: {
          "Auth/Authenticate": () => {
            if (isOn) return Buffer.from([0x12, 1, 0x74]);
            throw new Rejection(grpcCode.failedPrecondition, "etcdserver: authentication is not enabled");
          },
          "KV/Range": (_request, call) => {
            const [token] = call.metadata.get("token");
            tokens.push(token);
            if (isOn && token === undefined) throw new Rejection(code, `etcdserver: ${text}`);
            return emptyRange;
          },
        },
      });
      const { kv } = open({ endpoints: server.endpoint, user: { name: "alice", password: "secret" } });
      await kv.range("a");
      isOn = true;
      await kv.range("a");
      assert.deepEqual(tokens, [undefined, undefined, "t"]);
    });
  }

  it("obtains the token for calls and watches from another member if one is partitioned", async () => {
    const watch = scripted((_, call) => respond(call, 1, { created: true }));
    const duplex = { "Watch/Watch": watch };
    let logins = 0;
    const timeOut: UnaryScript = () => {
      logins += 1;
      return never();
    };
    const cutOff = await startFakeServer({
      unary: { "Auth/Authenticate": timeOut },
      duplex,
    });
    const healthy = await startFakeServer({
      unary: {
        "Auth/Authenticate": () => Buffer.from([0x12, 1, 0x74]),
        "KV/Range": () => emptyRange,
        "KV/Put": () => putDone,
      },
      duplex,
    });
    const user = { name: "alice", password: "secret" };
    // A call leaves half of its timeout for the other member, and a watch waits for 4 s.
    for (const [waitMs, use] of [
      [30_000, (client) => client.get("a")],
      [30_000, (client) => client.kv.put("a", "1")],
      [4_000, (client) => client.watch("a").created],
    ] as [number, (client: MetaStoreClient) => Promise<unknown>][]) {
      const clock = new TestClock();
      logins = 0;
      const done = use(
        open({ endpoints: [cutOff.endpoint, healthy.endpoint], user, timeoutMs: 60_000 }, clock),
      );
      await until(() => logins === 1);
      clock.advance(waitMs);
      await done;
    }
  });

  it("authenticates again if etcd drops the proposal of a login during an election", async () => {
    let logins = 0;
    const server = await startFakeServer({
      unary: {
        "Auth/Authenticate": () => {
          if (++logins === 1) throw new Rejection(grpcCode.unknown, "raft proposal dropped");
          return Buffer.from("\x12\x05token");
        },
        "KV/Put": () => putDone,
      },
    });
    await open({ endpoints: server.endpoint, user: { name: "alice", password: "secret" } }).kv.put("a", "1");
    assert.equal(logins, 2);
  });

  it("reports a write as not applied if authentication fails", async () => {
    const server = await startFakeServer({
      unary: {
        "Auth/Authenticate": () => {
          throw new Rejection(grpcCode.unavailable, "etcdserver: request timed out");
        },
      },
    });
    const user = { name: "alice", password: "secret" };
    await assert.rejects(open({ endpoints: server.endpoint, user, timeoutMs: 300 }).kv.put("a", "1"), {
      outcome: "not-applied",
      retryable: true,
    });
  });
});

const putRequest = {
  key: fromUtf8("a"),
  value: fromUtf8("1"),
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
};
