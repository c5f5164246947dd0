import assert from "node:assert/strict";
import { request } from "node:http";
import { connect, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { SimpleTokens } from "../../../../../../src/server/api/credentials/simple-tokens.ts";
import { authChange } from "../../../../../../src/server/auth/index.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { stub } from "../../../../../support/test-node.ts";
import { hasKey, putRequest } from "../../requests.ts";
import { HttpFixture } from "../http-fixture.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");

describe("The JSON gateway", () => {
  let fixture: HttpFixture;

  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "client", requestBytesMax: 10_000 });
  });
  afterEach(() => fixture.stop());

  const post = async (path: string, body: unknown, headers: Record<string, string> = {}) => {
    const text = typeof body === "string" ? body : JSON.stringify(body);
    const response = await fixture.call("POST", path, { body: text, headers });
    return { status: response.status, json: JSON.parse(response.text) as Record<string, unknown> };
  };

  /** Starts a streaming call. Each line of the response is parsed and appended to `lines`. */
  const open = (path: string, body: string, headers: Record<string, string> = {}) => {
    const lines: Record<string, unknown>[] = [];
    const call = request({ port: fixture.port, method: "POST", path, headers }, (response) => {
      let begun = "";
      response.setEncoding("utf8").on("data", (text: string) => {
        const [rest = "", ...whole] = `${begun}${text}`.split("\n").reverse();
        begun = rest;
        for (const line of whole.reverse()) lines.push(JSON.parse(line) as Record<string, unknown>);
      });
    });
    call.on("error", () => undefined);
    call.write(body);
    return { lines, call };
  };

  it("serves unary RPCs over plain HTTP regardless of the content type", async () => {
    const form = { "content-type": "application/x-www-form-urlencoded" };
    const put = await post("/v3/kv/put", { key: base64("a"), value: base64("1") }, form);
    assert.deepEqual([put.status, (put.json["header"] as Record<string, string>)["revision"]], [200, "2"]);
    const { json } = await post("/v3beta/kv/range", { key: base64("a") });
    assert.deepEqual(json["kvs"], [
      { key: "YQ==", create_revision: "2", mod_revision: "2", version: "1", value: "MQ==" },
    ]);
    assert.deepEqual((await post("/v3/maintenance/defragment", "")).json, {});
  });

  it("reports errors with the gRPC code and message and the matching HTTP status", async () => {
    const rejections: [path: string, body: unknown, status: number, code: number, message: string][] = [
      ["/v3/kv/range", {}, 400, 3, "etcdserver: key is not provided"],
      ["/v3/lease/revoke", { ID: 5 }, 404, 5, "etcdserver: requested lease not found"],
      ["/v3/kv/range", { key: 5 }, 400, 3, "invalid value for key: 5"],
      ["/v3/nope", {}, 404, 5, "Not Found"],
      [
        "/v3/maintenance/downgrade",
        { version: "3.0" },
        400,
        3,
        "etcdserver: invalid downgrade target version",
      ],
    ];
    for (const [path, body, status, code, message] of rejections)
      assert.deepEqual(await post(path, body), { status, json: { code, message } });
    assert.equal((await post("/v3/kv/range", "{bad")).status, 400);
    const latin = Buffer.from('{"name":"Zoë","password":"x"}', "latin1");
    const rejected = await fixture.call("POST", "/v3/auth/user/add", { body: latin });
    assert.deepEqual([rejected.status, /UTF-8/.test(rejected.text)], [400, true]);
    assert.equal((await fixture.call("GET", "/v3/kv/range")).status, 501);
    const large = { key: base64("a"), value: base64("x".repeat(20_000)) };
    assert.equal((await post("/v3/kv/put", large)).status, 429);
    assert.equal(hasKey(fixture.node, "a"), false);
  });

  it("keeps a watch open after the request body ends, and cancels it when the connection closes", async () => {
    const { lines, call } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    call.end();
    await until(() => lines.length === 1);
    assert.equal((lines[0]!["result"] as Record<string, unknown>)["created"], true);
    await post("/v3/kv/put", { key: base64("a"), value: base64("1") });
    await until(() => lines.length === 2);
    const [event] = (lines[1]!["result"] as { events: { kv: { key: string } }[] }).events;
    assert.equal(event?.kv.key, base64("a"));
    call.destroy();
    await until(() => fixture.node.watchHub.watcherCount === 0);
  });

  it("processes pipelined watch create and cancel requests in order while authentication is enabled", async () => {
    for (const change of [
      authChange("userAdd", { name: "root", passwordHash: "$" }),
      authChange("userGrantRole", { name: "root", role: "root" }),
      authChange("enable", { tokenKey: fromUtf8("key") }),
    ])
      await fixture.node.proposer.propose({ kind: "auth", change });
    const tokens = new SimpleTokens(
      fixture.node.authorizer.users,
      createMemory(new SystemClock()),
      300_000,
      fixture.node,
    );
    const authorization = await tokens.issue({
      user: "root",
      checkedAt: fixture.node.authorizer.users.revision,
    });
    const create = `{"create_request":{"key":"${base64("a")}","watch_id":5}}`;
    const cancel = '{"cancel_request":{"watch_id":5}}';
    const { lines, call } = open("/v3/watch", create + cancel + create, { authorization });
    await until(() => lines.length === 3);
    const results = lines.map(({ result }) => result as Record<string, unknown>);
    assert.deepEqual(
      results.map(({ created, canceled }) => [created, canceled]),
      [
        [true, undefined],
        [undefined, true],
        [true, undefined],
      ],
    );
    call.destroy();
  });

  it("enables TCP keepalive for a watch, to detect a client that has disappeared", async () => {
    const { setKeepAlive } = Socket.prototype;
    const keepAlivePorts: (number | undefined)[] = [];
    Socket.prototype.setKeepAlive = function (this: Socket, ...args: unknown[]) {
      if (args[0] === true) keepAlivePorts.push(this.localPort);
      return Reflect.apply(setKeepAlive, this, args);
    };
    const { lines } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    await until(() => lines.length === 1);
    Socket.prototype.setKeepAlive = setKeepAlive;
    assert.ok(keepAlivePorts.includes(fixture.port));
  });

  it("ends a watch with an error if a later request is malformed", async () => {
    const { lines, call } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    await until(() => lines.length === 1);
    call.write('{"create_request":5}');
    await until(() => lines.length === 2);
    assert.ok("error" in lines[1]!);
    call.end();
    await until(() => fixture.node.watchHub.watcherCount === 0);
  });

  it("responds to each request on an open lease keep-alive stream, including an error for an invalid lease ID", async () => {
    await post("/v3/lease/grant", { TTL: 100, ID: 7 });
    const { lines, call } = open("/v3/lease/keepalive", '{"ID":"7"}');
    await until(() => lines.length === 1);
    call.write('{"ID":"7"}{"ID":"8"}');
    await until(() => lines.length === 3);
    assert.deepEqual(
      lines.map(({ result }) => (result as Record<string, string>)["TTL"]),
      ["100", "100", undefined],
    );
    call.write('{"ID":"x"}');
    await until(() => lines.length === 4);
    assert.deepEqual(lines[3], { error: { code: 3, message: 'invalid value for ID: "x"' } });
  });

  it("rejects a malformed grpc-timeout header instead of ignoring it", async () => {
    const { status, json } = await post("/v3/kv/range", { key: base64("a") }, { "grpc-timeout": "5 s" });
    assert.deepEqual([status, json], [400, { code: 3, message: "invalid grpc-timeout: 5 s" }]);
  });

  it("cancels a call when its deadline passes or its client disconnects", async () => {
    await post("/v3/lease/grant", { TTL: 100, ID: 7 });
    await post("/v3/lease/grant", { TTL: 100, ID: 8 });
    const lock = { name: base64("db") };
    await post("/v3/lock/lock", { ...lock, lease: 7 });
    const { status, json } = await post("/v3/lock/lock", { ...lock, lease: 8 }, { "grpc-timeout": "200m" });
    assert.deepEqual([status, json["message"]], [504, "context deadline exceeded"]);
    await until(() => !hasKey(fixture.node, "db/8"));
    const { call } = open("/v3/lock/lock", JSON.stringify({ ...lock, lease: 8 }));
    call.end();
    await until(() => hasKey(fixture.node, "db/8"));
    call.destroy();
    await until(() => !hasKey(fixture.node, "db/8"));
  });

  it("sends a large response to a client that half-closed the connection after its request", async () => {
    const value = "x".repeat(700_000);
    for (const key of ["k1", "k2", "k3"])
      await fixture.node.proposer.propose<"put">({ kind: "put", request: putRequest(key, value) });
    const body = JSON.stringify({ key: base64("k"), range_end: base64("l") });
    const socket = connect({ port: fixture.port, host: "127.0.0.1", allowHalfOpen: true });
    // HTTP/1.0 keeps chunked encoding out of the response.
    socket.end(`POST /v3/kv/range HTTP/1.0\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
    const [, json = ""] = (await text(socket)).split("\r\n\r\n");
    assert.equal((JSON.parse(json) as { kvs?: unknown[] }).kvs?.length, 3);
  });

  it("keeps watch events in order when large and small events are mixed", async () => {
    const { lines, call } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    await until(() => lines.length === 1);
    const sizes = [1, 100_000, 2, 3, 200_000, 4];
    for (const size of sizes)
      await fixture.node.proposer.propose<"put">({ kind: "put", request: putRequest("a", "x".repeat(size)) });
    const values = () =>
      lines
        .slice(1)
        .flatMap(({ result }) => (result as { events: { kv: { value: string } }[] }).events)
        .map(({ kv }) => Buffer.from(kv.value, "base64").length);
    await until(() => values().length === sizes.length);
    assert.deepEqual(values(), sizes);
    call.destroy();
  });

  it("does not block the event loop when a client sends 30,000 watch requests at once (loop-lag)", async () => {
    const { lines, call } = open("/v3/watch", "{}".repeat(30_000));
    call.write(`{"create_request":{"key":"${base64("a")}"}}`);
    let iterations = 0;
    while (lines.length === 0) {
      await new Promise((resolve) => setImmediate(resolve));
      iterations++;
    }
    assert.ok(iterations > 500, `${iterations} event-loop iterations`);
    call.destroy();
  });

  it("ends a stream when its deadline passes", async () => {
    await post("/v3/lease/grant", { TTL: 100, ID: 7 });
    const { lines } = open("/v3/lease/keepalive", '{"ID":"7"}', { "grpc-timeout": "300m" });
    await until(() => lines.length === 2);
    assert.deepEqual(lines[1], { error: { code: 4, message: "context deadline exceeded" } });
  });

  it("returns all keys of a range that has many keys or large values", async () => {
    for (const [prefix, count, value] of [
      ["a", 12_000, ""],
      ["b", 6, "x".repeat(1 << 20)],
    ] as const) {
      for (let i = 0; i < count; i++)
        await fixture.node.proposer.propose<"put">({
          kind: "put",
          request: putRequest(`${prefix}/${i}`, value),
        });
      const all = { key: base64(`${prefix}/`), range_end: base64(`${prefix}0`) };
      const { status, json } = await post("/v3/kv/range", all);
      assert.deepEqual([status, (json["kvs"] as []).length], [200, count]);
    }
  });

  it("reports each call to the gRPC metrics once, with its status code", async () => {
    await post("/v3/kv/put", { key: base64("a") });
    await post("/v3/kv/range", {});
    await post("/v3/nope", {});
    assert.deepEqual(fixture.observed.splice(0), [
      "started Put",
      "received Put",
      "sent Put",
      "handled Put 0",
      "started Range",
      "received Range",
      "handled Range 3",
    ]);
    const { lines, call } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    await until(() => lines.length === 1);
    call.destroy();
    await until(() => fixture.node.watchHub.watcherCount === 0);
    assert.deepEqual(fixture.observed.splice(0), [
      "started Watch",
      "received Watch",
      "sent Watch",
      "handled Watch 1",
    ]);
    await post("/v3/lease/keepalive", { ID: 7 });
    assert.equal(fixture.observed.at(-1), "handled LeaseKeepAlive 0");
    await post("/v3/watch", {}, { "grpc-timeout": "1m" });
    assert.equal(fixture.observed.at(-1), "handled Watch 4");
  });

  it("sends large delete responses and their watch events in full", async () => {
    const value = "x".repeat(1 << 20);
    const fewLarge = 5;
    const manySmall = 10_000;
    const { lines } = open(
      "/v3/watch",
      `{"create_request":{"key":"${base64("k")}","range_end":"${base64("l")}"}}`,
    );
    await until(() => lines.length === 1);
    for (const [count, text] of [
      [fewLarge, value],
      [manySmall, ""],
    ] as const) {
      for (let i = 0; i < count; i++)
        await fixture.node.proposer.propose<"put">({ kind: "put", request: putRequest(`k${i}`, text) });
      const all = { key: base64("k"), range_end: base64("l"), prev_kv: true };
      let deleted = 0;
      const { status, json } = await post("/v3/kv/deleterange", all);
      assert.deepEqual([status, json["deleted"], (json["prev_kvs"] as []).length], [200, `${count}`, count]);
      await until(() => {
        const results = lines.splice(0).map(({ result }) => result as { events?: { type?: string }[] });
        deleted += results
          .flatMap(({ events = [] }) => events)
          .filter(({ type }) => type === "DELETE").length;
        return deleted === count;
      });
    }
  });

  it("passes Grpc-Metadata-* headers to the handler as metadata", async () => {
    stub(fixture.node, { leaderId: 0n });
    const { status } = await post(
      "/v3/kv/range",
      { key: base64("a") },
      { "grpc-metadata-hasleader": "true" },
    );
    assert.equal(status, 503);
  });
});
