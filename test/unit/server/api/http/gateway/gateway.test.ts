import assert from "node:assert/strict";
import { request } from "node:http";
import { connect, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { SimpleTokens } from "../../../../../../src/server/api/credentials/simple-tokens.ts";
import { authChange } from "../../../../../../src/server/auth/index.ts";
import { until } from "../../fake-call.ts";
import { hasKey, putRequest } from "../../requests.ts";
import { HttpWorld } from "../http-fixture.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");

describe("The JSON gateway", () => {
  let world: HttpWorld;

  beforeEach(async () => {
    world = await HttpWorld.start({ surface: "client", requestBytesMax: 10_000 });
  });
  afterEach(() => world.stop());

  const post = async (path: string, body: unknown, headers: Record<string, string> = {}) => {
    const text = typeof body === "string" ? body : JSON.stringify(body);
    const answer = await world.call("POST", path, { body: text, headers });
    return { status: answer.status, json: JSON.parse(answer.text) as Record<string, unknown> };
  };

  /** A call whose answer comes line by line; `lines` grows. */
  const open = (path: string, body: string, headers: Record<string, string> = {}) => {
    const lines: Record<string, unknown>[] = [];
    const call = request({ port: world.port, method: "POST", path, headers }, (answer) => {
      let begun = "";
      answer.setEncoding("utf8").on("data", (text: string) => {
        const [rest = "", ...whole] = `${begun}${text}`.split("\n").reverse();
        begun = rest;
        for (const line of whole.reverse()) lines.push(JSON.parse(line) as Record<string, unknown>);
      });
    });
    call.on("error", () => undefined);
    call.write(body);
    return { lines, call };
  };

  it("serves every unary RPC to who has nothing but HTTP, whatever the content type", async () => {
    const form = { "content-type": "application/x-www-form-urlencoded" };
    const put = await post("/v3/kv/put", { key: base64("a"), value: base64("1") }, form);
    assert.deepEqual([put.status, (put.json["header"] as Record<string, string>)["revision"]], [200, "2"]);
    const { json } = await post("/v3beta/kv/range", { key: base64("a") });
    assert.deepEqual(json["kvs"], [
      { key: "YQ==", create_revision: "2", mod_revision: "2", version: "1", value: "MQ==" },
    ]);
    assert.deepEqual((await post("/v3/maintenance/defragment", "")).json, {});
  });

  it("answers errors with gRPC's code and text, and HTTP's status for them", async () => {
    const refusals: [path: string, body: unknown, status: number, code: number, message: string][] = [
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
    for (const [path, body, status, code, message] of refusals)
      assert.deepEqual(await post(path, body), { status, json: { code, message } });
    assert.equal((await post("/v3/kv/range", "{bad")).status, 400);
    const latin = Buffer.from('{"name":"Zoë","password":"x"}', "latin1");
    const refused = await world.call("POST", "/v3/auth/user/add", { body: latin });
    assert.deepEqual([refused.status, /UTF-8/.test(refused.text)], [400, true]);
    assert.equal((await world.call("GET", "/v3/kv/range")).status, 501);
    const large = { key: base64("a"), value: base64("x".repeat(20_000)) };
    assert.equal((await post("/v3/kv/put", large)).status, 429);
    assert.equal(hasKey(world.node, "a"), false);
  });

  it("keeps a watch open behind the end of its request, and closes it with the connection", async () => {
    const { lines, call } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    call.end();
    await until(() => lines.length === 1);
    assert.equal((lines[0]!["result"] as Record<string, unknown>)["created"], true);
    await post("/v3/kv/put", { key: base64("a"), value: base64("1") });
    await until(() => lines.length === 2);
    const [event] = (lines[1]!["result"] as { events: { kv: { key: string } }[] }).events;
    assert.equal(event?.kv.key, base64("a"));
    call.destroy();
    await until(() => world.node.watchHub.metrics().watchers === 0);
  });

  it("takes a watch and its cancel in one piece, also where it has to find out first who asks", async () => {
    for (const change of [
      authChange("userAdd", { name: "root", passwordHash: "$" }),
      authChange("userGrantRole", { name: "root", role: "root" }),
      authChange("enable", { tokenKey: fromUtf8("key") }),
    ])
      await world.node.propose({ kind: "auth", change });
    const tokens = new SimpleTokens(world.node.authorizer.users, new SystemClock(), 300_000);
    const authorization = await tokens.issue({
      user: "root",
      checkedAt: world.node.authorizer.users.revision,
    });
    const create = `{"create_request":{"key":"${base64("a")}","watch_id":5}}`;
    const cancel = '{"cancel_request":{"watch_id":5}}';
    const { lines, call } = open("/v3/watch", create + cancel + create, { authorization });
    await until(() => lines.length === 3);
    const answers = lines.map(({ result }) => result as Record<string, unknown>);
    assert.deepEqual(
      answers.map(({ created, canceled }) => [created, canceled]),
      [
        [true, undefined],
        [undefined, true],
        [true, undefined],
      ],
    );
    call.destroy();
  });

  it("has TCP look after the client of a watch, which may have gone without a word", async () => {
    const { setKeepAlive } = Socket.prototype;
    const looked: (number | undefined)[] = [];
    Socket.prototype.setKeepAlive = function (isOn, delayMs) {
      if (isOn === true) looked.push(this.localPort);
      return setKeepAlive.call(this, isOn, delayMs);
    };
    const { lines } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    await until(() => lines.length === 1);
    Socket.prototype.setKeepAlive = setKeepAlive;
    assert.ok(looked.includes(world.port));
  });

  it("ends a watch whose next request it cannot read", async () => {
    const { lines, call } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    await until(() => lines.length === 1);
    call.write('{"create_request":5}');
    await until(() => lines.length === 2);
    assert.ok("error" in lines[1]!);
    call.end();
    await until(() => world.node.watchHub.metrics().watchers === 0);
  });

  it("takes further requests of a stream while it is open, and names what it cannot read", async () => {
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

  it("refuses a time that it cannot read: the caller would wait for longer than he wanted to", async () => {
    const { status, json } = await post("/v3/kv/range", { key: base64("a") }, { "grpc-timeout": "5 s" });
    assert.deepEqual([status, json], [400, { code: 3, message: "invalid grpc-timeout: 5 s" }]);
  });

  it("cancels a call whose time is over, or whose caller has gone", async () => {
    await post("/v3/lease/grant", { TTL: 100, ID: 7 });
    await post("/v3/lease/grant", { TTL: 100, ID: 8 });
    const lock = { name: base64("db") };
    await post("/v3/lock/lock", { ...lock, lease: 7 });
    const { status, json } = await post("/v3/lock/lock", { ...lock, lease: 8 }, { "grpc-timeout": "200m" });
    assert.deepEqual([status, json["message"]], [504, "context deadline exceeded"]);
    await until(() => !hasKey(world.node, "db/8"));
    const { call } = open("/v3/lock/lock", JSON.stringify({ ...lock, lease: 8 }));
    call.end();
    await until(() => hasKey(world.node, "db/8"));
    call.destroy();
    await until(() => !hasKey(world.node, "db/8"));
  });

  it("answers a client that has shut down its side behind its request, also when that takes a while", async () => {
    const value = "x".repeat(700_000);
    for (const key of ["k1", "k2", "k3"])
      await world.node.propose<"put">({ kind: "put", request: putRequest(key, value) });
    const body = JSON.stringify({ key: base64("k"), range_end: base64("l") });
    const socket = connect({ port: world.port, host: "127.0.0.1", allowHalfOpen: true });
    socket.end(`POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
    const [, json = ""] = (await text(socket)).split("\r\n\r\n");
    assert.equal((JSON.parse(json) as { kvs?: unknown[] }).kvs?.length, 3);
  });

  it("sends the events of a watch in their order, large ones between small ones", async () => {
    const { lines, call } = open("/v3/watch", `{"create_request":{"key":"${base64("a")}"}}`);
    await until(() => lines.length === 1);
    const sizes = [1, 100_000, 2, 3, 200_000, 4];
    for (const size of sizes)
      await world.node.propose<"put">({ kind: "put", request: putRequest("a", "x".repeat(size)) });
    const values = () =>
      lines
        .slice(1)
        .flatMap(({ result }) => (result as { events: { kv: { value: string } }[] }).events)
        .map(({ kv }) => Buffer.from(kv.value, "base64").length);
    await until(() => values().length === sizes.length);
    assert.deepEqual(values(), sizes);
    call.destroy();
  });

  it("lets others in while a stream sends thousands of requests in one piece (loop-lag)", async () => {
    const { lines, call } = open("/v3/watch", "{}".repeat(30_000));
    call.write(`{"create_request":{"key":"${base64("a")}"}}`);
    let turns = 0;
    while (lines.length === 0) {
      await new Promise((resolve) => setImmediate(resolve));
      turns++;
    }
    assert.ok(turns > 500, `${turns} turns`);
    call.destroy();
  });

  it("ends a stream whose time is over", async () => {
    await post("/v3/lease/grant", { TTL: 100, ID: 7 });
    const { lines } = open("/v3/lease/keepalive", '{"ID":"7"}', { "grpc-timeout": "300m" });
    await until(() => lines.length === 2);
    assert.deepEqual(lines[1], { error: { code: 4, message: "context deadline exceeded" } });
  });

  it("refuses a read whose answer would hold the member up (httpGatewayResponseBytesMax), and names the way out", async () => {
    const value = "x".repeat(1 << 20);
    const keys = limits.httpGatewayResponseBytesMax / value.length;
    for (let i = 0; i <= keys; i++) {
      await world.node.propose<"put">({ kind: "put", request: putRequest(`k${i}`, value) });
    }
    const all = { key: base64("k"), range_end: base64("l") };
    const { status, json } = await post("/v3/kv/range", all);
    assert.equal(status, 429);
    assert.match(String(json["message"]), /ask for less at a time/);
    assert.equal((await post("/v3/kv/range", { ...all, limit: 1 })).status, 200);
    const reads = {
      success: [{ request_range: all }, { request_txn: { success: [{ request_range: all }] } }],
    };
    assert.equal((await post("/v3/kv/txn", reads)).status, 429);
    const deletion = { request_delete_range: { key: base64("none") } };
    assert.equal((await post("/v3/kv/txn", { success: [...reads.success, deletion] })).status, 200);
  });

  it("refuses one with very many keys too (httpGatewayResponseMessagesMax)", async () => {
    for (let i = 0; i < limits.httpGatewayResponseMessagesMax; i++) {
      await world.node.propose<"put">({ kind: "put", request: putRequest(`k${i}`, "") });
    }
    const all = { key: base64("k"), range_end: base64("l") };
    assert.equal((await post("/v3/kv/range", all)).status, 429);
    assert.equal((await post("/v3/kv/range", { ...all, limit: 1_000 })).status, 200);
  });

  it("answers a write however long that is, and tells watchers of all its keys", async () => {
    const value = "x".repeat(1 << 20);
    const fewLarge = limits.httpGatewayResponseBytesMax / value.length + 1;
    const manySmall = limits.httpGatewayResponseMessagesMax;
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
        await world.node.propose<"put">({ kind: "put", request: putRequest(`k${i}`, text) });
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

  it("hands the caller's metadata on", async () => {
    world.node.leaderId = 0n;
    const { status } = await post(
      "/v3/kv/range",
      { key: base64("a") },
      { "grpc-metadata-hasleader": "true" },
    );
    assert.equal(status, 503);
  });
});
