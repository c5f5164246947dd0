import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { load, usageError } from "../config-fixture.ts";

const sample = new URL("../../../../compatibility/etcd-suites/etcd.conf.yml.sample", import.meta.url);

const loadFile = (text: string) => load({ flags: { "config-file": "c.yml" }, files: { "c.yml": text } });

describe("Config file", () => {
  it("accepts etcd's keys, with lists as comma-separated strings or YAML sequences", () => {
    const config = loadFile(`
name: n1
data-dir: /data
listen-client-urls: http://127.0.0.1:1,http://127.0.0.1:2
listen-metrics-urls:
  - http://127.0.0.1:3
  - http://127.0.0.1:4
heartbeat-interval: 50
warning-apply-duration: 5000000
auto-compaction-mode: revision
auto-compaction-retention: "1000"
log-outputs: [stderr]
`);
    assert.equal(config.name, "n1");
    assert.equal(config.dataDir, "/data");
    assert.deepEqual(
      config.clientListeners.map(({ port }) => port),
      [1, 2],
    );
    assert.deepEqual(
      config.metricsListeners.map(({ port }) => port),
      [3, 4],
    );
    assert.equal(config.heartbeatIntervalMs, 50);
    assert.equal(config.slowApplyMs, 5);
    assert.deepEqual(config.autoCompaction, { kind: "revision", retentionRevisions: 1_000 });
  });

  it("accepts durations as integer nanoseconds or as strings", () => {
    assert.equal(loadFile("grpc-keepalive-timeout: 10000000000").keepalive.timeoutMs, 10_000);
    assert.equal(loadFile("grpc-keepalive-timeout: 10s").keepalive.timeoutMs, 10_000);
  });

  it("reads TLS settings from the transport security sections", () => {
    const config = loadFile(`
listen-client-urls: https://127.0.0.1:1
client-transport-security:
  cert-file: c.pem
  key-file: k.pem
  client-cert-auth: true
  trusted-ca-file: ca.pem
  auto-tls: false
peer-transport-security:
  cert-file:
`);
    const { pair, ca } = config.tls?.files ?? {};
    assert.deepEqual([pair?.cert.path, pair?.key.path, ca?.path], ["c.pem", "k.pem", "ca.pem"]);
    assert.deepEqual(config.warnings, []);
  });

  it("validates settings in a TLS section like the equivalent flags", () => {
    assert.throws(
      () =>
        loadFile(
          "listen-client-urls: https://localhost:1\nclient-transport-security:\n  auto-tls: true\n  trusted-ca-file: ca.pem\n",
        ),
      usageError(/^--trusted-ca-file cannot be used with --auto-tls/),
    );
  });

  it("uses the default for empty values", () => {
    const config = loadFile("name: ''\ndata-dir:\n");
    assert.deepEqual([config.name, config.dataDir, config.warnings], ["default", "default.metastore", []]);
  });

  it("rejects a key that no release of etcd knows, at any level and with any value", () => {
    for (const [text, key] of [
      ["nonsense: 1", "nonsense"],
      ["nonsense:", "nonsense"],
      ["client-transport-security: {trusted-ca-fil: ca.pem}", "client-transport-security.trusted-ca-fil"],
      ["client-transport-securty: {trusted-ca-file: ca.pem}", "client-transport-securty"],
      ["peer-transport-security: {name: a}", "peer-transport-security.name"],
      ["discovery-config: {client: {auth: {user: a}}}", "discovery-config.client.auth.user"],
    ] as const)
      assert.throws(() => loadFile(text), { message: `unknown key ${key} in c.yml` });
  });

  it("warns about the keys of etcd 3.4 to 3.7 that have no effect", () => {
    for (const text of [
      "debug: true",
      "log-output: [stdout]",
      "log-package-levels: etcdmain=CRITICAL",
      "discovery-proxy: http://proxy:3128",
      "proxy-failure-wait: 5000",
      "proxy-refresh-interval: 30000",
      "proxy-dial-timeout: 1000",
      "proxy-write-timeout: 5000",
      "proxy-read-timeout: 0",
      "experimental-enable-v2v3: /v2",
      "experimental-backend-bbolt-freelist-type: map",
      "next-cluster-version-compatible: true",
      "grpc-additional-server-options: []",
      "client-transport-security: {skip-client-san-verification: true}",
      "discovery-config: {client: {max-recv-bytes: 1}}",
      "enable-pprof: true",
    ])
      assert.match(loadFile(text).warnings.join(), /in c\.yml has no effect/, text);
  });

  it("applies experimental-snapshot-catch-up-entries, whose flag has another spelling", () => {
    assert.equal(
      loadFile("experimental-snapshot-catch-up-entries: 77").settings["snapshot-catchup-entries"],
      77,
    );
  });

  it("may be empty", () => {
    for (const text of ["", "# nothing\n", "---\n"]) assert.equal(loadFile(text).name, "default");
  });

  it("accepts etcd's sample config file", () => {
    const config = loadFile(readFileSync(sample, "utf8"));
    assert.deepEqual(config.autoCompaction, { kind: "periodic", retentionMs: 3_600_000 });
    assert.equal(config.log.level, "debug");
  });

  it("reports the line of a YAML error and the key of a value with the wrong type", () => {
    assert.throws(() => loadFile("name: [unclosed"), usageError(/c\.yml is not valid YAML: .*line 1/));
    assert.throws(() => loadFile("- a\n- b"), usageError(/is not a YAML mapping/));
    assert.throws(() => loadFile("client-transport-security: 3"), usageError(/is not a YAML mapping/));
    assert.throws(() => loadFile("name:\n  first: x"), usageError(/name in c\.yml has the wrong type/));
  });

  it("reads YAML as etcd does: version 1.1 without dates, keys in any case, and the first document only", () => {
    const config = loadFile(
      "name: a\nname: b\npre-vote: no\nMax-Txn-Ops: 010\ninitial-cluster-token: 2024-01-01\ndata-dir: 12:30\n---\nname: c",
    );
    assert.deepEqual(
      [config.name, config.isPreVote, config.txnOpsMax, config.peers.token, config.dataDir],
      ["b", false, 8, "2024-01-01", "12:30"],
    );
  });

  it("picks the same value as etcd if a key is repeated in another letter case or through a YAML merge key (<<)", () => {
    for (const text of [
      "name: a\nName: b",
      "Name: b\nname: a",
      "name: b\n<<: {name: a}",
      "<<: {name: b}\nname: a",
      "<<: [{name: b, <<: {name: a}}, {name: c}]",
    ])
      assert.equal(loadFile(text).name, "a", text);
  });

  for (const [side, prefix] of [
    ["client", ""],
    ["peer", "peer-"],
  ] as const) {
    const section = (more: string): string =>
      `listen-${side}-urls: https://localhost:1\n${side}-transport-security: {cert-file: c, key-file: k, ${more}}\n`;

    it(`prefers ${side}-transport-security to top-level keys before or after it, with a warning`, () => {
      const inner = section("client-cert-auth: true, trusted-ca-file: ca");
      const outer = `${prefix}client-cert-auth: false\n${prefix}trusted-ca-file: other\n`;
      for (const text of [inner + outer, outer + inner]) {
        const config = loadFile(text);
        assert.equal((side === "client" ? config.tls : config.peers.tls)?.files.ca?.path, "ca");
        assert.match(config.warnings.join(), /client-cert-auth in c\.yml is ignored/);
      }
    });

    it(`rejects a top-level TLS key, such as trusted-ca-file, that the file's ${side}-transport-security section does not set`, () => {
      const text = `${section("client-cert-auth: true")}${prefix}trusted-ca-file: other`;
      assert.throws(() => loadFile(text), usageError(/trusted-ca-file in c\.yml is outside/));
    });

    it(`rejects empty, space-padded or comma-containing entries in the list of allowed ${side} certificate names`, () => {
      for (const key of side === "peer" ? ["hostname", "cn"] : ["hostname"]) {
        const loadNames = (list: string) => loadFile(section(`trusted-ca-file: ca, allowed-${key}: ${list}`));
        for (const list of ['[""]', "[null]", '["", ""]', '[" a"]', '["a,b"]'])
          assert.throws(() => loadNames(list), usageError(/allowed-/), list);
        for (const list of ["[]", "null", "[a, b]"]) loadNames(list);
      }
    });
  }

  it("rejects TLS restrictions that etcd enforces but MetaStore does not support, such as allowed-cn for clients", () => {
    for (const text of [
      "client-transport-security: {allowed-cn: [a]}",
      "ClientTLSInfo: {CRLFile: a}",
      "PeerTLSInfo: {CRLFile: a}",
    ])
      assert.throws(() => loadFile(text), usageError(/is not supported/), text);
    for (const list of ["[]", ""]) loadFile(`client-transport-security:\n  allowed-cn: ${list}`);
  });

  it("reads the discovery-config section", () => {
    const { discovery } = loadFile(
      "discovery-config:\n  token: t\n  endpoints: [a:1, b:1]\n  dial-timeout: 3000000000\n  auth: {username: u, password: p}",
    );
    assert.deepEqual(
      [discovery?.token, discovery?.endpoints, discovery?.dialTimeoutMs, discovery?.user],
      ["t", ["a:1", "b:1"], 3_000, { name: "u", password: "p" }],
    );
  });

  it("reads the client settings of discovery-config from the section in which etcd expects them", () => {
    const { discovery } = loadFile("discovery-config: {token: t, client: {endpoints: [a:1]}}");
    assert.deepEqual(discovery?.endpoints, ["a:1"]);
  });

  it("rejects exponential alias expansion", () => {
    const bomb = `a: &a [x, x, x]\n${"bcdefghij"
      .split("")
      .map((name, i) => `${name}: &${name} [${Array(9).fill(`*${"abcdefghi"[i]}`).join(",")}]`)
      .join("\n")}`;
    assert.throws(() => loadFile(bomb), usageError(/c\.yml/));
  });
});
