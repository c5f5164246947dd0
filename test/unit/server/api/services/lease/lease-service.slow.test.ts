import assert from "node:assert/strict";
import {
  decodeLeaseGrantResponse,
  decodeLeaseKeepAliveResponse,
  decodeLeaseLeasesResponse,
  decodeLeaseRevokeResponse,
  decodeLeaseTimeToLiveResponse,
  encodeLeaseGrantRequest,
  encodeLeaseKeepAliveRequest,
  encodeLeaseRevokeRequest,
  encodeLeaseTimeToLiveRequest,
} from "../../../../../../src/codec/index.ts";
import { DecodeError, RequestError } from "../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { until } from "../../../../../support/harness/polling.ts";
import { startTestNode, stub, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi, type FakeStream } from "../../fake-call.ts";
import { putRequest } from "../../requests.ts";

const LEASE = "/etcdserverpb.Lease";
const ID = -9_223_372_036_854_775_808n;

describe("Lease service", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node);
  });

  const grant = (ttl: number, id: bigint) =>
    api.call(`${LEASE}/LeaseGrant`, encodeLeaseGrantRequest({ ttl, id }));
  const keepAlive = (id: bigint) => encodeLeaseKeepAliveRequest({ id });
  const ttls = (stream: FakeStream) => stream.sent.map((m) => decodeLeaseKeepAliveResponse(m).ttl);

  it("grants a lease with the requested or a generated id, and reports a TTL that was raised to the minimum", async () => {
    const given = decodeLeaseGrantResponse(await grant(10, ID));
    assert.deepEqual([given.id, given.ttl, given.error], [ID, 10, ""]);
    assert.deepEqual(given.header, {
      clusterId: node.clusterId,
      memberId: node.memberId,
      revision: 1,
      raftTerm: node.term,
    });
    const chosen = decodeLeaseGrantResponse(await grant(-5, 0n));
    assert.notEqual(chosen.id, 0n);
    assert.equal(chosen.ttl, 2);
    await api.rejects(`${LEASE}/LeaseGrant`, encodeLeaseGrantRequest({ ttl: 10, id: ID }), "leaseExists");
  });

  it("checks the quota before it validates the TTL", async () => {
    const tooLong = encodeLeaseGrantRequest({ ttl: limits.leaseTtlSecondsMax + 1, id: 1n });
    await api.rejects(`${LEASE}/LeaseGrant`, tooLong, "leaseTtlTooLarge");
    assert.equal(node.commands.length, 0);
    stub(node, { quotaBytes: 0 });
    await api.rejects(`${LEASE}/LeaseGrant`, tooLong, "noSpace");
  });

  it("deletes the attached keys on revoke, and rejects an unknown lease", async () => {
    await grant(10, 7n);
    node.kv.put(putRequest("a", "1", { lease: 7n }));
    const response = decodeLeaseRevokeResponse(
      await api.call(`${LEASE}/LeaseRevoke`, encodeLeaseRevokeRequest({ id: 7n })),
    );
    assert.equal(response.header?.revision, 3);
    assert.equal(response.header?.memberId, node.memberId);
    await api.rejects(`${LEASE}/LeaseRevoke`, encodeLeaseRevokeRequest({ id: 7n }), "leaseNotFound");
  });

  it("reports the TTL and attached keys, and TTL -1 for an unknown lease", async () => {
    await grant(100, 7n);
    node.kv.put(putRequest("a", "1", { lease: 7n }));
    const query = async (id: bigint, keys: boolean) =>
      decodeLeaseTimeToLiveResponse(
        await api.call(`${LEASE}/LeaseTimeToLive`, encodeLeaseTimeToLiveRequest({ id, keys })),
      );
    const known = await query(7n, true);
    assert.ok(known.ttl >= 98 && known.ttl <= 100);
    assert.deepEqual([known.grantedTtl, known.keys, known.header?.revision], [100, ["a"], 2]);
    assert.deepEqual((await query(7n, false)).keys, []);
    const unknown = await query(8n, true);
    assert.deepEqual([unknown.id, unknown.ttl, unknown.grantedTtl], [8n, -1, 0]);
  });

  it("lists the leases", async () => {
    await grant(100, 7n);
    await grant(50, ID);
    const response = decodeLeaseLeasesResponse(await api.call(`${LEASE}/LeaseLeases`, Buffer.alloc(0)));
    assert.deepEqual(response.leases, [{ id: ID }, { id: 7n }]);
    assert.equal(response.header?.clusterId, node.clusterId);
  });

  it("returns the complete list of 25,000 leases to two concurrent callers", async () => {
    const count = 25_000;
    for (let granted = 0; granted < count; granted += 1_000) {
      const ids = Array.from({ length: 1_000 }, (_, i) => granted + i + 1);
      await Promise.all(ids.map((id) => node.leases.grant(BigInt(id), 100 + id)));
    }
    const query = () => api.call(`${LEASE}/LeaseLeases`, Buffer.alloc(0));
    for (const response of await Promise.all([query(), query()])) {
      const { header, leases } = decodeLeaseLeasesResponse(response);
      assert.equal(header?.memberId, node.memberId);
      assert.deepEqual(
        leases.map(({ id }) => id),
        Array.from({ length: count }, (_, i) => BigInt(i + 1)),
      );
    }
  });

  describe("keep-alive", () => {
    it("responds to each request in order, with TTL 0 for an unknown lease, and ends after the client half-closes", async () => {
      await grant(10, 1n);
      await grant(20, 2n);
      const stream = api.open(`${LEASE}/LeaseKeepAlive`);
      for (const id of [1n, 9n, 2n, 1n]) stream.receive(keepAlive(id));
      await until(() => stream.sent.length === 4);
      assert.deepEqual(ttls(stream), [10, 0, 20, 10]);
      assert.deepEqual(
        stream.sent.map((message) => decodeLeaseKeepAliveResponse(message).id),
        [1n, 9n, 2n, 1n],
      );
      stream.halfClose();
      assert.equal(stream.ended, "ok");
    });

    it("responds in request order even if the renewals finish out of order", async () => {
      const renewals: ((ttl: number) => void)[] = [];
      node.leases.renew = () => new Promise((resolve) => renewals.push(resolve));
      const stream = api.open(`${LEASE}/LeaseKeepAlive`);
      for (const id of [1n, 2n, 3n]) stream.receive(keepAlive(id));
      node.kv.put(putRequest("a", "1"));
      stream.halfClose();
      renewals[2]?.(30);
      renewals[1]?.(20);
      await new Promise((resolve) => setImmediate(resolve));
      assert.deepEqual(ttls(stream), []);
      renewals[0]?.(10);
      await until(() => stream.ended === "ok");
      assert.deepEqual(ttls(stream), [10, 20, 30]);
      assert.deepEqual(
        stream.sent.map((message) => decodeLeaseKeepAliveResponse(message).header?.revision),
        [1, 1, 1],
      );
    });

    it("ends the stream with the error of the first failed renewal", async () => {
      node.leases.renew = () => Promise.reject(new RequestError("notPrimaryLessor"));
      const stream = api.open(`${LEASE}/LeaseKeepAlive`);
      stream.receive(keepAlive(1n));
      stream.receive(keepAlive(2n));
      await until(() => stream.ended !== undefined);
      assert.ok(stream.ended instanceof RequestError && stream.ended.code === "notPrimaryLessor");
      assert.deepEqual(stream.sent, []);
    });

    it("ends the stream on a malformed request", () => {
      const stream = api.open(`${LEASE}/LeaseKeepAlive`);
      stream.receive(Buffer.from([0x08]));
      assert.ok(stream.ended instanceof DecodeError);
    });

    it("stops reading while too many renewals are pending or the client is not reading", async () => {
      let open = 0;
      const renewals: (() => void)[] = [];
      node.leases.renew = () => {
        open++;
        return new Promise((resolve) => renewals.push(() => resolve(5)));
      };
      const stream = api.open(`${LEASE}/LeaseKeepAlive`);
      for (let i = 0; i < 5_000; i++) stream.receive(keepAlive(BigInt(i + 1)));
      assert.equal(open, limits.keepAlivesInFlightPerStreamMax);
      stream.isReading = false;
      for (const resolve of renewals.splice(0)) resolve();
      await new Promise((resolve) => setImmediate(resolve));
      assert.ok(stream.isPaused);
      assert.ok(open < 2 * limits.keepAlivesInFlightPerStreamMax + 10);
      await until(() => {
        stream.take();
        for (const resolve of renewals.splice(0)) resolve();
        return stream.sent.length === 5_000;
      });
    });

    it("reads only one request from a new stream before checking permissions, if authentication is enabled", async () => {
      Object.defineProperty(node.authorizer.users, "isEnabled", { value: true });
      const stream = api.open(`${LEASE}/LeaseKeepAlive`);
      for (let i = 0; i < 10; i++) stream.receive(keepAlive(1n));
      assert.equal(stream.waiting, 9);
      await until(() => stream.ended instanceof RequestError);
    });

    it("limits each stream to one pending renewal when the member-wide limit (keepAlivesInFlightMax) is reached", async () => {
      const renewals: ((ttl: number) => void)[] = [];
      node.leases.renew = () => new Promise((resolve) => renewals.push(resolve));
      const flood = (count: number) => {
        const stream = api.open(`${LEASE}/LeaseKeepAlive`);
        for (let i = 0; i < count; i++) stream.receive(keepAlive(1n));
        return stream;
      };
      const streams = Array.from({ length: limits.keepAlivesInFlightMax / 500 }, () => flood(500));
      // Renewals of cancelled calls still use memory.
      for (const stream of streams) stream.context.cancel();
      const late = flood(3);
      assert.equal(late.waiting, 2);
      await until(() => {
        for (const resolve of renewals.splice(0)) resolve(5);
        return late.sent.length === 3;
      });
      assert.equal(flood(500).waiting, 0);
    });

    it("sends nothing after the client cancels the call", async () => {
      let resolveRenewal: (ttl: number) => void = () => {};
      node.leases.renew = () =>
        new Promise((resolve) => {
          resolveRenewal = resolve;
        });
      const stream = api.open(`${LEASE}/LeaseKeepAlive`);
      stream.receive(keepAlive(1n));
      stream.context.cancel();
      resolveRenewal(5);
      await new Promise((resolve) => setImmediate(resolve));
      stream.receive(keepAlive(1n));
      assert.deepEqual(stream.sent, []);
    });

    it("fails without a leader if the client sets the hasleader metadata", () => {
      stub(node, { leaderId: 0n });
      const stream = api.open(`${LEASE}/LeaseKeepAlive`, { hasleader: "true" });
      assert.ok(stream.ended instanceof RequestError && stream.ended.code === "noLeader");
    });
  });
});
