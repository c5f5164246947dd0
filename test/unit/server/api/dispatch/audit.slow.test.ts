import assert from "node:assert/strict";
import {
  decodeAuthenticateResponse,
  encodeAuthenticateRequest,
  encodeAuthUserAddRequest,
  encodePutRequest,
  encodeTxnRequest,
  encodeWatchRequest,
  fromJson,
  httpRoutes,
  type RequestOp,
} from "../../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../../src/lib/bytes.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { authChange } from "../../../../../src/server/auth/index.ts";
import { until } from "../../../../support/harness/polling.ts";
import { startTestNode, type TestNode } from "../../../../support/test-node.ts";
import { FakeApi } from "../fake-call.ts";
import { putRequest, watchCreate } from "../requests.ts";

const PUT = "/etcdserverpb.KV/Put";
const TXN = "/etcdserverpb.KV/Txn";

describe("The audit log", () => {
  let node: TestNode;
  let api: FakeApi;
  let lines: Record<string, unknown>[];
  beforeEach(async () => {
    node = await startTestNode();
    lines = [];
    api = new FakeApi(node, {
      auditLog: { write: (fields) => void lines.push(JSON.parse(JSON.stringify(fields))) },
    });
  });
  afterEach(() => {
    node.watchHub.close();
    api.close();
  });

  const column = (...names: string[]): unknown[][] => lines.map((line) => names.map((name) => line[name]));
  const put = (key: string): RequestOp => ({ case: "put", request: putRequest(key, "secret") });
  const longestLineBytes = (): number =>
    Math.max(...lines.map((line) => Buffer.byteLength(JSON.stringify(line))));

  /** Enables authentication with the users root and alice (without permissions). Returns their metadata. */
  async function enableAuth(): Promise<{ token: string }[]> {
    const users = ["root", "alice"].map((name) => ({ name, password: "secret" }));
    for (const user of users)
      await api.call(
        "/etcdserverpb.Auth/UserAdd",
        encodeAuthUserAddRequest({ ...user, options: undefined, hashedPassword: "" }),
      );
    await node.proposer.propose({
      kind: "auth",
      change: authChange("userGrantRole", { name: "root", role: "root" }),
    });
    await node.proposer.propose({
      kind: "auth",
      change: authChange("enable", { tokenKey: fromUtf8("key") }),
    });
    const logins = users.map((user) =>
      api.call("/etcdserverpb.Auth/Authenticate", encodeAuthenticateRequest(user)),
    );
    return (await Promise.all(logins)).map((bytes) => ({ token: decodeAuthenticateResponse(bytes).token }));
  }

  it("records the user, address, request and result, but no value, password or hash", async () => {
    const [root] = await enableAuth();
    await api.call(PUT, encodePutRequest(putRequest("a", "secret")), root);
    assert.deepEqual(column("request").flat(), [
      { name: "root" },
      { name: "alice" },
      { name: "root" },
      { name: "alice" },
      { key: "a" },
    ]);
    assert.deepEqual(column("msg", "user", "from", "code", "result").at(-1), [
      PUT,
      "root",
      "127.0.0.1:1",
      "OK",
      { revision: node.kv.currentRevision },
    ]);
    assert.doesNotMatch(JSON.stringify(lines), /secret|\$2/);
  });

  it("records rejected calls and watchers (GHSA-vjg6-93fv-qv64)", async () => {
    const [root, alice] = await enableAuth();
    lines.length = 0;
    await api.rejects(PUT, encodePutRequest(putRequest("k", "x")), "userEmpty");
    await api.rejects(PUT, encodePutRequest(putRequest("k", "x")), "permissionDenied", alice);
    for (const metadata of [alice, root]) {
      const stream = api.open("/etcdserverpb.Watch/Watch", metadata);
      stream.receive(encodeWatchRequest({ case: "create", request: watchCreate("k") }));
      await until(() => stream.sent.length === 1);
      stream.context.cancel();
    }
    assert.deepEqual(column("user", "request", "code"), [
      ["", undefined, "InvalidArgument"],
      ["alice", { key: "k" }, "PermissionDenied"],
      ["alice", { key: "k" }, "PermissionDenied"],
      ["root", { key: "k" }, "OK"],
    ]);
  });

  it("records the calling user even if the call itself invalidates that user's token, as AuthDisable does", async () => {
    const [root] = await enableAuth();
    await api.call("/etcdserverpb.Auth/AuthDisable", Buffer.alloc(0), root);
    assert.deepEqual(column("user", "code").at(-1), ["root", "OK"]);
  });

  it("records the key that was really written if a crafted request repeats the key field with another protobuf wire type", async () => {
    const decoy = Buffer.from("\x09\x07decoy-1", "latin1");
    await api.call(PUT, Buffer.concat([encodePutRequest(putRequest("real", "v")), decoy]));
    assert.deepEqual(column("request", "code"), [[{ key: "real" }, "OK"]]);
  });

  it("lists every executed operation of a large transaction, using several log lines", async () => {
    const keys = Array.from({ length: 100 }, (_, i) => String(i).padEnd(300, "."));
    const nested: RequestOp = {
      case: "txn",
      request: { compare: [], success: [put("last")], failure: [put("no")] },
    };
    await api.call(
      TXN,
      encodeTxnRequest({ compare: [], success: [...keys.map(put), nested], failure: [put("no")] }),
    );
    assert.deepEqual(column("truncated", "result")[0], [true, { revision: 2, succeeded: true }]);
    assert.deepEqual(
      lines.flatMap((line) => (line["request"] as { operations?: unknown[] }).operations ?? []),
      [...keys, "last"].map((key) => ({ put: { key } })),
    );
    assert.ok(longestLineBytes() <= limits.auditLineBytesMax);
  });

  it("adds one line of at most auditLineBytesMax for a rejected request of any size", async () => {
    await enableAuth();
    lines.length = 0;
    const success = Array.from({ length: 100 }, (_, i) => put(String(i).padEnd(10_000, "\0")));
    await api.rejects(TXN, encodeTxnRequest({ compare: [], success, failure: [] }), "userEmpty");
    await api.rejects(PUT, encodePutRequest(putRequest("\0".repeat(1_000_000), "")), "userEmpty");
    const login = encodeAuthenticateRequest({ name: "\0".repeat(1_000_000), password: "" });
    await api.rejects("/etcdserverpb.Auth/Authenticate", login, "authFailed");
    assert.equal(lines.length, 3);
    assert.ok(longestLineBytes() <= limits.auditLineBytesMax);
  });

  it("records the request fields of unary and server-streaming calls, except for methods such as Status that have none worth logging", async () => {
    const rangeStream = ["/etcdserverpb.KV/RangeStream", "etcdserverpb.RangeRequest"] as const;
    const routes = new Map([...Object.values(httpRoutes), rangeStream].map(([path, type]) => [path, type]));
    for (const [path, type] of routes) {
      const kind = api.methods.get(path)?.kind;
      // With the same name, Campaign and Lock would wait for each other.
      const fields = path.endsWith("/Lock") ? { name: btoa("lock") } : {};
      if (kind === "unary") await api.call(path, fromJson(type, fields)).catch(() => {});
      if (kind === "serverStream") api.stream(path, fromJson(type, {})).context.cancel();
    }
    assert.deepEqual(
      lines.flatMap(({ msg, request }) => (request === undefined ? [String(msg).split("/")[2]] : [])).sort(),
      [
        "AuthDisable",
        "AuthEnable",
        "AuthStatus",
        "Defragment",
        "Hash",
        "LeaseLeases",
        "RoleList",
        "Snapshot",
        "Status",
        "UserList",
      ],
    );
  });
});
