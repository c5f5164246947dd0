import assert from "node:assert/strict";
import {
  decodeHeaderOnlyResponse,
  decodeLockResponse,
  encodeLockRequest,
  encodeUnlockRequest,
} from "../../../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { grpcCode, StatusError } from "../../../../../../src/lib/errors.ts";
import { SimpleTokens } from "../../../../../../src/server/api/credentials/simple-tokens.ts";
import { type AuthChange, authChange, memberItself } from "../../../../../../src/server/auth/index.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { startTestNode, stub, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi, FakeContext, tableOptions } from "../../fake-call.ts";
import { hasKey, putRequest } from "../../requests.ts";

describe("Lock service", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node);
    for (const id of [0xa1n, 0xb2n, 0xc3n]) await node.leases.grant(id, 100);
  });

  const newestLease = (): bigint =>
    node.commands.findLast((command) => command.kind === "leaseGrant")?.id ?? 0n;
  const lock = async (lease: bigint, context = new FakeContext(), name = "db") => {
    const method = api.methods.get("/v3lockpb.Lock/Lock");
    assert.ok(method?.kind === "unary");
    const request = encodeLockRequest({ name: fromUtf8(name), lease });
    return decodeLockResponse(await method.handle(request, context));
  };
  const unlock = async (key: string) =>
    decodeHeaderOnlyResponse(
      await api.call("/v3lockpb.Lock/Unlock", encodeUnlockRequest({ key: fromUtf8(key) })),
    );
  const holds = (key: string) => hasKey(node, key);

  it("grants a free lock immediately, using the same key as etcd's clients", async () => {
    const { key, header } = await lock(0xa1n);
    assert.equal(key, "db/a1");
    assert.deepEqual([header?.revision, header?.memberId], [2, node.memberId]);
    assert.equal((await lock(0xa1n)).key, "db/a1", "the holder must get the lock again");
  });

  it("grants the lock to waiters in order of arrival", async () => {
    const order: string[] = [];
    const first = await lock(0xa1n);
    const others = [0xb2n, 0xc3n].map((id) => lock(id).then(({ key }) => order.push(key)));
    await until(() => holds("db/b2") && holds("db/c3"));
    assert.deepEqual(order, []);
    await unlock(first.key);
    await until(() => order.length === 1);
    assert.deepEqual(order, ["db/b2"]);
    await unlock("db/b2");
    await Promise.all(others);
    assert.deepEqual(order, ["db/b2", "db/c3"]);
  });

  it("needs only one linearizable read (read barrier) to hand the lock to the next waiter", async () => {
    const { key } = await lock(0xa1n);
    const waiting = lock(0xb2n);
    await until(() => node.watchHub.watcherCount === 1);
    assert.equal(node.barriers, 1);
    await unlock(key);
    await waiting;
    assert.equal(node.barriers, 2);
  });

  it("makes a Lock call wait if another client took the lock by writing a key directly under the lock's prefix", async () => {
    await node.proposer.propose<"put">({ kind: "put", request: putRequest("db/ff", "") });
    let isGiven = false;
    const given = lock(0xa1n).then(() => {
      isGiven = true;
    });
    await until(() => holds("db/a1"));
    assert.equal(isGiven, false);
    await unlock("db/ff");
    await given;
  });

  it("removes the key of a waiter that cancels its call", async () => {
    await lock(0xa1n);
    const context = new FakeContext();
    const waiting = lock(0xb2n, context);
    const third = lock(0xc3n);
    await until(() => holds("db/b2") && holds("db/c3"));
    context.cancel();
    await assert.rejects(waiting, StatusError);
    assert.equal(holds("db/b2"), false);
    await unlock("db/a1");
    assert.equal((await third).key, "db/c3");
  });

  it("keeps a waiter's key if its first Lock call is cancelled while a retry with the same lease is waiting", async () => {
    await lock(0xa1n);
    const context = new FakeContext();
    const earlier = lock(0xb2n, context);
    await until(() => holds("db/b2"));
    const retry = lock(0xb2n);
    await lock(0xc3n, new FakeContext(), "unrelated");
    context.cancel();
    await assert.rejects(earlier, StatusError);
    assert.equal(holds("db/b2"), true);
    await unlock("db/a1");
    assert.equal((await retry).key, "db/b2");
  });

  /** Starts a call for a lease whose key already waits behind another, as when a stalled member's write arrives after the retry. */
  async function startLateCall() {
    await lock(0xa1n);
    const retry = lock(0xb2n);
    await until(() => holds("db/b2"));
    const context = new FakeContext();
    const late = lock(0xb2n, context);
    await lock(0xc3n, new FakeContext(), "unrelated");
    return { retry, late, context };
  }

  it("keeps a newly acquired lock held when a duplicate Lock call with the same lease is cancelled at the same time", async () => {
    const { retry, late, context } = await startLateCall();
    const propose = node.proposer.propose.bind(node);
    node.proposer.propose = (async (...args: Parameters<typeof propose>) => {
      if (args[1] === memberItself) await Promise.all([unlock("db/a1"), retry]);
      return await propose(...args);
    }) as typeof node.proposer.propose;
    context.cancel();
    await assert.rejects(late, StatusError);
    assert.equal((await retry).key, "db/b2");
    assert.equal(holds("db/b2"), true);
  });

  it("deletes a waiter's key if a second Lock call with the same lease is cancelled, so that the key cannot block other waiters", async () => {
    const { retry, late, context } = await startLateCall();
    context.cancel();
    await assert.rejects(late, StatusError);
    assert.equal(holds("db/b2"), false);
    const failure = assert.rejects(retry, { message: "mutex: session is expired" });
    await unlock("db/a1");
    await failure;
  });

  it("does not grant the lock to a waiter whose lease has ended", async () => {
    await lock(0xa1n);
    const waiting = lock(0xb2n);
    await until(() => holds("db/b2"));
    await node.proposer.propose<"leaseRevoke">({ kind: "leaseRevoke", request: { id: 0xb2n } });
    const rejected = assert.rejects(waiting, {
      grpc: grpcCode.unknown,
      message: "mutex: session is expired",
    });
    await unlock("db/a1");
    await rejected;
  });

  it("grants a new lease if the Lock request names none, and rejects a request that names an unknown lease", async () => {
    const { key } = await lock(0n);
    assert.equal(key, `db/${newestLease().toString(16)}`);
    assert.equal((await node.leases.timeToLive(newestLease(), false)).grantedTtl, 60);
    await assert.rejects(lock(0xddn), { code: "leaseNotFound" });
  });

  it("revokes the lease that it created for a Lock call if the call is rejected", async () => {
    stub(node, { quotaBytes: node.usedBytes + 2_000 });
    await assert.rejects(lock(0n, new FakeContext(), "x".repeat(5_000)), { code: "noSpace" });
    assert.notEqual(newestLease(), 0xc3n);
    assert.equal((await node.leases.timeToLive(newestLease(), false)).grantedTtl, 0);
  });

  it("succeeds when unlocking a key that does not exist", async () => {
    assert.equal((await unlock("db/none")).header?.revision, 1);
  });

  it("revokes the lease that it created for a Lock call if the call is cancelled while waiting", async () => {
    await lock(0xa1n);
    const context = new FakeContext();
    const waiting = lock(0n, context);
    await until(() => newestLease() !== 0xc3n && holds(`db/${newestLease().toString(16)}`));
    context.cancel();
    await assert.rejects(waiting, StatusError);
    assert.equal((await node.leases.timeToLive(newestLease(), false)).grantedTtl, 0);
  });

  describe("with authentication", () => {
    const clock = new SimClock();
    const permission = { permType: 2, key: fromUtf8("db/"), rangeEnd: fromUtf8("db0") };
    const change = (each: AuthChange) => node.proposer.propose({ kind: "auth", change: each }, memberItself);
    const release = () =>
      node.proposer.propose<"leaseRevoke">({ kind: "leaseRevoke", request: { id: 0xa1n } }, memberItself);

    /** Starts a Lock call of the user "alice" behind a holder, and resolves when it waits. */
    async function startWaiter() {
      api = new FakeApi(node, { clock });
      await lock(0xa1n);
      await change(authChange("userAdd", { name: "root", passwordHash: "$" }));
      await change(authChange("userGrantRole", { name: "root", role: "root" }));
      await change(authChange("userAdd", { name: "alice", passwordHash: "$" }));
      await change(authChange("roleAdd", { role: "db" }));
      await change(authChange("roleGrantPermission", { role: "db", permission }));
      await change(authChange("userGrantRole", { name: "alice", role: "db" }));
      await change(authChange("enable", { tokenKey: fromUtf8("key") }));
      const { users } = node.authorizer;
      const tokens = new SimpleTokens(users, createMemory(clock), tableOptions.config.tokenTtlMs, node);
      const token = await tokens.issue({ user: "alice", checkedAt: users.revision });
      const waiting = lock(0xb2n, new FakeContext({ token }));
      await until(() => node.watchHub.streamCount === 1);
      return { waiting, token };
    }

    it("grants the lock to a waiter whose token has expired", async () => {
      const { waiting, token } = await startWaiter();
      clock.advance(3 * tableOptions.config.tokenTtlMs);
      await assert.rejects(lock(0xc3n, new FakeContext({ token })), { code: "authTokenInvalid" });
      await release();
      assert.equal((await waiting).key, "db/b2");
    });

    it("rejects a waiter that has lost its permission, and removes its key", async () => {
      const { waiting } = await startWaiter();
      await change(authChange("userRevokeRole", { name: "alice", role: "db" }));
      const rejected = assert.rejects(waiting, { code: "permissionDenied" });
      await release();
      await rejected;
      assert.equal(holds("db/b2"), false);
    });
  });
});
