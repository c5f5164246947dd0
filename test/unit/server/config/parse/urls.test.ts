import assert from "node:assert/strict";
import {
  comparableUrl,
  isWildcard,
  parseAdvertiseUrls,
  parseClientListenUrls,
  parseHostPort,
  parseInitialCluster,
  parseListenUrls,
} from "../../../../../src/server/config/parse/urls.ts";
import { usageError } from "../config-fixture.ts";

const raw = (text: string) => ({ text, source: "--x" });

describe("Parsing of listen URLs", () => {
  it("accepts an IP address or localhost with a port", () => {
    assert.deepEqual(
      parseListenUrls(raw("http://127.0.0.1:0, https://[::1]:2379/,http://localhost:1")).map(
        ({ host, port, isTls }) => [host, port, isTls],
      ),
      [
        ["127.0.0.1", 0, false],
        ["::1", 2379, true],
        ["localhost", 1, false],
      ],
    );
  });

  it("rejects invalid URLs with a specific reason", () => {
    for (const [url, reason] of [
      ["http://example.com:1", /needs an IP address/],
      ["http://127.0.0.1", /does not have the form "host:port"/],
      ["http://:2379", /does not have the form "host:port"/],
      ["127.0.0.1:2379", /is not a URL/],
      ["ftp://127.0.0.1:1", /is not a URL/],
      ["http://127.0.0.1:1/path", /is not a URL/],
      ["http://u:p@127.0.0.1:1", /is not a URL/],
      ["http://127.0.0.1:65536", /is out of range/],
      ["unix://", /is not a URL/],
      ["unix:///tmp/x.sock,unixs:///tmp/x.sock", /listed more than once/],
    ] as const) {
      assert.throws(() => parseListenUrls(raw(url)), usageError(reason), url);
    }
  });

  it("accepts Unix sockets, including the NAME:NUMBER form that etcd's tests use", () => {
    assert.deepEqual(
      parseListenUrls(raw("unix:///tmp/x.sock,unixs://localhost:2")).map(({ path, isTls, url }) => [
        path,
        isTls,
        url,
      ]),
      [
        ["/tmp/x.sock", false, "unix:///tmp/x.sock"],
        ["localhost:2", true, "unixs://localhost:2"],
      ],
    );
  });

  it("merges http and https client URLs for the same port into one listener", () => {
    const shape = (text: string) =>
      parseClientListenUrls(raw(text)).map(({ url, isTls, acceptsPlaintext }) => [
        url,
        isTls,
        acceptsPlaintext,
      ]);
    assert.deepEqual(shape("http://localhost:1,https://localhost:1,http://localhost:2"), [
      ["https://localhost:1", true, true],
      ["http://localhost:2", false, undefined],
    ]);
    assert.equal(shape("http://localhost:1,http://localhost:1").length, 1);
    assert.throws(
      () => parseListenUrls(raw("http://localhost:1,https://localhost:1")),
      usageError(/listed more than once/),
    );
  });

  it("allows port 0 more than once", () => {
    assert.equal(parseListenUrls(raw("http://127.0.0.1:0,http://127.0.0.1:0")).length, 2);
  });
});

describe("Parsing of advertised URLs", () => {
  it("accepts any host name but requires a port", () => {
    assert.deepEqual(parseAdvertiseUrls(raw("http://a.example:1,https://[::1]:2/")), [
      "http://a.example:1",
      "https://[::1]:2",
    ]);
    assert.deepEqual(parseAdvertiseUrls(raw("unix:///tmp/X.sock")), ["unix:///tmp/X.sock"]);
    assert.throws(() => parseAdvertiseUrls(raw("http://a")), usageError(/host:port/));
  });

  it("groups the URLs of --initial-cluster by member name, and rejects duplicates and missing names", () => {
    assert.deepEqual(
      [...parseInitialCluster(raw("a=http://h:1,b=http://h:2,a=http://h:3"))],
      [
        ["a", ["http://h:1", "http://h:3"]],
        ["b", ["http://h:2"]],
      ],
    );
    assert.throws(
      () => parseInitialCluster(raw("a=http://h:1,b=http://h:1")),
      usageError(/initial cluster a=.* has duplicated url http:\/\/h:1$/),
    );
    assert.throws(() => parseInitialCluster(raw("=http://h:1")), usageError(/no member name/));
  });
});

describe("comparableUrl", () => {
  it("treats different spellings of the same address as equal", () => {
    const areSame = (one: string, other: string) => comparableUrl(one) === comparableUrl(other);
    assert.ok(areSame("http://Host.example:1/", "http://host.example:1"));
    assert.ok(areSame("http://localhost:2380", "http://127.0.0.1:2380"));
    assert.ok(!areSame("http://localhost.example:1", "http://127.0.0.1.example:1"));
    assert.ok(!areSame("unix:///tmp/A", "unix:///tmp/a"));
  });
});

describe("parseHostPort", () => {
  it('uses 0.0.0.0 as the host for ":9121", and the caller\'s default host for "9121"', () => {
    const shape = (text: string) => {
      const address = parseHostPort(raw(text), "127.0.0.1");
      return [address.host, address.port, address.url, isWildcard(address)];
    };
    assert.deepEqual(shape("9121"), ["127.0.0.1", 9121, "http://127.0.0.1:9121", false]);
    assert.deepEqual(shape(":9121"), ["0.0.0.0", 9121, "http://0.0.0.0:9121", true]);
    assert.deepEqual(shape("[::]:1"), ["::", 1, "http://[::]:1", true]);
    assert.deepEqual(shape("localhost:1"), ["localhost", 1, "http://localhost:1", false]);
  });

  it("rejects malformed addresses", () => {
    for (const text of [
      "",
      "x",
      "1:2:3",
      "127.0.0.1:",
      ":70000",
      "-1",
      "example.com:1",
      "http://127.0.0.1:1",
    ]) {
      assert.throws(() => parseHostPort(raw(text), "127.0.0.1"), usageError(/./), text);
    }
    assert.throws(() => parseHostPort(raw("2379"), undefined), usageError(/is not a valid HOST:PORT/));
  });
});
