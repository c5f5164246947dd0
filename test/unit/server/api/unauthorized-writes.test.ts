import assert from "node:assert/strict";
import { encodeLeaseGrantRequest, encodePutRequest, encodeTxnRequest } from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { RequestError } from "../../../../src/lib/errors.ts";
import { SimpleTokens } from "../../../../src/server/api/credentials/simple-tokens.ts";
import { authChange, memberItself } from "../../../../src/server/auth/index.ts";
import { createMemory } from "../../../support/client-memory.ts";
import { startTestNode, stub, type TestNode } from "../../../support/test-node.ts";
import { FakeApi } from "./fake-call.ts";
import { putRequest } from "./requests.ts";

const request = putRequest("x", "1");
const requests = {
  "KV/Put": encodePutRequest(request),
  "KV/Txn": encodeTxnRequest({ compare: [], success: [{ case: "put", request }], failure: [] }),
  "Lease/LeaseGrant": encodeLeaseGrantRequest({ id: 0n, ttl: 60 }),
};

describe("A client without write permission", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node);
    for (const change of [
      authChange("userAdd", { name: "root", passwordHash: "$" }),
      authChange("userGrantRole", { name: "root", role: "root" }),
      authChange("userAdd", { name: "alice", passwordHash: "$" }),
      authChange("enable", { tokenKey: fromUtf8("key") }),
    ])
      await node.proposer.propose({ kind: "auth", change });
  });
  afterEach(() => {
    node.watchHub.close();
    api.close();
  });

  async function call(rpc: keyof typeof requests, user?: string): Promise<unknown> {
    const tokens = new SimpleTokens(node.authorizer.users, createMemory(new SystemClock()), 300_000, node);
    const metadata =
      user === undefined
        ? {}
        : { token: await tokens.issue({ user, checkedAt: node.authorizer.users.revision }) };
    return await api.call(`/etcdserverpb.${rpc}`, requests[rpc], metadata);
  }

  it("gets an auth error and does not trigger the NOSPACE alarm when its write would exceed the storage quota", async () => {
    stub(node, { quotaBytes: 1 });
    for (const rpc of ["KV/Put", "KV/Txn"] as const) {
      await assert.rejects(call(rpc), /user name is empty/);
      await assert.rejects(call(rpc, "alice"), /permission denied/);
    }
    await assert.rejects(call("Lease/LeaseGrant"), /user name is empty/);
    assert.ok(!node.commands.some(({ kind }) => kind === "alarm"));
    await assert.rejects(call("KV/Put", "root"), { code: "noSpace" });
    assert.ok(node.commands.some(({ kind }) => kind === "alarm"));
    stub(node, { quotaBytes: Number.MAX_SAFE_INTEGER });
    node.kv.assertAffordable = () => {
      throw new RequestError("txnKeysTooMany");
    };
    await assert.rejects(call("KV/Txn", "alice"), /permission denied/);
  });

  it("cannot fill the quota with leases if it has no role", async () => {
    stub(node, { quotaBytes: 100_000 });
    await call("Lease/LeaseGrant", "alice");
    await node.proposer.propose(
      { kind: "put", request: putRequest("large", "x".repeat(10_000)) },
      memberItself,
    );
    await assert.rejects(call("Lease/LeaseGrant", "alice"), /permission denied/);
    await call("KV/Put", "root");
    assert.deepEqual(node.state.alarms.list(), []);
  });
});
