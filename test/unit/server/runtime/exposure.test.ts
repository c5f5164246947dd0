import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { parseMetrics } from "../../../../src/lib/metrics/metrics-parser.ts";
import { loadConfig } from "../../../../src/server/config/index.ts";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { reportExposure } from "../../../../src/server/runtime/exposure.ts";

type Flags = Record<string, string | boolean>;

const clientTls = { "listen-client-urls": "https://10.0.0.1:2379", "cert-file": "c", "key-file": "k" };
const peerUrl = "https://10.0.0.1:2380";
const mutualTls = {
  ...clientTls,
  "trusted-ca-file": "ca",
  "initial-advertise-peer-urls": peerUrl,
  "peer-cert-file": "c",
  "peer-key-file": "k",
  "peer-trusted-ca-file": "ca",
};
const initialAdmin = { ...mutualTls, "client-cert-auth": true, "initial-admin": "admin" };
const rejoining = { rejoin: true, "initial-cluster": "default=http://localhost:2380" };
const [unencrypted, open, peer] = [
  "client-port-unencrypted",
  "client-port-unauthenticated",
  "peer-port-unauthenticated",
];

const cases: readonly [title: string, flags: Flags, isAuthEnabled: boolean, expected: string[]][] = [
  ["default flags", {}, false, []],
  ["loopback addresses", { "listen-client-urls": "http://[::1]:1,http://127.0.0.2:1,unix://a:1" }, false, []],
  ["mutual TLS", { ...mutualTls, "listen-metrics-urls": "http://0.0.0.0:1" }, true, []],
  [
    "mutual TLS and --rejoin",
    { ...mutualTls, rejoin: true, "initial-cluster": `default=${peerUrl}` },
    false,
    [],
  ],
  ["--rejoin on loopback without authentication", rejoining, false, []],
  ["--rejoin on loopback with authentication", rejoining, true, [peer]],
  ["a public plain port", { "grpc-addr": ":2379" }, false, [unencrypted, open]],
  ["a public --port with authentication", { port: "0.0.0.0:8080" }, true, [unencrypted]],
  ["--initial-admin with authentication", initialAdmin, true, []],
  ["TLS without any credentials", clientTls, false, [open]],
  [
    "a TLS port that also accepts plaintext",
    { ...mutualTls, "listen-client-urls": "https://10.0.0.1:2379,http://10.0.0.1:2379" },
    false,
    [unencrypted, open],
  ],
  ["--peer-auto-tls", { "initial-advertise-peer-urls": peerUrl, "peer-auto-tls": true }, true, [peer]],
];

describe("reportExposure", () => {
  for (const [title, flags, isAuthEnabled, expected] of cases)
    it(`reports ${expected.join(" and ") || "nothing"} in the log and the metrics for ${title}`, async () => {
      const metrics = new MetricsRegistry();
      const warnings: string[] = [];
      const log = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
      reportExposure(loadConfig({ flags, env: {}, readFile: () => "" }), () => isAuthEnabled, metrics, log);
      assert.deepEqual(parseMetrics(await metrics.render()).exposures, expected);
      assert.equal(warnings.length, expected.length);
    });

  it("says whom a member with --initial-admin serves while authentication is off, and reports no exposure", async () => {
    const metrics = new MetricsRegistry();
    const warnings: string[] = [];
    const log = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
    reportExposure(
      loadConfig({ flags: initialAdmin, env: {}, readFile: () => "" }),
      () => false,
      metrics,
      log,
    );
    assert.deepEqual(parseMetrics(await metrics.render()).exposures, []);
    assert.match(warnings.join(), /^authentication is off, so this member serves only the administrator/);
  });
});
