import assert from "node:assert/strict";
import { RequestError, UsageError } from "../../../../src/lib/errors.ts";
import { loggable } from "../../../../src/server/logging/logger.ts";

describe("loggable (conversion of log fields)", () => {
  it("redacts secrets by field name at any depth (CVE-2021-28235)", () => {
    const logged = JSON.stringify(
      loggable({
        password: "hunter2",
        user: { name: "a", "client-password": "hunter2", nested: [{ secret: "hunter2" }] },
        headers: new Map([["x", { authorization: "hunter2", Cookie: "hunter2" }]]),
        authToken: "hunter2",
        token: "hunter2",
        privateKey: "hunter2",
      }),
    );
    assert.ok(!logged.includes("hunter2"), logged);
    assert.equal(logged.match(/\[redacted\]/g)?.length, 8);
  });

  it("keeps fields whose names only resemble secrets", () => {
    assert.deepEqual(loggable({ "initial-cluster-token": "etcd-cluster", keys: 3, tokens: 4 }), {
      "initial-cluster-token": "etcd-cluster",
      keys: 3,
      tokens: 4,
    });
  });

  it("logs an error's message, and its stack with causes only if the error is unexpected", () => {
    const logged = loggable({ error: new Error("outer", { cause: new Error("inner") }) });
    assert.equal(logged["error"], "outer");
    assert.match(String(logged["stacktrace"]), /Error: outer[\s\S]*caused by: Error: inner/);
    assert.deepEqual(loggable({ list: [new Error("x")] }), { list: ["x"] });
    assert.deepEqual(loggable({ error: new UsageError("removed", "add it again") }), { error: "removed" });
    const requestError = new RequestError("noLeader");
    assert.deepEqual(loggable({ error: requestError }), { error: requestError.message });
  });

  it("formats bigints as hexadecimal and byte arrays as their length", () => {
    assert.deepEqual(loggable({ id: 0xabcn, lease: -1n, data: Buffer.from("abc") }), {
      id: "abc",
      lease: "ffffffffffffffff",
      data: "3 bytes",
    });
  });

  it("prefixes field names that collide with the log line's own keys", () => {
    assert.deepEqual(loggable({ msg: 1, ts: 2, level: 3, caller: 4 }), {
      _msg: 1,
      _ts: 2,
      _level: 3,
      _caller: 4,
    });
  });

  it("truncates circular structures", () => {
    const loop: Record<string, unknown> = {};
    loop["self"] = loop;
    assert.match(JSON.stringify(loggable({ loop, fn: () => 1, set: new Set([1]) })), /\[nested\]/);
  });
});
