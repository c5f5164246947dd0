import assert from "node:assert/strict";
import { clientUrlsOf } from "../../../../../src/server/config/sections/topology.ts";
import { load, usageError } from "../config-fixture.ts";

describe("Parsing the flags for a member's name, URLs and cluster", () => {
  it("uses the value of --id as the member's name if --name is not set", () => {
    assert.equal(load({ flags: { id: 3 } }).name, "3");
    assert.equal(load({ flags: { id: 3, name: "n" } }).name, "n");
    for (const id of ["0", "-1", "x", "65536"]) {
      assert.throws(() => load({ flags: { id } }), usageError(/^--id: /), id);
    }
  });

  it("rejects --grpc-addr or --cluster together with the equivalent etcd flag", () => {
    assert.throws(
      () => load({ flags: { "grpc-addr": ":1", "listen-client-urls": "http://127.0.0.1:1" } }),
      usageError(/cannot be used together/),
    );
    assert.throws(
      () => load({ flags: { cluster: "http://a:1" }, env: { ETCD_INITIAL_CLUSTER: "default=http://a:1" } }),
      usageError(/--cluster and ETCD_INITIAL_CLUSTER cannot be used together/),
    );
  });

  it("advertises the listen URLs except wildcard addresses such as 0.0.0.0, and requires --advertise-client-urls if none remain", () => {
    const listening = (url: string) => load({ flags: { "listen-client-urls": url } });
    assert.deepEqual(listening("http://127.0.0.1:5,http://[::1]:5").advertiseClientUrls, [
      "http://127.0.0.1:5",
      "http://[::1]:5",
    ]);
    assert.deepEqual(listening("http://0.0.0.0:5,http://10.0.0.1:5").advertiseClientUrls, [
      "http://10.0.0.1:5",
    ]);
    assert.throws(() => listening("http://0.0.0.0:5"), usageError(/--advertise-client-urls is required/));
    assert.throws(() => listening("http://[::]:5"), usageError(/--advertise-client-urls is required/));
    assert.throws(() => listening(","), usageError(/is empty/));
    const given = load({
      flags: { "listen-client-urls": "http://0.0.0.0:5", "advertise-client-urls": "http://host.example:5" },
    });
    assert.deepEqual(given.advertiseClientUrls, ["http://host.example:5"]);
  });

  it("records whether --advertise-client-urls was set, and can replace port 0 in a client URL with the port actually bound", () => {
    const url = "http://127.0.0.1:0";
    assert.equal(load({ flags: { "listen-client-urls": url } }).isAdvertiseGiven, false);
    const named = { "listen-client-urls": url, "advertise-client-urls": "http://a:1" };
    assert.equal(load({ flags: named }).isAdvertiseGiven, true);
    assert.equal(load({ env: { ETCD_ADVERTISE_CLIENT_URLS: "http://a:1" } }).isAdvertiseGiven, true);
    const bound = load({ flags: { "listen-client-urls": `http://0.0.0.0:0,${url}` } }).clientListeners;
    const ports = bound.map((at, i) => ({ ...at, port: 7_001 + i }));
    assert.deepEqual(clientUrlsOf(ports), ["http://127.0.0.1:7002"]);
  });

  it("advertises localhost, with a warning, if --grpc-addr listens on all interfaces", () => {
    const config = load({ flags: { "grpc-addr": ":7000" } });
    assert.deepEqual(config.advertiseClientUrls, ["http://localhost:7000"]);
    assert.match(config.warnings.join(), /advertises localhost .* set --advertise-client-urls/);
  });

  it("reads separate listeners for HTTP and metrics", () => {
    const config = load({
      flags: { "listen-client-http-urls": "http://127.0.0.1:7", "listen-metrics-urls": "http://127.0.0.1:8" },
    });
    assert.equal(config.clientHttpListeners[0]?.port, 7);
    assert.equal(config.metricsListeners[0]?.port, 8);
  });

  it("reads the initial cluster state and token", () => {
    const config = load({ flags: { "initial-cluster-state": "existing", "initial-cluster-token": "t" } });
    assert.equal(config.peers.state, "existing");
    assert.equal(config.peers.token, "t");
    assert.throws(() => load({ flags: { "initial-cluster-state": "old" } }), usageError(/not a valid value/));
  });
});

describe("The default addresses in the image", () => {
  /** Returns the client, advertised and metrics URLs. */
  function urlsWith(flags: Record<string, string | boolean>, file = ""): string[] {
    const config = load({ flags, env: { METASTORE_IN_CONTAINER: "1" }, files: { "n1.yaml": file } });
    const { clientListeners, advertiseClientUrls, metricsListeners } = config;
    return [
      ...clientListeners.map(({ url }) => url),
      ...advertiseClientUrls,
      ...metricsListeners.map(({ url }) => url),
    ];
  }

  it("accept clients on all interfaces, whichever other flags or config file are given", () => {
    const expected = ["http://0.0.0.0:2379", "http://localhost:2379"];
    assert.deepEqual(urlsWith({ storage: "rocksdb" }), expected);
    assert.deepEqual(urlsWith({ "config-file": "n1.yaml" }, "name: n1"), expected);
    assert.deepEqual(urlsWith({ "listen-client-urls": "http://0.0.0.0:2379" }), expected);
  });

  it("use TLS if a certificate is configured, and add a plain local port for the health check", () => {
    const expected = ["https://0.0.0.0:2379", "https://localhost:2379", "http://127.0.0.1:2381"];
    assert.deepEqual(urlsWith({ "cert-file": "n1.pem", "key-file": "n1.key" }), expected);
    assert.deepEqual(urlsWith({ "auto-tls": true, "listen-client-urls": "https://0.0.0.0:2379" }), expected);
  });

  it("do not replace an address that is given", () => {
    const url = "http://127.0.0.1:4001";
    assert.deepEqual(urlsWith({ "grpc-addr": "127.0.0.1:4001" }), [url, url]);
    assert.deepEqual(urlsWith({ "config-file": "n1.yaml" }, `listen-client-urls: ${url}`), [url, url]);
    assert.deepEqual(urlsWith({ "auto-tls": true, "listen-metrics-urls": url }).slice(2), [url]);
  });
});
