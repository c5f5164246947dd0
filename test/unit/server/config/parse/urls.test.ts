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
import { saying } from "../config-fixture.ts";

const raw = (text: string) => ({ text, source: "--x" });

describe("URLs to listen on", () => {
  it("are IP addresses or localhost with a port", () => {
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

  it("are refused with the reason otherwise", () => {
    for (const [url, reason] of [
      ["http://example.com:1", /expected an IP address/],
      ["http://127.0.0.1", /does not have the form "host:port"/],
      ["http://:2379", /does not have the form "host:port"/],
      ["127.0.0.1:2379", /is no URL/],
      ["ftp://127.0.0.1:1", /is no URL/],
      ["http://127.0.0.1:1/path", /is no URL/],
      ["http://u:p@127.0.0.1:1", /is no URL/],
      ["http://127.0.0.1:65536", /is no port/],
      ["unix://", /is no URL/],
      ["unix:///tmp/x.sock,unix:///tmp/x.sock", /named twice/],
      ["http://127.0.0.1:1,http://127.0.0.1:1", /named twice/],
    ] as const) {
      assert.throws(() => parseListenUrls(raw(url)), saying(reason), url);
    }
  });

  it("may be unix sockets, with a path or, as etcd's tests write it, with a name and a number", () => {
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

  it("may name one port for clients with TLS and without, which is one address then", () => {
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
    assert.throws(() => shape("http://localhost:1,http://localhost:1"), saying(/named twice/));
    assert.throws(() => parseListenUrls(raw("http://h:1,https://h:1")), saying(/./));
  });

  it("may ask for any free port twice", () => {
    assert.equal(parseListenUrls(raw("http://127.0.0.1:0,http://127.0.0.1:0")).length, 2);
  });
});

describe("URLs that others are told", () => {
  it("may have any host", () => {
    assert.deepEqual(parseAdvertiseUrls(raw("http://a.example:1,https://[::1]:2/")), [
      "http://a.example:1",
      "https://[::1]:2",
    ]);
    assert.deepEqual(parseAdvertiseUrls(raw("unix:///tmp/X.sock")), ["unix:///tmp/X.sock"]);
    assert.throws(() => parseAdvertiseUrls(raw("http://a")), saying(/host:port/));
  });

  it("belong to names in --initial-cluster", () => {
    assert.deepEqual(
      [...parseInitialCluster(raw("a=http://h:1,b=http://h:2,a=http://h:3"))],
      [
        ["a", ["http://h:1", "http://h:3"]],
        ["b", ["http://h:2"]],
      ],
    );
    assert.throws(
      () => parseInitialCluster(raw("a=http://h:1,b=http://h:1")),
      saying(/initial cluster a=.* has duplicated url http:\/\/h:1$/),
    );
    assert.throws(() => parseInitialCluster(raw("=http://h:1")), saying(/no member name/));
  });
});

describe("Peer URLs", () => {
  it("are the same in another notation of the same address", () => {
    const areSame = (one: string, other: string) => comparableUrl(one) === comparableUrl(other);
    assert.ok(areSame("http://Host.example:1/", "http://host.example:1"));
    assert.ok(areSame("http://localhost:2380", "http://127.0.0.1:2380"));
    assert.ok(!areSame("http://localhost.example:1", "http://127.0.0.1.example:1"));
    assert.ok(!areSame("unix:///tmp/A", "unix:///tmp/a"));
  });
});

describe("HOST:PORT", () => {
  it("means all interfaces without a host, and the given host for a bare port", () => {
    const shape = (text: string) => {
      const address = parseHostPort(raw(text), "127.0.0.1");
      return [address.host, address.port, address.url, isWildcard(address)];
    };
    assert.deepEqual(shape("9121"), ["127.0.0.1", 9121, "http://127.0.0.1:9121", false]);
    assert.deepEqual(shape(":9121"), ["0.0.0.0", 9121, "http://0.0.0.0:9121", true]);
    assert.deepEqual(shape("[::]:1"), ["::", 1, "http://[::]:1", true]);
    assert.deepEqual(shape("localhost:1"), ["localhost", 1, "http://localhost:1", false]);
  });

  it("is refused when it is neither", () => {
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
      assert.throws(() => parseHostPort(raw(text), "127.0.0.1"), saying(/./), text);
    }
    assert.throws(() => parseHostPort(raw("2379"), undefined), saying(/is no HOST:PORT/));
  });
});
