import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { inspect } from "node:util";
import type { MetaStoreError, RetryMessage } from "../../../src/client/index.ts";
import { encodePutResponse } from "../../../src/codec/index.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { errorTable } from "../../../src/lib/errors.ts";
import { openClients, Rejection, startFakeServer } from "./fake-server.ts";
import { put, respond, scripted } from "./fake-watch.ts";

const { noLeader, leaseNotFound } = errorTable;
const events = ["start", "end", "asyncStart", "asyncEnd", "error"];
const names = [
  ...events.map((event) => `tracing:metastore:call:${event}`),
  "metastore:retry",
  "metastore:connection",
];

describe("The client's diagnostics channels", () => {
  const open = openClients();
  let published: [name: string, message: object][];
  const record = (message: unknown, name: string | symbol): void => {
    published.push([String(name).split(":").at(-1)!, { ...(message as object) }]);
  };
  const messagesOf = (name: string) =>
    published.filter(([each]) => each === name).map(([, message]) => message);
  beforeEach(() => {
    published = [];
    for (const name of names) subscribe(name, record);
  });
  afterEach(() => {
    for (const name of names) unsubscribe(name, record);
  });

  it("publish a call once, with its retry and its connection, and without keys or values", async () => {
    const prevKv = { ...put("private-key", 1).kv, value: fromUtf8("private-value") };
    const { endpoint } = await startFakeServer({
      unary: { "KV/Put": () => encodePutResponse({ header: undefined, prevKv }) },
    });
    const { kv } = open({ endpoints: ["127.0.0.1:1", endpoint], timeoutMs: 60_000 });
    const { previous } = await kv.put("private-key", "private-value", { previous: true });
    assert.equal(previous?.string(), "private-value");
    const method = "etcdserverpb.KV/Put";
    assert.deepEqual(messagesOf("start"), [{ method, endpoint: "", attempts: 0 }]);
    assert.deepEqual(messagesOf("asyncEnd"), [{ method, endpoint, attempts: 2, result: undefined }]);
    const retries = messagesOf("retry") as RetryMessage[];
    assert.deepEqual(
      retries.map(({ method, error, delayMs }) => [method, error.endpoint, delayMs]),
      [[method, "127.0.0.1:1", 0]],
    );
    assert.deepEqual(messagesOf("connection").at(-1), { type: "connected", endpoint });
    assert.doesNotMatch(inspect(published, { depth: 9 }), /private-/);
  });

  it("publish the error of a call, whose cause is the failure of the previous attempt", async () => {
    const rejections = [noLeader, leaseNotFound].map(({ grpc, text }) => new Rejection(grpc, text));
    const { endpoint } = await startFakeServer({
      unary: { "KV/Put": () => Promise.reject(rejections.shift()) },
    });
    const error = await open({ endpoints: endpoint, timeoutMs: 60_000 })
      .kv.put("a", "1")
      .catch((each) => each);
    assert.deepEqual(messagesOf("error"), [{ method: "etcdserverpb.KV/Put", endpoint, attempts: 2, error }]);
    assert.deepEqual(
      [error.etcdCode, (error.cause as MetaStoreError).etcdCode],
      ["leaseNotFound", "noLeader"],
    );
  });

  it("publish each reconnection of a stream", async () => {
    const watch = scripted((_, call, callNumber) => {
      if (callNumber === 1) call.emit("error", { code: noLeader.grpc, details: noLeader.text });
      else respond(call, 1, { created: true });
    });
    const { endpoint } = await startFakeServer({ duplex: { "Watch/Watch": watch } });
    await open({ endpoints: endpoint, connectTimeoutMs: 60_000 }).watch("a").created;
    assert.deepEqual(
      (messagesOf("retry") as RetryMessage[]).map(({ method, error }) => [method, error.etcdCode]),
      [["etcdserverpb.Watch/Watch", "noLeader"]],
    );
  });
});
