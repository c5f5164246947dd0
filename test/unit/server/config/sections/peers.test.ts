import assert from "node:assert/strict";
import type { Config } from "../../../../../src/server/config/index.ts";
import { load, usageError } from "../config-fixture.ts";

describe("A member's peer configuration", () => {
  it("uses etcd's defaults if no flags are set", () => {
    const { peers, warnings } = load();
    assert.deepEqual(peers, {
      self: { name: "default", peerUrls: ["http://localhost:2380"] },
      members: [{ name: "default", peerUrls: ["http://localhost:2380"] }],
      state: "new",
      token: "etcd-cluster",
      listeners: [{ host: "localhost", port: 2380, isTls: false, url: "http://localhost:2380" }],
      tls: undefined,
      isRejoining: false,
      instance: undefined,
      recoverFrom: undefined,
    });
    assert.deepEqual(warnings, []);
  });

  it("reads --rejoin and its options from the environment, where an empty value means unset", () => {
    const env = { METASTORE_REJOIN: "true", METASTORE_REJOIN_INSTANCE: "uid", METASTORE_RECOVER_FROM: "" };
    const { peers } = load({ flags: { cluster: "http://a:2380" }, env });
    assert.deepEqual([peers.isRejoining, peers.instance, peers.recoverFrom], [true, "uid", undefined]);
  });

  it("rejects --rejoin without a member list, and its options where they cannot work", () => {
    const rejoin = { rejoin: true, cluster: "http://a:2380" };
    for (const [flags, message] of [
      [{ rejoin: true }, /--rejoin requires a list of the cluster's members/],
      [{ "recover-from": "a" }, /--recover-from needs --rejoin/],
      [{ "rejoin-instance": "uid" }, /--rejoin-instance needs --rejoin/],
      [{ ...rejoin, "rejoin-instance": "uid", "wal-dir": "wal" }, /cannot be used with --wal-dir/],
    ] as const) {
      assert.throws(() => load({ flags }), message);
    }
  });

  it("takes its election and membership settings from flags such as --pre-vote and --max-learners", () => {
    const config = load({
      flags: {
        "strict-reconfig-check": false,
        "max-learners": "2",
        "pre-vote": "false",
        "initial-election-tick-advance": false,
        "snapshot-catchup-entries": "7",
      },
    });
    const read = (from: Config) => [
      from.isStrictReconfig,
      from.learnersMax,
      from.isPreVote,
      from.isElectionTickAdvanced,
      from.snapshotCatchUpEntries,
    ];
    assert.deepEqual(read(load()), [true, 1, true, true, 5_000]);
    assert.deepEqual(read(config), [false, 2, false, false, 7]);
    assert.deepEqual(config.warnings, []);
    assert.throws(() => load({ flags: { "max-learners": "-1" } }), usageError(/is negative/));
    assert.throws(() => load({ flags: { "snapshot-catchup-entries": "-1" } }), usageError(/is negative/));
  });

  it("listens on the advertised IP address, or on all interfaces for an advertised host name", () => {
    const listening = (urls: string) =>
      load({ flags: { "initial-advertise-peer-urls": urls } }).peers.listeners.map(({ url }) => url);
    assert.deepEqual(listening("http://127.0.0.1:5"), ["http://127.0.0.1:5"]);
    assert.deepEqual(listening("http://[::1]:5"), ["http://[::1]:5"]);
    assert.deepEqual(listening("http://host.example:5"), ["http://0.0.0.0:5"]);
    assert.deepEqual(listening("http://a.example:5,http://b.example:5"), ["http://0.0.0.0:5"]);
    const cluster = "http://a.example:5,http://b.example:6";
    assert.deepEqual(
      load({ flags: { id: 2, cluster } }).peers.listeners.map(({ host, port }) => [host, port]),
      [["0.0.0.0", 6]],
    );
  });

  it("warns if the advertised peer URL is left at its default and --listen-peer-urls does not include that URL", () => {
    const flags = { "listen-peer-urls": "http://0.0.0.0:7" };
    assert.deepEqual(load({ flags }).peers.listeners, [
      { host: "0.0.0.0", port: 7, isTls: false, url: "http://0.0.0.0:7" },
    ]);
    assert.match(
      load({ flags }).warnings.join(),
      /advertises the peer URL http:\/\/localhost:2380, which is not in --listen-peer-urls/,
    );
    const advertised = { ...flags, "initial-advertise-peer-urls": "http://host.example:7" };
    assert.deepEqual(load({ flags: advertised }).warnings, []);
    assert.throws(
      () => load({ flags: { "listen-peer-urls": "http://host.example:7" } }),
      usageError(/IP address/),
    );
    assert.throws(() => load({ flags: { "listen-peer-urls": "," } }), usageError(/is empty/));
  });

  it("requires both a certificate and a key for an https peer URL", () => {
    const https = { "initial-advertise-peer-urls": "https://127.0.0.1:5" };
    const pair = { "peer-cert-file": "c.pem", "peer-key-file": "k.pem" };
    assert.throws(
      () => load({ flags: https }),
      usageError(
        /^TLS key\/cert \(--peer-cert-file, --peer-key-file\) must be provided for peer url https:\/\/127.0.0.1:5 with HTTPS scheme$/,
      ),
    );
    assert.throws(
      () => load({ flags: { ...https, "peer-cert-file": "c" } }),
      usageError(/must be set together/),
    );
    assert.throws(
      () => load({ flags: { ...https, "peer-key-file": "k" } }),
      usageError(/must be set together/),
    );
    const tls = load({ flags: { ...https, ...pair } }).peers.tls;
    assert.deepEqual([tls?.files.pair?.cert.path, tls?.files.pair?.key.path], ["c.pem", "k.pem"]);
    assert.equal(tls?.rules.isClientCertRequired, false);
  });

  it("warns that peer traffic is not encrypted if a peer certificate is set but no peer URL uses https", () => {
    const plain = load({ flags: { "peer-cert-file": "c.pem", "peer-key-file": "k.pem" } });
    assert.equal(plain.peers.tls?.files.pair?.cert.path, "c.pem");
    assert.match(plain.warnings.join(), /peer traffic is not encrypted/);
  });

  it("requires peer certificates if a trusted CA is set", () => {
    const https = {
      "initial-advertise-peer-urls": "https://127.0.0.1:5",
      "peer-cert-file": "c",
      "peer-key-file": "k",
    };
    const tls = load({ flags: { ...https, "peer-trusted-ca-file": "ca" } }).peers.tls;
    assert.deepEqual([tls?.files.ca?.path, tls?.rules.isClientCertRequired], ["ca", true]);
    assert.throws(
      () =>
        load({
          flags: {
            "peer-trusted-ca-file": "ca",
            "initial-cluster": "default=http://localhost:2380,b=https://b:1",
          },
        }),
      usageError(/this member has no peer certificate/),
    );
  });

  it("does not require a certificate to dial https peers", () => {
    const flags = { id: 1, cluster: "http://127.0.0.1:1,https://host.example:2" };
    assert.equal(load({ flags }).peers.tls, undefined);
    const pair = { "peer-cert-file": "c", "peer-key-file": "k" };
    assert.equal(load({ flags: { ...flags, ...pair } }).peers.tls?.files.pair?.cert.path, "c");
  });
});
