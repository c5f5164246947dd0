import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { MetaStoreError } from "../../../../src/client/index.ts";
import {
  decodePutRequest,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
} from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { openClients, Refusal, startFakeServer, unusedPort } from "../fake-server.ts";
import { answer, scripted } from "../fake-watch.ts";

const header = { clusterId: 1n, memberId: 2n, revision: 7, raftTerm: 3 };
const emptyRange = encodeRangeResponse({ header, kvs: [], more: false, count: 0 });
const putDone = encodePutResponse({ header, prevKv: undefined });

describe("unary calls", () => {
  const open = openClients();

  it("send bytes as they are and give them back as they are", async () => {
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
    const kv = await client.kv.get("k");
    assert.deepEqual(kv?.json(), { a: 1 });
    assert.equal(kv?.keyString(), "k");
    assert.equal(kv?.lease, 5n);
  });

  it("go to the next endpoint when one cannot be reached, writes too: they were not sent", async () => {
    const server = await startFakeServer({
      unary: { "KV/Put": () => putDone, "KV/Range": () => emptyRange },
    });
    const client = open({ endpoints: [`127.0.0.1:${await unusedPort()}`, server.endpoint] });
    await client.kv.put("a", "1");
    await client.kv.get("a");
  });

  it("repeat a read that was answered Unavailable", async () => {
    let calls = 0;
    const server = await startFakeServer({
      unary: {
        "KV/Range": () => {
          calls += 1;
          if (calls < 3) throw new Refusal(grpcCode.unavailable, "etcdserver: leader changed");
          return emptyRange;
        },
      },
    });
    await open({ endpoints: server.endpoint }).kv.get("a");
    assert.equal(calls, 3);
  });

  it("go on at the endpoint that setEndpoints() leaves while a read goes around several", async () => {
    const well = await startFakeServer({ unary: { "KV/Range": () => emptyRange } });
    let calls = 0;
    const refuse = (): never => {
      calls += 1;
      if (calls === 2) client.setEndpoints(well.endpoint);
      throw new Refusal(grpcCode.unavailable, "etcdserver: no leader");
    };
    const endpoints: string[] = [];
    for (let i = 0; i < 2; i++)
      endpoints.push((await startFakeServer({ unary: { "KV/Range": refuse } })).endpoint);
    const client = open({ endpoints, timeoutMs: 1_000 });
    await client.kv.get("a");
  });

  it("wait for the member that is about to answer when the last one to be asked fails", async () => {
    let answerNow = (): void => undefined;
    let onRefusal = (): void => answerNow();
    const slow = await startFakeServer({
      unary: {
        "KV/Range": () =>
          new Promise<Buffer>((resolve) => {
            answerNow = () => resolve(emptyRange);
          }),
      },
    });
    const down = await startFakeServer({
      unary: {
        "KV/Range": () => {
          setTimeout(() => onRefusal(), 50);
          throw new Refusal(grpcCode.unavailable, "going down");
        },
      },
    });
    const both = { endpoints: [slow.endpoint, down.endpoint], timeoutMs: 1_000, retryRoundsMax: 1 };
    await open(both).kv.get("a");
    const abort = new AbortController();
    onRefusal = () => abort.abort(new Error("the user has left"));
    await assert.rejects(open(both).kv.get("a", { signal: abort.signal }), { code: "CANCELLED" });
  });

  it("never repeat a write that was sent, and call its outcome unknown", async () => {
    let calls = 0;
    const refuse = (): Buffer => {
      calls += 1;
      throw new Refusal(grpcCode.unavailable, "etcdserver: request timed out");
    };
    const server = await startFakeServer({ unary: { "KV/Put": refuse, "KV/Txn": refuse } });
    const client = open({ endpoints: server.endpoint });
    for (const write of [
      () => client.kv.put("a", "1"),
      () => client.kv.rawTxn({ compare: [], success: [{ case: "put", request: putRequest }], failure: [] }),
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

  it("call the outcome of a write unknown when the server dies with it", async () => {
    const server = await startFakeServer({
      unary: {
        "KV/Put": async () => {
          server.kill();
          await sleep(1_000);
          return putDone;
        },
      },
    });
    await assert.rejects(open({ endpoints: server.endpoint }).kv.put("a", "1"), {
      outcome: "unknown",
      code: "UNAVAILABLE",
    });
  });

  it("call a refused write not applied", async () => {
    const server = await startFakeServer({
      unary: {
        "KV/Put": () => {
          throw new Refusal(grpcCode.unknown, "etcdserver: too many requests");
        },
      },
    });
    await assert.rejects(open({ endpoints: server.endpoint }).kv.put("a", "1"), {
      etcdCode: "tooManyRequests",
      outcome: "not-applied",
      retryable: true,
    });
  });

  it("call the outcome of a write unknown when the server says OK and nothing else", async () => {
    const server = await startFakeServer({ read: { "KV/Put": (call) => call.end() } });
    await assert.rejects(open({ endpoints: server.endpoint }).kv.put("a", "1"), {
      outcome: "unknown",
      code: "INTERNAL",
      retryable: false,
    });
  });

  it("repeat a transaction that only reads", async () => {
    let calls = 0;
    const server = await startFakeServer({
      unary: {
        "KV/Txn": () => {
          calls += 1;
          if (calls === 1) throw new Refusal(grpcCode.unavailable, "etcdserver: no leader");
          return encodeTxnResponse({ header, succeeded: true, responses: [] });
        },
      },
    });
    const client = open({ endpoints: server.endpoint });
    assert.equal((await client.kv.txn().commit()).succeeded, true);
    assert.equal(calls, 2);
  });

  it("end at their timeout when a server accepts and stays silent", async () => {
    const server = await startFakeServer({
      unary: { "KV/Range": () => new Promise<Buffer>(() => undefined) },
    });
    const started = performance.now();
    await assert.rejects(open({ endpoints: server.endpoint, timeoutMs: 200 }).kv.get("a"), {
      code: "DEADLINE_EXCEEDED",
      message: "the server did not answer in time",
      outcome: "not-applied",
    });
    assert.ok(performance.now() - started < 1_000);
  });

  it("end at their timeout also when the computer's clock is set back meanwhile", async () => {
    const { now } = Date;
    const server = await startFakeServer({
      unary: {
        "KV/Range": () => {
          Date.now = () => now() - 30_000;
          throw new Refusal(grpcCode.unavailable, "etcdserver: no leader");
        },
      },
    });
    const reading = open({ endpoints: server.endpoint, timeoutMs: 200 }).kv.get("a");
    const late = sleep(2_000, "late", { ref: false });
    try {
      assert.equal(await Promise.race([reading.catch(() => "in time"), late]), "in time");
    } finally {
      Date.now = now;
    }
  });

  it("take every timeout, also one that no timer holds", async () => {
    const server = await startFakeServer({ unary: { "KV/Range": () => emptyRange } });
    for (const ms of [3e9, Number.MAX_SAFE_INTEGER, Number.POSITIVE_INFINITY]) {
      const client = open({ endpoints: server.endpoint, timeoutMs: ms, connectTimeoutMs: ms });
      await client.kv.get("a");
      await client.kv.get("a", { timeoutMs: ms });
    }
  });

  it("name the server and the cause when nothing listens, within the timeout", async () => {
    const endpoint = `127.0.0.1:${await unusedPort()}`;
    const started = performance.now();
    await assert.rejects(open({ endpoints: endpoint, timeoutMs: 400 }).kv.put("a", "1"), (error: unknown) => {
      assert.ok(error instanceof MetaStoreError);
      assert.match(error.message, /ECONNREFUSED/);
      assert.equal(error.endpoint, endpoint);
      assert.equal(error.outcome, "not-applied");
      return true;
    });
    assert.ok(performance.now() - started < 1_000);
  });

  it("reach a server that comes up while they wait", async () => {
    const port = await unusedPort();
    const client = open({ endpoints: `127.0.0.1:${port}` });
    const pending = client.kv.put("a", "1");
    await sleep(200);
    await startFakeServer({ unary: { "KV/Put": () => putDone } }, port);
    assert.equal((await pending).header.revision, 7);
  });

  it("move away from a learner", async () => {
    const learner = await startFakeServer({
      unary: {
        "KV/Range": () => {
          throw new Refusal(grpcCode.failedPrecondition, "etcdserver: rpc not supported for learner");
        },
      },
    });
    const voter = await startFakeServer({ unary: { "KV/Range": () => emptyRange } });
    await open({ endpoints: [learner.endpoint, voter.endpoint] }).kv.get("a");
  });

  it("can be aborted", async () => {
    const server = await startFakeServer({
      unary: { "KV/Range": () => new Promise<Buffer>(() => undefined) },
    });
    const abort = new AbortController();
    const pending = open({ endpoints: server.endpoint }).kv.get("a", { signal: abort.signal });
    setTimeout(() => abort.abort(), 50);
    await assert.rejects(pending, { code: "CANCELLED" });
  });

  it("that are aborted before they are sent are not sent, and say so", async () => {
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

  it("that are aborted while nothing can be reached end at once", async () => {
    const { kv } = open({ endpoints: `127.0.0.1:${await unusedPort()}` });
    const startedMs = performance.now();
    await assert.rejects(kv.get("a", { signal: AbortSignal.timeout(300) }), { code: "CANCELLED" });
    assert.ok(performance.now() - startedMs < 450);
  });

  it("share one signal without a warning", async () => {
    const server = await startFakeServer({ unary: { "KV/Range": () => emptyRange } });
    const { kv } = open({ endpoints: server.endpoint });
    const warnings: Error[] = [];
    const onWarning = (warning: Error): void => {
      warnings.push(warning);
    };
    process.on("warning", onWarning);
    const { signal } = new AbortController();
    await Promise.all(Array.from({ length: 30 }, () => kv.get("a", { signal })));
    process.off("warning", onWarning);
    assert.deepEqual(warnings, []);
  });

  it("report an answer that does not decode as a failure of its own", async () => {
    const server = await startFakeServer({ unary: { "KV/Put": () => Buffer.from([0x0a, 0xff]) } });
    await assert.rejects(open({ endpoints: server.endpoint }).kv.put("a", "1"), {
      code: "INTERNAL",
      outcome: "unknown",
    });
  });

  it("carry a token, and get another when the server has forgotten it", async () => {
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
            throw new Refusal(grpcCode.unauthenticated, "etcdserver: invalid auth token");
          return emptyRange;
        },
      },
    });
    const client = open({ endpoints: server.endpoint, user: { name: "alice", password: "secret" } });
    await client.kv.get("a");
    await client.kv.get("a");
    assert.deepEqual(tokens, ["token-1", "token-2", "token-2"]);
  });

  it("ask for one new token when the old one is refused to many at a time", async () => {
    let logins = 0;
    const server = await startFakeServer({
      unary: {
        "Auth/Authenticate": () => {
          logins += 1;
          return Buffer.concat([Buffer.from([0x12, 2]), Buffer.from(`t${logins}`)]);
        },
        "KV/Range": async (_request, call) => {
          await sleep(Math.random() * 100);
          if (logins > 0 && call.metadata.get("token")[0] !== "t1") return emptyRange;
          throw new Refusal(grpcCode.unauthenticated, "etcdserver: invalid auth token");
        },
      },
    });
    const { kv } = open({ endpoints: server.endpoint, user: { name: "alice", password: "secret" } });
    await Promise.all(Array.from({ length: 20 }, () => kv.get("a")));
    assert.equal(logins, 2);
  });

  it("carry none where the server has authentication off, and one once it is on", async () => {
    let isOn = false;
    const tokens: unknown[] = [];
    const server = await startFakeServer({
      unary: {
        "Auth/Authenticate": () => {
          if (isOn) return Buffer.from([0x12, 1, 0x74]);
          throw new Refusal(grpcCode.failedPrecondition, "etcdserver: authentication is not enabled");
        },
        "KV/Range": (_request, call) => {
          const [token] = call.metadata.get("token");
          tokens.push(token);
          if (isOn && token === undefined)
            throw new Refusal(grpcCode.invalidArgument, "etcdserver: user name is empty");
          return emptyRange;
        },
      },
    });
    const { kv } = open({ endpoints: server.endpoint, user: { name: "alice", password: "secret" } });
    await kv.get("a");
    isOn = true;
    await kv.get("a");
    assert.deepEqual(tokens, [undefined, undefined, "t"]);
  });

  it("ask another member for the token when one is cut off from its cluster, and so do watches", async () => {
    const watch = scripted((_, call) => answer(call, 1, { created: true }));
    const duplex = { "Watch/Watch": watch };
    const cutOff = await startFakeServer({
      unary: { "Auth/Authenticate": () => new Promise<never>(() => undefined) },
      duplex,
    });
    const well = await startFakeServer({
      unary: {
        "Auth/Authenticate": () => Buffer.from([0x12, 1, 0x74]),
        "KV/Range": () => emptyRange,
        "KV/Put": () => putDone,
      },
      duplex,
    });
    const user = { name: "alice", password: "secret" };
    const connectToBoth = (timeoutMs: number) =>
      open({ endpoints: [cutOff.endpoint, well.endpoint], user, timeoutMs });
    await Promise.all([
      connectToBoth(2_000).kv.get("a"),
      connectToBoth(2_000).kv.put("a", "1"),
      Promise.race([
        connectToBoth(60_000).watch("a").created,
        sleep(5_000).then(() => assert.fail("the watch waits for the member that is cut off")),
      ]),
    ]);
  });

  it("were not applied when the user could not be authenticated", async () => {
    const server = await startFakeServer({
      unary: {
        "Auth/Authenticate": () => {
          throw new Refusal(grpcCode.unavailable, "etcdserver: request timed out");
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
