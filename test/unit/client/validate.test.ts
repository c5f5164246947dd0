import assert from "node:assert/strict";
import { allKeys, between, compare, connect, op, prefix } from "../../../src/client/index.ts";

/** As a program in JavaScript would pass it. */
const wrong = (value: unknown): never => value as never;

describe("Wrong arguments", () => {
  const client = connect("127.0.0.1:1");
  const { kv, lease, auth, cluster, maintenance } = client;

  it("of connect() are refused by name; a text is the endpoints", () => {
    assert.deepEqual(connect("a:1,b:2").endpoints, ["a:1", "b:2"]);
    for (const [options, message] of [
      [{ endpoint: "a:1" }, /^connect: there is no option "endpoint", only endpoints, tls, /],
      [{ endpoints: 2379 }, /^connect: endpoints must be a string or a list of strings, not 2379$/],
      [{ timeoutMs: "5s" }, /^connect: timeoutMs must be a number above 0, not "5s"$/],
      [{ tls: { caFile: "ca.pem" } }, /^connect: tls: there is no option "caFile"/],
      [{ user: { name: "root" }, password: "x" }, /there is no option "password"/],
      [{ user: { name: "root" } }, /^connect: user: password must be a string, not undefined$/],
      [["a:1"], /^connect: there is no option "0"/],
    ] as const) {
      assert.throws(() => connect(wrong(options)), { name: "TypeError", message });
    }
  });

  it("of calls are refused before anything is sent", async () => {
    const calls: [() => Promise<unknown>, RegExp][] = [
      [() => kv.put("a", wrong(42)), /^a key or value must be a string or a Uint8Array, not 42$/],
      [() => kv.put("a", wrong({ b: 1 })), /not an object of Object$/],
      [() => kv.put("a", wrong(new ArrayBuffer(1))), /not an object of ArrayBuffer$/],
      [() => kv.get(wrong(undefined)), /not undefined$/],
      [() => kv.put("a", "1", wrong({ leese: 1n })), /^put: there is no option "leese", only /],
      [() => kv.put("a", "1", wrong({ lease: 123 })), /^put: lease must be a bigint of 64 bits, not 123$/],
      [() => kv.get(wrong(prefix("a"))), /^get: a range may have many keys: range\(\) answers them$/],
      [() => kv.commit(kv.txn().request(), wrong({ timeout: 1 })), /^txn: there is no option "timeout"/],
      [() => kv.range(allKeys, { limit: -1 }), /^range: limit must be a whole number from 0 on, not -1$/],
      [() => kv.range(allKeys, { limit: 1.5 }), /not 1.5$/],
      [
        () => kv.range(allKeys, { sort: wrong({ by: "size", order: "ascend" }) }),
        /^range: sort: by must be /,
      ],
      [() => kv.get("a", { timeoutMs: 0 }), /timeoutMs must be a number above 0, not 0$/],
      [() => kv.get("a", { signal: wrong(new AbortController()) }), /signal must be an AbortSignal/],
      [() => kv.compact(wrong("5")), /^compact: the revision must be a whole number from 0 on, not "5"$/],
      [() => lease.grant(2.5), /^lease.grant: the TTL must be a whole number from 0 on, not 2.5$/],
      [() => lease.revoke(wrong("7")), /^lease.revoke: the id must be a bigint of 64 bits, not "7"$/],
      [() => cluster.memberList(wrong({ linearizable: true })), /there is no option "linearizable"/],
      [() => cluster.memberAdd(wrong("http://a:1")), /the peer URLs must be a list of strings, not "http:/],
      [() => cluster.memberUpdate(1n, wrong("http://a:1")), /the peer URLs must be a list of strings/],
      [
        () => cluster.memberRemove(wrong(undefined)),
        /^cluster.memberRemove: the id must be a bigint of 64 bits/,
      ],
      [() => cluster.memberPromote(-1n), /^cluster.memberPromote: the id must be .* not -1n$/],
      [
        () => auth.roleGrantPermission("r", wrong("reed"), "a"),
        /^auth.roleGrant: the type must be "read" or /,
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

  it("are names and passwords with half of a character: all halves would be one, and no password is told", async () => {
    const half = "secret\ud83d";
    const refusal = { name: "TypeError", message: /^(?!.*secret).* holds half of a character/ };
    for (const user of [
      { name: half, password: "p" },
      { name: "n", password: half },
    ]) {
      assert.throws(() => connect({ user }), refusal);
      await assert.rejects(async () => auth.userAdd(user.name, user.password), refusal);
    }
    await assert.rejects(async () => auth.roleAdd(half), refusal);
    await assert.rejects(async () => auth.userGrantRole("n", half), refusal);
  });

  it("of what answers at once are thrown at once", () => {
    const calls: [() => unknown, RegExp][] = [
      [
        () => client.watch("a", wrong({ from: 5 })),
        /^watch: there is no option "from", only startRevision, /,
      ],
      [() => client.watch("a", { only: wrong("puts") }), /only must be "put" or "delete", not "puts"$/],
      [() => lease.keepAlive(wrong(7)), /the id must be a bigint of 64 bits, not 7$/],
      [() => lease.keepAlive(2n ** 63n), /not 9223372036854775808n$/],
      [() => kv.txn(wrong({ timeout: 1 })), /there is no option "timeout"/],
      [() => maintenance.snapshot(wrong({ endpoint: "a:1" })), /there is no option "endpoint"/],
      [() => op.put("a", "1", wrong({ ttl: 5 })), /there is no option "ttl"/],
      [() => kv.txn().if(wrong([compare.version("a").equals(0)])), /^txn.if: .* not an object of Array$/],
      [() => kv.txn().do(wrong([op.put("a", "1")])), /^txn.do: .* not an object of Array$/],
      [() => kv.txn().else(wrong(undefined)), /^txn.else: .* not undefined$/],
      [
        () => compare.version("a").equals(wrong("1")),
        /^compare: the operand must be a whole number, not "1"$/,
      ],
      [
        () => compare.lease("a").equals(wrong(0)),
        /^compare: the operand must be a bigint of 64 bits, not 0$/,
      ],
      [() => client.setEndpoints(wrong(undefined)), /^setEndpoints: .* not undefined$/],
      [() => prefix(wrong(5)), /must be a string or a Uint8Array, not 5$/],
      [() => between("a", ""), /^between: the end is empty/],
      [() => prefix("\u{1f600}".slice(0, 1)), /half of a character/],
      [() => between("a", Buffer.alloc(1)), /^between: no key is before/],
    ];
    for (const [call, message] of calls) assert.throws(call, { name: "TypeError", message });
  });
});
