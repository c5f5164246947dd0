import assert from "node:assert/strict";
import { outcomeOfWrite } from "../../../../src/client/errors.ts";
import { allKeys, between, compare, fromKey, op, prefix } from "../../../../src/client/index.ts";
import { isReadOnlyTxn, toTxnRequest } from "../../../../src/client/kv/txn.ts";
import { parseEndpoint, parseEndpoints } from "../../../../src/client/transport/endpoint.ts";
import { UsageError } from "../../../../src/lib/errors.ts";

describe("parseEndpoint", () => {
  it("parses a host and port with or without a scheme", () => {
    const dns = (name: string, secure?: boolean) => ({ name, target: `dns:${name}`, secure });
    assert.deepEqual(parseEndpoint("127.0.0.1:2379"), dns("127.0.0.1:2379", undefined));
    assert.deepEqual(parseEndpoint("n1"), dns("n1:2379", undefined));
    assert.deepEqual(parseEndpoint("https://n1:1/"), dns("n1:1", true));
    assert.deepEqual(parseEndpoint("http://[::1]:5"), dns("[::1]:5", false));
    assert.equal(parseEndpoint("unix:///run/x.sock").target, "unix:/run/x.sock");
    assert.deepEqual(
      parseEndpoints("a:1, b:2,").map(({ name }) => name),
      ["a:1", "b:2"],
    );
  });

  it("accepts a port alone, and the brackets that etcdctl's help prints", () => {
    for (const [text, names] of [
      ["22500,:22510", "127.0.0.1:22500 127.0.0.1:22510"],
      ["[127.0.0.1:22500]", "127.0.0.1:22500"],
      ["[127.0.0.1]:22500", "127.0.0.1:22500"],
      ["[https://a:1, b:2]", "a:1 b:2"],
      ["[a:1],[::1],[[::2]:3]", "a:1 [::1]:2379 [::2]:3"],
      ["[::1]:1,[fe80::1%eth0]", "[::1]:1 [fe80::1%eth0]:2379"],
    ] as const)
      assert.equal(
        parseEndpoints(text)
          .map(({ name }) => name)
          .join(" "),
        names,
        text,
      );
    assert.equal(parseEndpoints(["[a:1]"])[0]?.name, "a:1");
  });

  it("throws a UsageError for a malformed address or an empty list", () => {
    for (const text of [
      "ftp://a:1",
      "a:0",
      "a:99999",
      "a:b",
      "http://",
      "a b",
      "0",
      "[a:1]:2",
      "[]",
      "[a:1",
      "a:1/b",
    ]) {
      assert.throws(() => parseEndpoint(text), UsageError, text);
    }
    assert.throws(() => parseEndpoints(" , "), UsageError);
  });
});

describe("Key range helpers", () => {
  it("produce the start and end keys that etcd's API expects", () => {
    const interval = ({ start, end }: { start: Buffer; end: Buffer }) =>
      [start, end].map((bytes) => bytes.toString("latin1"));
    assert.deepEqual(interval(prefix("a/")), ["a/", "a0"]);
    assert.deepEqual(interval(prefix(Buffer.from([0x61, 0xff]))), ["a\xff", "b"]);
    assert.equal(prefix("é/").start.toString(), "é/");
    assert.deepEqual(prefix(""), allKeys);
    assert.deepEqual(interval(fromKey("")), ["\0", "\0"]);
    assert.deepEqual(interval(fromKey("k")), ["k", "\0"]);
    assert.deepEqual(interval(between("a", "c")), ["a", "c"]);
    assert.deepEqual(interval(between("", "c")), ["\0", "c"]);
  });
});

describe("A transaction of the client", () => {
  it("becomes a request with its conditions and operations, including nested transactions", () => {
    const request = toTxnRequest({
      if: [compare.version("k").equals(0), compare.value(prefix("p")).notEquals("x")],
      then: [op.put("k", "v", { lease: 3n })],
      else: [op.get("k"), op.txn({ then: [op.delete(prefix("p"))] })],
    });
    assert.deepEqual(request.compare[0], {
      result: 0,
      target: 0,
      key: "k",
      rangeEnd: "",
      union: { case: "version", value: 0 },
    });
    assert.equal(request.compare[1]?.rangeEnd, "q");
    assert.deepEqual(
      [...request.success, ...request.failure].map((operation) => operation.case),
      ["put", "range", "txn"],
    );
    assert.equal(isReadOnlyTxn(request), false);
    assert.equal(isReadOnlyTxn(toTxnRequest({ then: [op.get("a"), op.txn({ then: [op.get("b")] })] })), true);
  });
});

describe("The outcome that the client reports for a failed write", () => {
  it("is unknown unless the error proves that the server rejected the write", () => {
    assert.equal(outcomeOfWrite(14, "etcdserver: request timed out"), "unknown");
    assert.equal(outcomeOfWrite(4, "Deadline exceeded"), "unknown");
    assert.equal(outcomeOfWrite(8, "Bandwidth exhausted or memory limit exceeded"), "unknown");
    assert.equal(outcomeOfWrite(13, "anything"), "unknown");
    // etcd returns this error even for writes that it applied as the quota was reached.
    assert.equal(outcomeOfWrite(8, "etcdserver: mvcc: database space exceeded"), "unknown");
    assert.equal(outcomeOfWrite(8, "grpc: received message larger than max (2 vs. 1)"), "not-applied");
    assert.equal(outcomeOfWrite(2, "etcdserver: too many requests"), "not-applied");
    assert.equal(outcomeOfWrite(3, "etcdserver: request is too large"), "not-applied");
  });
});
