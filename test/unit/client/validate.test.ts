import assert from "node:assert/strict";
import { allKeys, between, compare, connect, op, prefix } from "../../../src/client/index.ts";

/** Bypasses the type checker, to pass a value as a JavaScript caller could. */
const wrong = (value: unknown): never => value as never;

describe("The client's argument validation", () => {
  const client = connect("127.0.0.1:1");
  const { kv, leases, auth, cluster, maintenance } = client;

  it("connect() accepts a string or an array of endpoints, and names an invalid option in its TypeError", () => {
    assert.deepEqual(connect("a:1,b:2").endpoints, ["a:1", "b:2"]);
    assert.deepEqual(connect(["a:1", "b:2"]).endpoints, ["a:1", "b:2"]);
    for (const [options, message] of [
      [{ endpoint: "a:1" }, /^connect: unknown option "endpoint"; valid options are endpoints, tls, /],
      [{ endpoints: 2379 }, /^connect: endpoints must be a string or an array of strings, not 2379$/],
      [{ timeoutMs: "5s" }, /^connect: timeoutMs must be a positive number, not "5s"$/],
      [{ tls: { caFile: "ca.pem" } }, /^connect: tls: unknown option "caFile"/],
      [{ user: { name: "root" }, password: "x" }, /unknown option "password"/],
      [{ user: { name: "root" } }, /^connect: user: password must be a string, not undefined$/],
      [[2379], /^connect: endpoints must be a string or an array of strings/],
      [{ tls: { cert: () => "" } }, /make tls itself a function/],
    ] as const) {
      assert.throws(() => connect(wrong(options)), { name: "TypeError", message });
    }
  });

  it("asynchronous methods reject with a TypeError before anything is sent", async () => {
    const calls: [() => Promise<unknown>, RegExp][] = [
      [() => kv.put("a", wrong(42)), /^a key or value must be a string or a Uint8Array, not 42$/],
      [() => kv.put("a", wrong({ b: 1 })), /not an instance of Object$/],
      [() => kv.put("a", wrong(new ArrayBuffer(1))), /not an instance of ArrayBuffer$/],
      [() => kv.range(wrong(undefined)), /not undefined$/],
      [() => kv.put("a", "1", wrong({ leese: 1n })), /^put: unknown option "leese"; valid options are /],
      [
        () => kv.put("a", "1", wrong({ lease: 123 })),
        /^put: lease must be a lease from .* 64-bit bigint, not 123$/,
      ],
      [() => client.txn({ then: [] }, wrong({ timeout: 1 })), /^txn: unknown option "timeout"/],
      [() => client.txn(wrong(undefined)), /^txn: the transaction must have the form .* not undefined$/],
      [() => client.txn(wrong([op.put("a", "1")])), /^txn: .* not an instance of Array$/],
      [() => client.txn({}), /^txn: the transaction is empty/],
      [() => client.txn(wrong({ do: [op.put("a", "1")] })), /^txn: unknown field "do"/],
      [() => client.txn({ then: wrong(op.put("a", "1")) }), /^txn: "then" must be an array/],
      [() => client.txn({ if: [wrong(op.get("a"))] }), /^txn: each item of "if" must be a condition/],
      [() => client.txn({ else: [wrong(undefined)] }), /^txn: each item of "else" .* not undefined$/],
      [() => client.put("a", "1", { ifRevision: wrong(undefined) }), /^put: .* entry\?\.revision \?\? 0/],
      [() => client.delete("a", { ifRevision: wrong(undefined) }), /^delete: ifRevision is undefined/],
      [() => client.put("a", "1", { ttl: 5, keepLease: true }), /ttl and keepLease cannot be combined$/],
      [() => client.create("a", "1", wrong({ keepLease: true })), /^create: unknown option "keepLease"/],
      [() => kv.range(allKeys, { limit: -1 }), /^range: limit must be a non-negative integer, not -1$/],
      [() => kv.range(allKeys, { limit: 1.5 }), /not 1.5$/],
      [
        () => kv.range(allKeys, { sort: wrong({ by: "size", order: "ascend" }) }),
        /^range: sort: by must be /,
      ],
      [() => kv.range("a", { timeoutMs: 0 }), /timeoutMs must be a positive number, not 0$/],
      [() => kv.range("a", { signal: wrong(new AbortController()) }), /signal must be an AbortSignal/],
      [() => kv.compact(wrong("5")), /^compact: the revision must be a non-negative integer, not "5"$/],
      [() => leases.grant(2.5), /^leases.grant: the TTL in seconds must be a non-negative integer, not 2.5$/],
      [() => leases.revoke(wrong("7")), /^leases.revoke: the id must be a signed 64-bit bigint, not "7"$/],
      [() => cluster.memberList(wrong({ linearizable: true })), /unknown option "linearizable"/],
      [() => cluster.memberAdd(wrong("http://a:1")), /the peer URLs must be an array of strings, not "http:/],
      [() => cluster.memberUpdate(1n, wrong("http://a:1")), /the peer URLs must be an array of strings/],
      [
        () => cluster.memberRemove(wrong(undefined)),
        /^cluster.memberRemove: the id must be an unsigned 64-bit bigint/,
      ],
      [() => cluster.memberPromote(-1n), /^cluster.memberPromote: the id must be .* not -1n$/],
      [
        () => auth.roleGrantPermission("r", wrong("reed"), "a"),
        /^auth.roleGrantPermission: the type must be "read" or /,
      ],
      [() => maintenance.moveLeader(wrong(5)), /^maintenance.moveLeader: the target must be .* not 5$/],
      [() => maintenance.hashKv(wrong("5")), /^maintenance.hashKv: the revision must be .* not "5"$/],
      [
        () => maintenance.disarm({ memberId: 1n, type: wrong("nospace") }),
        /the alarm's type must be "noSpace" or/,
      ],
    ];
    for (const [call, message] of calls) await assert.rejects(call, { name: "TypeError", message });
  });

  it("rejects names and passwords with an unpaired surrogate, without quoting the password", async () => {
    const malformed = "secret\ud83d";
    const expected = { name: "TypeError", message: /^(?!.*secret).* is not valid Unicode/ };
    for (const user of [
      { name: malformed, password: "p" },
      { name: "n", password: malformed },
    ]) {
      assert.throws(() => connect({ user }), expected);
      await assert.rejects(async () => auth.userAdd(user.name, user.password), expected);
    }
    await assert.rejects(async () => auth.roleAdd(malformed), expected);
    await assert.rejects(async () => auth.userGrantRole("n", malformed), expected);
  });

  it("synchronous methods throw a TypeError", () => {
    const calls: [() => unknown, RegExp][] = [
      [
        () => client.watch("a", wrong({ from: 5 })),
        /^watch: unknown option "from"; valid options are startRevision, /,
      ],
      [() => client.watch("a", { only: wrong("puts") }), /only must be "put" or "delete", not "puts"$/],
      [() => leases.keepAlive(wrong(7)), /the id must be a signed 64-bit bigint, not 7$/],
      [() => leases.keepAlive(2n ** 63n), /not 9223372036854775808n$/],
      [() => maintenance.snapshot(wrong({ endpoint: "a:1" })), /unknown option "endpoint"/],
      [() => op.put("a", "1", wrong({ ttl: 5 })), /unknown option "ttl"/],
      [() => compare.version("a").equals(wrong("1")), /^compare: the operand must be an integer, not "1"$/],
      [
        () => compare.lease("a").equals(wrong(0)),
        /^compare: the operand must be a signed 64-bit bigint, not 0$/,
      ],
      [() => client.setEndpoints(wrong(undefined)), /^setEndpoints: .* not undefined$/],
      [() => prefix(wrong(5)), /must be a string or a Uint8Array, not 5$/],
      [() => between("a", ""), /^between: the end must not be empty/],
      [() => prefix("\u{1f600}".slice(0, 1)), /is not valid Unicode/],
      [() => between("a", Buffer.alloc(1)), /^between: the end must not be "\\0"/],
    ];
    for (const [call, message] of calls) assert.throws(call, { name: "TypeError", message });
  });
});
