import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import { serveFlags } from "../../../../src/server/config/flags/flags.ts";
import { load, usageError } from "./config-fixture.ts";

describe("loadConfig", () => {
  it("rejects a --backup-max-age that is longer than the alert rule can measure", () => {
    assert.equal(load({ flags: { "backup-max-age": "336h" } }).backupAgeMsMax, 14 * 86_400_000);
    assert.throws(() => load({ flags: { "backup-max-age": "337h" } }), usageError(/337h is longer than/));
  });

  it("defaults to localhost:2379 and the data directory default.metastore", () => {
    const config = load();
    assert.deepEqual(config.clientListeners, [
      { host: "localhost", port: 2379, isTls: false, url: "http://localhost:2379" },
    ]);
    assert.deepEqual(config.advertiseClientUrls, ["http://localhost:2379"]);
    assert.equal(config.name, "default");
    assert.equal(config.dataDir, "default.metastore");
    assert.equal(config.keyApiListener, undefined);
    assert.deepEqual(config.warnings, []);
    assert.deepEqual(config.peers.self, { name: "default", peerUrls: ["http://localhost:2380"] });
  });

  it("uses etcd's defaults for timeouts, request limits and logging", () => {
    const config = load();
    assert.equal(config.snapshotCount, 10_000);
    assert.equal(config.slowApplyMs, 100);
    assert.equal(config.heartbeatIntervalMs, 100);
    assert.equal(config.electionTimeoutMs, 1_000);
    assert.equal(config.quotaBytes, 2 * 1024 ** 3);
    assert.equal(config.txnOpsMax, 128);
    assert.equal(config.requestSizeBytesMax, 1.5 * 1024 ** 2);
    assert.deepEqual(config.keepalive, { minTimeMs: 5_000, intervalMs: 7_200_000, timeoutMs: 20_000 });
    assert.equal(config.watchProgressIntervalMs, 600_000);
    assert.equal(config.isMetricsExtensive, false);
    assert.equal(config.tls, undefined);
    assert.deepEqual(config.log, { level: "info", format: "json", isFormatSet: false, outputs: ["stderr"] });
  });

  it("keeps an existing change log under the name etcd and warns, unless the retention is 0", () => {
    const input = { env: { METASTORE_AS_ETCD: "1" }, hasChangeLog: () => true };
    const { changeLog, warnings } = load(input);
    assert.equal(changeLog.retentionMs, 30 * 86_400_000);
    assert.match(warnings.join(), /the change log stays on/);
    assert.equal(load({ ...input, flags: { "change-log-retention": "0" } }).changeLog.retentionMs, 0);
  });

  it("keeps a change log and compacts near the quota by default, except under the name etcd", () => {
    const policies = (env = {}, flags = {}) => {
      const { autoCompaction, changeLog } = load({ env, flags });
      return [autoCompaction.kind, changeLog.retentionMs];
    };
    const asEtcd = { METASTORE_AS_ETCD: "1" };
    assert.deepEqual(policies(), ["quota", 30 * 86_400_000]);
    assert.deepEqual(policies(asEtcd), ["off", 0]);
    assert.deepEqual(policies(asEtcd, { "change-log-retention": "1h" }), ["off", 3_600_000]);
  });

  it("limits the number of streams per connection by default", () => {
    assert.equal(load().concurrentStreamsMax, 65_536);
  });

  it("accepts MetaStore's own flags --id, --cluster, --port, --grpc-addr and --storage", () => {
    const config = load({
      flags: {
        id: 1,
        cluster: "http://127.0.0.1:9021",
        port: "9121",
        "grpc-addr": ":2379",
        storage: "memory",
      },
    });
    assert.equal(config.name, "1");
    assert.equal(config.dataDir, "1.metastore");
    assert.deepEqual(config.keyApiListener, {
      host: "127.0.0.1",
      port: 9121,
      isTls: false,
      url: "http://127.0.0.1:9121",
    });
    assert.deepEqual(config.clientListeners, [
      { host: "0.0.0.0", port: 2379, isTls: false, url: "http://0.0.0.0:2379" },
    ]);
    assert.deepEqual(config.peers.members, [{ name: "1", peerUrls: ["http://127.0.0.1:9021"] }]);
    assert.deepEqual(config.advertiseClientUrls, ["http://localhost:2379"]);
    assert.equal(config.warnings.length, 1);
  });

  it("derives the data directory from the name, and rejects names that would leave the working directory", () => {
    assert.equal(load({ flags: { name: "n1" } }).dataDir, "n1.metastore");
    assert.equal(load({ flags: { name: "n1", "data-dir": "/var/lib/x" } }).dataDir, "/var/lib/x");
    for (const name of ["../up", "a/b", "..", "a\\b"]) {
      assert.throws(() => load({ flags: { name } }), usageError(/cannot derive a data directory/), name);
      assert.equal(load({ flags: { name, "data-dir": "d" } }).dataDir, "d");
    }
  });

  it("accepts integers within bounds and rejects other values for the snapshot count, Raft timing and request limit flags", () => {
    const bounded: [string, keyof ReturnType<typeof load>, string, string[]][] = [
      ["snapshot-count", "snapshotCount", "7", ["-1"]],
      ["heartbeat-interval", "heartbeatIntervalMs", "10", ["0", "-1", "10001"]],
      ["election-timeout", "electionTimeoutMs", "500", ["0", "50001", "-5"]],
      ["max-txn-ops", "txnOpsMax", "1", ["-1"]],
      ["max-request-bytes", "requestSizeBytesMax", "2000000", ["-1"]],
      ["max-concurrent-streams", "concurrentStreamsMax", "1", ["-1", "4294967296"]],
    ];
    for (const [flag, field, good, bad] of bounded) {
      assert.equal(load({ flags: { [flag]: good } })[field], Number(good), flag);
      for (const text of [...bad, "NaN", "1e99", "1.5", "08", "many", "99999999999999999999"]) {
        const wrong = usageError(/not an integer|is negative/);
        assert.throws(() => load({ flags: { [flag]: text } }), wrong, `${flag}=${text}`);
      }
    }
  });

  it("treats a quota of 0 as the default and, with RocksDB, a negative quota as unlimited", () => {
    assert.equal(load({ flags: { "quota-backend-bytes": 0 } }).quotaBytes, limits.quotaBytes);
    assert.equal(
      load({ flags: { "quota-backend-bytes": -1, storage: "rocksdb" } }).quotaBytes,
      Number.MAX_SAFE_INTEGER,
    );
    assert.equal(load({ flags: { "quota-backend-bytes": "8589934592" } }).quotaBytes, 8_589_934_592);
    assert.deepEqual([load().engine, load({ flags: { storage: "rocksdb" } }).engine], ["memory", "rocksdb"]);
    assert.equal(load().cacheSizeBytes, limits.storageCacheBytes);
    assert.throws(
      () => load({ flags: { "storage-cache-bytes": limits.storageCacheBytesMin - 1 } }),
      /storage-cache-bytes/,
    );
    assert.throws(() => load({ flags: { "quota-backend-bytes": "lots" } }), usageError(/not an integer/));
  });

  it("requires an election timeout of at least five heartbeat intervals", () => {
    assert.throws(
      () => load({ flags: { "heartbeat-interval": 300 } }),
      usageError(
        /--election-timeout\[1000ms\] should be at least as 5 times as --heartbeat-interval\[300ms\]/,
      ),
    );
    assert.equal(load({ flags: { "heartbeat-interval": 200 } }).heartbeatIntervalMs, 200);
  });

  it("parses the keepalive and watch progress intervals", () => {
    const config = load({
      flags: {
        "grpc-keepalive-min-time": "1s",
        "grpc-keepalive-interval": "1m30s",
        "grpc-keepalive-timeout": "500ms",
        "watch-progress-notify-interval": "100ms",
      },
    });
    assert.deepEqual(config.keepalive, { minTimeMs: 1_000, intervalMs: 90_000, timeoutMs: 500 });
    assert.equal(config.watchProgressIntervalMs, 100);
    assert.throws(
      () => load({ flags: { "grpc-keepalive-timeout": "20" } }),
      usageError(/not a valid duration/),
    );
  });

  it("enables HTTP/2 debug output only if GODEBUG contains http2debug=2", () => {
    assert.deepEqual(
      ["http2debug=2", "gctrace=1,http2debug=2", "http2debug=1"].map(
        (GODEBUG) => load({ env: { GODEBUG } }).isHeaderDebugged,
      ),
      [true, true, false],
    );
    assert.equal(load().isHeaderDebugged, false);
  });

  it("warns that --unsafe-no-fsync has no effect", () => {
    assert.match(load({ flags: { "unsafe-no-fsync": true } }).warnings.join(), /always syncs writes/);
  });

  it("requires a certificate for https URLs, and warns about a certificate without an https URL", () => {
    const https = { "listen-client-urls": "https://127.0.0.1:2379" };
    assert.throws(
      () => load({ flags: https }),
      usageError(/TLS key\/cert .* must be provided for client url https/),
    );
    assert.throws(
      () => load({ flags: { "listen-metrics-urls": "https://127.0.0.1:9000" } }),
      usageError(/client TLS key\/cert .* must be provided for metrics secure url/),
    );
    const files = { "cert-file": "c.pem", "key-file": "k.pem" };
    assert.equal(load({ flags: { ...https, ...files } }).tls?.files.pair?.cert.path, "c.pem");
    assert.deepEqual(load({ flags: { ...https, ...files } }).advertiseClientUrls, ["https://127.0.0.1:2379"]);
    const plain = load({ flags: files });
    assert.equal(plain.tls, undefined);
    assert.match(plain.warnings.join(), /not encrypted/);
    assert.throws(() => load({ flags: { ...https, "cert-file": "c" } }), usageError(/must be set together/));
    assert.throws(() => load({ flags: { ...https, "key-file": "k" } }), usageError(/must be set together/));
  });

  it("makes --grpc-addr serve TLS when there is a certificate", () => {
    const config = load({ flags: { "grpc-addr": "127.0.0.1:1", "cert-file": "c", "key-file": "k" } });
    assert.deepEqual(config.clientListeners, [
      { host: "127.0.0.1", port: 1, isTls: true, url: "https://127.0.0.1:1" },
    ]);
  });

  it("allows no host and no origin if --host-whitelist and --cors are empty", () => {
    const config = load({ flags: { "host-whitelist": "", cors: "" } });
    assert.deepEqual([config.hostWhitelist, config.corsOrigins], [[], []]);
  });

  it("rejects an empty list of allowed certificate names in a flag, but ignores an empty environment variable", () => {
    const secure = {
      "listen-client-urls": "https://localhost:1",
      "listen-peer-urls": "https://localhost:2",
      "cert-file": "c",
      "key-file": "k",
      "trusted-ca-file": "ca",
      "peer-cert-file": "c",
      "peer-key-file": "k",
      "peer-trusted-ca-file": "ca",
    };
    for (const name of [
      "client-cert-allowed-hostname",
      "peer-cert-allowed-hostname",
      "peer-cert-allowed-cn",
    ]) {
      for (const text of ["", ",", " ", "a, b"])
        assert.throws(() => load({ flags: { ...secure, [name]: text } }), usageError(/allowed-/), text);
    }
    load({ flags: secure, env: { ETCD_PEER_CERT_ALLOWED_CN: "" } });
  });

  it("allows other origins only if --cors lists them, in the form that a browser sends", () => {
    assert.deepEqual(load().originPolicy.origins, []);
    const config = load({ flags: { cors: "http://a:8080,https://B:443/,*" } });
    assert.deepEqual(config.originPolicy.origins, ["http://a:8080", "https://b", "*"]);
    assert.deepEqual(load({ flags: { "host-whitelist": "a, b" } }).hostWhitelist, ["a", "b"]);
  });

  it("allows localhost, the member's own host names and --host-whitelist as Host headers for the REST API", () => {
    assert.deepEqual(load().originPolicy.hosts, ["localhost"]);
    const flags = {
      "listen-client-urls": "http://0.0.0.0:2379",
      "advertise-client-urls": "http://store.example:2379,http://10.0.0.7:2379",
      "host-whitelist": "proxy.example",
    };
    assert.deepEqual(load({ flags }).originPolicy.hosts, ["localhost", "store.example", "proxy.example"]);
    assert.deepEqual(load({ flags: { "host-whitelist": "*" } }).originPolicy.hosts, ["localhost", "*"]);
  });

  it("maps etcd's log levels, formats and outputs", () => {
    assert.equal(load({ flags: { "log-level": "fatal" } }).log.level, "error");
    assert.equal(load({ flags: { "log-level": "debug" } }).log.level, "debug");
    assert.equal(load({ flags: { "log-format": "console" } }).log.format, "console");
    assert.equal(load({ isTerminal: true }).log.format, "console", "a terminal gets the console format");
    assert.equal(load({ isTerminal: true, flags: { "log-format": "json" } }).log.format, "json");
    assert.equal(load({ isTerminal: true, flags: { "log-outputs": "a.log" } }).log.format, "json");
    assert.deepEqual(load({ flags: { "log-outputs": "default,stdout,stdout,/x.log" } }).log.outputs, [
      "stderr",
      "stdout",
      "/x.log",
    ]);
    assert.throws(() => load({ flags: { "log-level": "loud" } }), usageError(/not a valid value/));
  });

  it("accepts --metrics=extensive and treats other values as basic", () => {
    assert.equal(load({ flags: { metrics: "extensive" } }).isMetricsExtensive, true);
    assert.equal(load({ flags: { metrics: "some" } }).isMetricsExtensive, false);
  });

  it("interprets numeric flags as etcd does, including the value 0 and octal, hexadecimal and binary notation", () => {
    const of = (name: string, value: string) => load({ flags: { [name]: value } });
    assert.deepEqual(
      ["0", "010", "0x10", "0b11", "1_000"].map((text) => of("snapshot-count", text).snapshotCount),
      [10_000, 8, 16, 3, 1_000],
    );
    assert.equal(of("snapshot-catchup-entries", "0").snapshotCatchUpEntries, 5_000);
    assert.equal(of("max-concurrent-streams", "0").concurrentStreamsMax, 2 ** 32 - 1);
    assert.equal(of("warning-unary-request-duration", "0").slowRequestMs, 300);
    assert.equal(of("grpc-keepalive-min-time", "0").keepalive.minTimeMs, 300_000);
    for (const name of ["grpc-keepalive-interval", "grpc-keepalive-timeout"])
      assert.deepEqual(of(name, "0").keepalive, load().keepalive);
    assert.deepEqual(of("feature-gates", "AllAlpha=T, CompactHashCheck = 0").corruptionChecks, {
      isAtStart: true,
      contentMs: 0,
      compactionMs: 0,
    });
    assert.equal(of("log-level", "WARN").log.level, "warn");
    assert.deepEqual(of("log-outputs", "systemd/journal,file:///a.log").log.outputs, ["stderr", "/a.log"]);
    assert.equal(
      of("listen-client-urls", "unix:/s,unix:/s")
        .clientListeners.map(({ path }) => path)
        .join(),
      "/s",
    );
  });

  it("warns and substitutes a usable value if a flag has a value that etcd accepts but MetaStore cannot use", () => {
    const cases: [string, string, (config: ReturnType<typeof load>) => unknown, number][] = [
      ["watch-progress-notify-interval", "10ms", (config) => config.watchProgressIntervalMs, 100],
      ["grpc-keepalive-interval", "1ms", (config) => config.keepalive.intervalMs, 1_000],
      ["corrupt-check-time", "-1m", (config) => config.corruptionChecks.contentMs, 0],
      ["max-request-bytes", "1000", (config) => config.requestSizeBytesMax, 1_024],
      ["max-txn-ops", "18446744073709551615", (config) => config.txnOpsMax, 1_000_000],
      ["bcrypt-cost", "32", (config) => config.bcryptCost, 10],
    ];
    for (const [name, text, read, used] of cases) {
      const config = load({ flags: { [name]: text } });
      assert.equal(read(config), used, name);
      assert.match(config.warnings.join("\n"), new RegExp(`^--${name}: "${text}" .*; using ${used}(ms)?$`));
    }
  });

  it("logs the URLs that are in effect, not the defaults of the flags", () => {
    const { settings } = load({ flags: { id: 1, cluster: "http://10.0.0.1:1", "grpc-addr": "10.0.0.1:2" } });
    const names = [
      "listen-client-urls",
      "advertise-client-urls",
      "listen-peer-urls",
      "initial-advertise-peer-urls",
    ];
    assert.deepEqual(
      [...names, "name", "data-dir"].map((name) => String(settings[name])),
      [
        "http://10.0.0.1:2",
        "http://10.0.0.1:2",
        "http://10.0.0.1:1",
        "http://10.0.0.1:1",
        "1",
        "1.metastore",
      ],
    );
  });

  it("throws only UsageError when any flag is given a nonsensical value", () => {
    for (const flag of serveFlags) {
      for (const text of ["\0", "%%%", "-", "=", "http://", "{", "💥".repeat(100)]) {
        try {
          load({ flags: { [flag.name]: text } });
        } catch (error) {
          assert.ok(usageError(/./)(error), `--${flag.name}=${text}: ${String(error)}`);
        }
      }
    }
  });
});
