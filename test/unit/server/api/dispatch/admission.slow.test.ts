import assert from "node:assert/strict";
import { once } from "node:events";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { json } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import { WebSocket } from "ws";
import { httpRoutes } from "../../../../../src/codec/index.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { describeRequest } from "../../../../../src/server/api/dispatch/audit-fields.ts";
import { routes } from "../../../../../src/server/api/http/rest/routes.ts";
import { rpcTable } from "../../../../../src/server/api/index.ts";
import { type Headers, published } from "../api-clients.ts";
import { AuthFixture, BAD_TOKEN, DENIED, NO_USER } from "../auth-fixture.ts";

/** The RPCs that may start without credentials. This list is independent of the server's table. */
const open = /\/(Authenticate|AuthStatus|LeaseKeepAlive)$|^\/etcdserverpb\.Watch\/|^\/grpc\.health\./;
const closedRpcs = rpcTable.filter(({ path }) => !open.test(path));
const openRpcs = rpcTable.filter(({ path }) => open.test(path));
const forged = { authorization: "abcdefghijklmnop.7" };

function framed(message: Buffer, isCompressed = false): Buffer {
  const prefix = Buffer.from([isCompressed ? 1 : 0, 0, 0, 0, 0]);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

describe("The admission of a call, with authentication enabled", () => {
  const fixture = new AuthFixture();
  let session: ClientHttp2Session;
  let guest: Headers;

  before(async function () {
    this.timeout(60_000);
    await fixture.start();
    await fixture.addUser("guest", []);
    guest = await fixture.authenticate("guest");
    session = connect(`http://${fixture.address}`).on("error", () => {});
  });
  after(async () => {
    session?.destroy();
    await fixture.end();
  });

  function openCall(path: string, headers: Headers = {}): ClientHttp2Stream {
    const head = { ":method": "POST", ":path": path, "content-type": "application/grpc", ...headers };
    return session.request(head).on("error", () => {});
  }

  /** Returns the status code and text of a call that fails before its first response. */
  async function statusOf(call: ClientHttp2Stream): Promise<string> {
    const [headers] = await once(call, "response");
    call.close();
    return `${headers["grpc-status"]} ${decodeURIComponent(headers["grpc-message"])}`;
  }

  /** Sends the headers of an HTTP request that announces a body, but never the body. */
  async function responseToHeaders(method: string, path: string, bodyBytes: number, headers: Headers = {}) {
    const request = httpRequest(`http://${fixture.address}${path}`, {
      method,
      headers: { ...headers, "content-length": bodyBytes },
    });
    request.on("error", () => {}).flushHeaders();
    const [response] = (await once(request, "response")) as [IncomingMessage];
    const body = (await json(response)) as { code?: unknown; message?: string; error?: object };
    request.destroy();
    return { status: response.statusCode, ...body, ...body.error };
  }

  it("rejects a gRPC call from its headers alone if its credentials are missing or invalid", async () => {
    assert.ok(closedRpcs.length > 40);
    for (const { path } of closedRpcs) {
      assert.equal(await statusOf(openCall(path)), NO_USER, path);
      assert.equal(await statusOf(openCall(path, forged)), BAD_TOKEN, path);
    }
  });

  it("rejects a gRPC call from its headers alone if it needs the root role and the user has none", async () => {
    for (const { path } of rpcTable.filter(({ access }) => access === "root"))
      assert.equal(await statusOf(openCall(path, guest)), DENIED, path);
  });

  it("rejects a gateway call without credentials before its body arrives", async () => {
    for (const [route, [path]] of Object.entries(httpRoutes)) {
      if (open.test(path)) continue;
      const { code, message } = await responseToHeaders("POST", route, 100);
      assert.equal(`${code} ${message}`, NO_USER, route);
    }
  });

  it("rejects a REST request without credentials before its target is validated or its body arrives", async () => {
    const served: string[] = [];
    for (const { method, path } of routes) {
      const target = `${path.replace(/\{\w+\}/, "1")}?unknown`;
      if ((await responseToHeaders(method, target, 100)).status !== 401) served.push(path);
    }
    assert.deepEqual(served, ["/v1/auth/token", "/v1/auth/me", "/v1/openapi.json"]);
  });

  it("rejects a WebSocket call without credentials before its request arrives", async () => {
    const socket = new WebSocket(`ws://${fixture.address}/v3/election/observe`);
    const [message] = await once(socket, "message");
    assert.match(String(message), /user name is empty/);
    socket.terminate();
  });

  it("rejects a message above anonymousRequestBytesMax in a gRPC call that needs no credentials, even if it is compressed", async () => {
    const large = Buffer.alloc(limits.anonymousRequestBytesMax + 1);
    for (const { path } of openRpcs)
      for (const headers of [{}, forged]) {
        assert.match(
          await statusOf(openCall(path, headers).end(framed(large))),
          /^8 .*larger than max/,
          path,
        );
        const compressed = openCall(path, { ...headers, "grpc-encoding": "gzip" });
        assert.match(
          await statusOf(compressed.end(framed(gzipSync(large), true))),
          /^8 .*larger than max/,
          path,
        );
      }
  });

  it("rejects a large HTTP body or WebSocket message in a call that needs no credentials", async () => {
    const bytes = 2 * limits.anonymousRequestBytesMax;
    assert.equal((await responseToHeaders("POST", "/v3/auth/authenticate", bytes)).code, 8);
    assert.equal((await responseToHeaders("POST", "/v1/auth/token", bytes)).status, 413);
    const body = `{"create_request":{"key":"${"A".repeat(bytes)}"}}`;
    const response = await fetch(`http://${fixture.address}/v3/watch`, { method: "POST", body });
    assert.match(await response.text(), /larger than the limit/);
    const socket = new WebSocket(`ws://${fixture.address}/v3/watch`).on("error", () => {});
    await once(socket, "open");
    socket.send(body);
    assert.equal((await once(socket, "close"))[0], 1009);
  });

  it("accepts a large request on a Watch stream that has valid credentials", async () => {
    const key = Buffer.alloc(2 * limits.anonymousRequestBytesMax, "k").toString("base64");
    const call = fixture.clients.gRPC.open("Watch/Watch", { create_request: { key } }, fixture.rootHeaders);
    for await (const { created, canceled } of call.responses) {
      assert.deepEqual([created, Boolean(canceled)], [true, false]);
      return call.close();
    }
    assert.fail("the stream ended without a response");
  });

  it("stops decoding any request that has too many fields", async () => {
    // Field 15 is unknown in every request.
    const message = framed(Buffer.alloc(600_000, Buffer.from([0x78, 0])));
    const decoded = rpcTable.filter(({ decode, access }) => decode.length > 0 && access !== "anyone");
    assert.ok(decoded.length > 30);
    // Forget stops at the first unknown field, because ignoring one could erase more than the client has asked for.
    for (const { path } of decoded)
      assert.match(
        await statusOf(openCall(path, fixture.rootHeaders).end(message)),
        path.endsWith("/Forget") ? /^13 .*unknown.*field/ : /^3 .*protobuf fields/,
        path,
      );
  });

  it("rejects a call whose user loses the root role between the headers and the request", async () => {
    await fixture.root("Auth/UserGrantRole", { user: "guest", role: "root" });
    const calls = ["Defragment", "Snapshot"].map((name) =>
      openCall(`/etcdserverpb.Maintenance/${name}`, guest),
    );
    // The server handles frames in order, so it has admitted both calls when it responds to this one.
    await statusOf(openCall("/etcdserverpb.KV/Put"));
    await fixture.root("Auth/UserRevokeRole", { name: "guest", role: "root" });
    for (const call of calls) assert.equal(await statusOf(call.end(framed(Buffer.alloc(0)))), DENIED);
  });

  it("rejects an anonymous call that was opened before authentication was enabled", async () => {
    await fixture.root("Auth/AuthDisable");
    const call = openCall("/etcdserverpb.Maintenance/Hash");
    await statusOf(openCall("/etcdserverpb.KV/Put").end(framed(Buffer.alloc(0))));
    await fixture.enable();
    assert.equal(await statusOf(call.end(framed(Buffer.alloc(0)))), NO_USER);
  });
});

describe("The audit record of a decoded request", () => {
  it("omits every field of every request whose name suggests a secret", () => {
    let secretCount = 0;
    for (const { path, decode } of rpcTable) {
      const method = [...published.values()].find((each) => each.path === path)!;
      const { field } = method.requestType.type as { field: { name: string; type: string }[] };
      for (const { name, type } of field) {
        if (!/password|token|secret|value/i.test(name) || !/STRING|BYTES/.test(type)) continue;
        secretCount++;
        const text = type === "TYPE_BYTES" ? Buffer.from("hidden") : "hidden";
        const request = decode(method.requestSerialize({ [name]: text }), {})!;
        assert.match(Object.values(request).join(), /hidden/, `${path} ${name}`);
        assert.doesNotMatch(JSON.stringify(describeRequest(request).json), /hidden/, `${path} ${name}`);
      }
    }
    assert.ok(secretCount >= 8);
  });
});
