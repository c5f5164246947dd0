import assert from "node:assert/strict";
import { encodeRangeRequest } from "../../../../src/codec/index.ts";
import { RequestError } from "../../../../src/lib/errors.ts";
import { Operations, rpcTable } from "../../../../src/server/api/index.ts";
import type { RequestGuard } from "../../../../src/server/api/request-guard.ts";
import { startTestNode, stub, type TestNode } from "../../../support/test-node.ts";
import { FakeApi, FakeContext, FakeStream, tableOptions } from "./fake-call.ts";
import { rangeRequest } from "./requests.ts";

describe("RequestGuard", () => {
  let node: TestNode;
  let guard: RequestGuard;

  beforeEach(async () => {
    node = await startTestNode();
    guard = new Operations(node, tableOptions).guard;
  });

  function codeOf(fn: () => void): string {
    try {
      fn();
    } catch (error) {
      return error instanceof RequestError ? error.code : String(error);
    }
    return "accepted";
  }

  const check = (metadata: Record<string, string>, isServedByLearner = false): string =>
    codeOf(() =>
      guard.admit(
        { access: "user", servedBy: isServedByLearner ? "members" : "voters" },
        new FakeContext(metadata),
      ),
    );

  it("accepts an ordinary request", () => {
    assert.equal(check({}), "accepted");
    assert.equal(check({ hasleader: "true", "client-api-version": "3.6" }), "accepted");
  });

  it("rejects a client API version only if it is not valid UTF-8", () => {
    assert.equal(check({ "client-api-version": "\xff\xfe" }), "invalidClientApiVersion");
    assert.equal(check({ "client-api-version": Buffer.from("3.6ü").toString("latin1") }), "accepted");
  });

  it('rejects a request while there is no leader only if its gRPC metadata requires a leader ("hasleader")', () => {
    stub(node, { leaderId: 0n });
    assert.equal(check({ hasleader: "true" }), "noLeader");
    assert.equal(check({ hasleader: "false" }), "accepted");
    assert.equal(check({}), "accepted");
  });

  it("lets a learner serve Status and serializable ranges, but not linearizable ranges", async () => {
    stub(node, { isLearner: true });
    assert.equal(check({}), "learner");
    assert.equal(check({}, true), "accepted");
    const api = new FakeApi(node);
    await api.call("/etcdserverpb.Maintenance/Status", Buffer.alloc(0));
    const path = "/etcdserverpb.KV/Range";
    await api.call(path, encodeRangeRequest(rangeRequest("a", { serializable: true })));
    await api.rejects(path, encodeRangeRequest(rangeRequest("a")), "learner");
  });

  it("rejects an empty request to any RPC on a learner, except health checks, Status, Snapshot and Timelines", async () => {
    stub(node, { isLearner: true });
    const api = new FakeApi(node);
    const others = rpcTable.filter(
      ({ path }) =>
        !path.startsWith("/grpc.health") &&
        !/(Maintenance\/(Status|Snapshot)|Timeline\/Timelines)$/.test(path),
    );
    assert.ok(others.length > 15);
    for (const { path, kind } of others) {
      const method = api.methods.get(path);
      assert.ok(method);
      const stream = new FakeStream();
      let error: unknown;
      try {
        await method.admit?.(stream.context);
        if (method.kind === "unary") await method.handle(Buffer.alloc(0), stream.context);
        else if (method.kind === "serverStream") method.handle(Buffer.alloc(0), stream);
        else method.handle(stream);
        await new Promise((resolve) => setImmediate(resolve));
        error = stream.ended;
      } catch (thrown) {
        error = thrown;
      }
      assert.ok(
        error instanceof RequestError && error.code === "learner",
        `${path} (${kind}): ${String(error)}`,
      );
    }
  });

  it("reports errors in etcd's order of precedence: the member is a learner, then an invalid client API version, then no leader", () => {
    stub(node, { leaderId: 0n });
    const all = { hasleader: "true", "client-api-version": "\xff" };
    assert.equal(check(all), "invalidClientApiVersion");
    stub(node, { isLearner: true });
    assert.equal(check(all), "learner");
  });

  it("skips the storage quota check for a request that adds no data", () => {
    stub(node, { quotaBytes: 0 });
    assert.equal(
      guard.waitForQuota(0, new FakeContext(), () => assert.fail("the permission check must not run")),
      undefined,
    );
  });

  it('rejects a new stream immediately if its gRPC metadata requires a leader ("hasleader") and there is none', () => {
    stub(node, { leaderId: 0n });
    const { ended } = new FakeApi(node).open("/etcdserverpb.Watch/Watch", { hasleader: "true" });
    assert.deepEqual(ended, new RequestError("noLeader"));
  });
});
