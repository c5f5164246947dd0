import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { withEnvironment } from "../../../src/client/client.ts";
import { allKeys, connect, json, OutcomeUnknownError, type TlsOptions } from "../../../src/client/index.ts";
import {
  decodeLeaseGrantRequest,
  decodeLeaseRevokeRequest,
  decodeRangeRequest,
  encodeLeaseGrantResponse,
  encodeRangeResponse,
} from "../../../src/codec/index.ts";
import { errorTable, grpcCode } from "../../../src/lib/errors.ts";
import { isBlocked, until } from "../../support/harness/polling.ts";
import { TestClock } from "../../support/harness/test-clock.ts";
import { openClients, Rejection, startFakeServer } from "./fake-server.ts";

const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };
const emptyRange = encodeRangeResponse({ header, kvs: [], more: false, count: 0 });
const timeOut = (): never => {
  throw new Rejection(grpcCode.unavailable, "etcdserver: request timed out");
};

describe("The client's high-level calls when the server fails", () => {
  const open = openClients();

  it("reports a put with a TTL as not applied if granting its lease has an unknown outcome", async () => {
    const { endpoint } = await startFakeServer({ unary: { "Lease/LeaseGrant": timeOut } });
    const expected = { name: "MetaStoreError", outcome: "not-applied", key: "a" };
    await assert.rejects(open({ endpoints: endpoint }).put("a", "1", { ttl: 5 }), expected);
  });

  it("revokes a session's lease and reports the registration as not applied if it is closed during the grant", async () => {
    const [granted, revoked] = [Promise.withResolvers<bigint>(), Promise.withResolvers<bigint>()];
    const { endpoint } = await startFakeServer({
      unary: {
        "Lease/LeaseGrant": (request) =>
          new Promise(() => granted.resolve(decodeLeaseGrantRequest(request).id)),
        "Lease/LeaseRevoke": (request) =>
          new Promise(() => revoked.resolve(decodeLeaseRevokeRequest(request).id)),
      },
    });
    const session = open({ endpoints: endpoint, timeoutMs: 60_000 }).session();
    const rejection = assert.rejects(session.register("a", "1"), {
      code: "CANCELLED",
      outcome: "not-applied",
    });
    const id = await granted.promise;
    await Promise.all([session.close(), rejection]);
    assert.equal(await revoked.promise, id);
  });

  it("does not revoke the lease of a put whose outcome is unknown", async () => {
    let revocations = 0;
    const { endpoint } = await startFakeServer({
      unary: {
        "Lease/LeaseGrant": () => encodeLeaseGrantResponse({ header, id: 7n, ttl: 5, error: "" }),
        "KV/Put": timeOut,
        "Lease/LeaseRevoke": () => {
          revocations += 1;
          return Buffer.alloc(0);
        },
      },
    });
    const client = open({ endpoints: endpoint });
    await assert.rejects(client.put("a", "1", { ttl: 5 }), OutcomeUnknownError);
    await client.close();
    assert.equal(revocations, 0);
  });

  it("does not repeat an update whose outcome is unknown", async () => {
    const { endpoint } = await startFakeServer({
      unary: { "KV/Range": () => emptyRange, "KV/Txn": timeOut },
    });
    let runs = 0;
    const view = open({ endpoints: endpoint }).view("", json(z.number()));
    await assert.rejects(
      view.update("a", () => ++runs, { initial: 0 }),
      OutcomeUnknownError,
    );
    assert.equal(runs, 1);
  });

  it("requests a smaller page if the server rejects a response as too large", async () => {
    const limits: number[] = [];
    const range = (request: Buffer): Buffer => {
      limits.push(decodeRangeRequest(request).limit);
      if (limits.length > 2) return emptyRange;
      throw new Rejection(errorTable.responseTooLarge.grpc, errorTable.responseTooLarge.text);
    };
    const { endpoint } = await startFakeServer({ unary: { "KV/Range": range } });
    await open({ endpoints: endpoint }).list(allKeys)[Symbol.asyncIterator]().next();
    assert.deepEqual(limits, [32, 4, 1]);
  });

  it("reports the last real failure if the timeout expires while a retry is waiting", async () => {
    let reads = 0;
    const range = (): never => {
      reads += 1;
      throw new Rejection(grpcCode.unavailable, "etcdserver: no leader");
    };
    const { endpoint } = await startFakeServer({ unary: { "KV/Range": range } });
    const clock = new TestClock();
    const read = open({ endpoints: endpoint }, clock).get("a", { timeoutMs: 60_000 });
    await until(() => reads === 1);
    assert.ok(await isBlocked(read));
    // The retry's timer fires only after the deadline, as if the event loop had been blocked.
    clock.moveBy(61_000);
    clock.advance(0);
    await assert.rejects(read, /no leader/);
  });

  it("cancels a write that is still in flight when the timeout of close() expires", async () => {
    const received = Promise.withResolvers<void>();
    const hang = (): Promise<Buffer> => new Promise(() => received.resolve());
    const client = open({
      endpoints: (await startFakeServer({ unary: { "KV/Put": hang } })).endpoint,
      timeoutMs: 60_000,
    });
    const write = assert.rejects(client.put("a", "1"), { code: "CANCELLED", outcome: "unknown" });
    await received.promise;
    await client.close({ timeoutMs: 1 });
    await write;
  });

  it("fails a call with a MetaStoreError if the response to authentication is malformed", async () => {
    const { endpoint } = await startFakeServer({
      unary: { "Auth/Authenticate": () => Buffer.from([0x12, 0x7f]) },
    });
    const client = open({ endpoints: endpoint, user: { name: "a", password: "b" } });
    await assert.rejects(client.get("a"), { name: "MetaStoreError", code: "INTERNAL" });
  });
});

describe("Argument validation in the client's high-level calls", () => {
  const client = connect("127.0.0.1:1");
  const cases: [call: () => unknown, message: RegExp][] = [
    [() => client.get(""), /^get: the key must not be empty/],
    [() => client.put("a", 1 as never), /^put: the value must be a string or a Uint8Array, not 1/],
    [() => client.put("a", "1", { ttl: 0.5 }), /^put: ttl must be a positive integer in seconds/],
    [() => client.put("a", "1", { ttl: 5, lease: 1n }), /^put: the options ttl and lease cannot be combined/],
    [() => client.create("a", "1", { ifRevision: 1 } as never), /^create: unknown option "ifRevision"/],
    [() => client.delete(allKeys, { ifRevision: 1 }), /^delete: ifRevision requires a single key/],
    [
      () => client.list("p"),
      /^list: expected a range or a string that ends in "\/", not "p"; use prefix\("p"\)/,
    ],
    [() => client.atomic((tx) => tx.list("p")), /^tx.list: expected a range/],
    [() => client.atomic((tx) => tx.view("p/" as never)), /^tx.view: the argument must be a view/],
    [() => client.list(allKeys, { pageSize: 0 }), /^list: pageSize must be a positive integer/],
    [
      () => client.view("a/", z.string() as never),
      /^view: the codec must be a value codec \(such as the exported json\(\)/,
    ],
    [() => client.auth.userDelete(1 as never), /^auth.userDelete: name must be a string/],
    [() => client.watch(undefined as never), /^watch: the key must be a string or a Uint8Array/],
    [() => client.atomic((tx) => tx.put("", "1")), /^tx.put: the key must not be empty/],
    [() => json({} as never), /^json: the validator must be a function or a Standard Schema/],
    [() => connect({ tls: { ca: "ca.pem" } }), /^connect: tls: ca must be the contents of a PEM file/],
  ];
  for (const [call, message] of cases) {
    it(`throws a TypeError that matches ${message}`, () =>
      assert.rejects(async () => call(), { name: "TypeError", message }));
  }
});

describe("The client's settings from environment variables", () => {
  const file = fileURLToPath(import.meta.url);

  it("prefers an option to a METASTORE_ variable, and that variable to etcdctl's", () => {
    const environment = {
      METASTORE_ENDPOINTS: "a:1",
      ETCDCTL_ENDPOINTS: "b:1,a:1",
      ETCDCTL_USER: "app:pass:word",
      METASTORE_TIMEOUT: "3s",
    };
    const expected = { endpoints: "a:1", user: { name: "app", password: "pass:word" }, timeoutMs: 3_000 };
    assert.deepEqual(withEnvironment({}, environment), expected);
    assert.deepEqual(withEnvironment({ timeoutMs: 9 }, environment), { ...expected, timeoutMs: 9 });
  });

  it("splits NAME:PASSWORD although another variable has a password", () => {
    const { user } = withEnvironment({}, { METASTORE_USER: "alice:hers", METASTORE_PASSWORD: "pw" });
    assert.deepEqual(user, { name: "alice", password: "hers" });
  });

  it("ignores the environment if the options include endpoints", () => {
    assert.deepEqual(withEnvironment({ endpoints: "a:1" }, { METASTORE_USER: "a:b" }), { endpoints: "a:1" });
  });

  it("reads the file that METASTORE_CACERT names", () => {
    assert.match(
      String((withEnvironment({}, { METASTORE_CACERT: file }).tls as TlsOptions).ca),
      /^import assert/,
    );
  });

  for (const [name, value] of Object.entries({
    METASTORE_TIMEOUT: "soon",
    METASTORE_USER: "app",
    METASTORE_CERT: `${file}.missing`,
    METASTORE_INSECURE_SKIP_TLS_VERIFY: "maybe",
  })) {
    it(`throws a UsageError that names ${name} if that variable is unusable`, () => {
      assert.throws(() => withEnvironment({}, { [name]: value }), {
        name: "UsageError",
        message: new RegExp(name),
      });
    });
  }
});
