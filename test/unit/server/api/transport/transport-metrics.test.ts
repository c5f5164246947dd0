import assert from "node:assert/strict";
import { grpcCode } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { TransportMetrics } from "../../../../../src/server/api/transport/transport-metrics.ts";
import { MetricsRegistry } from "../../../../../src/server/metrics/registry.ts";

const methods = [
  { path: "/etcdserverpb.KV/Put", kind: "unary" },
  { path: "/etcdserverpb.Watch/Watch", kind: "duplex" },
  { path: "/etcdserverpb.Maintenance/Snapshot", kind: "serverStream" },
] as const;

const ofVersion = (version: string) => new Map([["client-api-version", version]]);

describe("Prometheus metrics for gRPC requests", () => {
  it("include a counter at 0 for every method and status code before any request arrives", async () => {
    const registry = new MetricsRegistry();
    new TransportMetrics(registry, methods, false);
    const text = await registry.render();
    assert.equal(text.match(/^grpc_server_handled_total\{.*\} 0$/gm)?.length, 3 * 17);
    assert.equal(text.match(/^grpc_server_started_total\{.*\} 0$/gm)?.length, 3);
    assert.ok(!text.includes("grpc_server_handling_seconds"));
  });

  it("count requests, messages and bytes with the labels that etcd's tests expect", async () => {
    const registry = new MetricsRegistry();
    const transport = new TransportMetrics(registry, methods, false);
    for (let i = 0; i < 6; i++) {
      transport.started("/etcdserverpb.Watch/Watch", ofVersion("3.5.9"));
      transport.handled("/etcdserverpb.Watch/Watch", grpcCode.canceled, 5);
    }
    transport.started("/etcdserverpb.KV/Put", new Map());
    transport.received("/etcdserverpb.KV/Put", 100);
    transport.received("/etcdserverpb.KV/Put", 20);
    transport.sent("/etcdserverpb.KV/Put", 7);
    const text = await registry.render();
    for (const line of [
      'grpc_server_handled_total{grpc_code="Canceled",grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 6',
      'grpc_server_started_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 6',
      'grpc_server_msg_received_total{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 2',
      'grpc_server_msg_sent_total{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1',
      'grpc_server_started_total{grpc_method="Snapshot",grpc_service="etcdserverpb.Maintenance",grpc_type="server_stream"} 0',
      'etcd_server_client_requests_total{client_api_version="3.5.9",type="stream"} 6',
      'etcd_server_client_requests_total{client_api_version="unknown",type="unary"} 1',
      "etcd_network_client_grpc_received_bytes_total 120",
      "etcd_network_client_grpc_sent_bytes_total 7",
    ]) {
      assert.ok(text.includes(`${line}\n`), line);
    }
  });

  it("keep a bounded number of time series when clients report many different API versions", async () => {
    const registry = new MetricsRegistry();
    const transport = new TransportMetrics(registry, methods, false);
    for (let i = 0; i < 10_000; i++) transport.started("/etcdserverpb.KV/Put", ofVersion(`3.${i}`));
    const series = (await registry.render()).match(/^etcd_server_client_requests_total\{.*$/gm) ?? [];
    assert.equal(
      series.length,
      limits.clientVersionsMax + 3,
      "the limit, plus other, plus unknown for both request types",
    );
  });

  it("gain no time series when clients call unknown methods (CVE-2023-47108)", async () => {
    const registry = new MetricsRegistry();
    const transport = new TransportMetrics(registry, methods, true);
    const before = (await registry.render()).split("\n").length;
    for (let i = 0; i < 10_000; i++) {
      const path = `/evil.Service${i}/M`;
      transport.started(path, ofVersion(`3.${i}`));
      transport.received(path, 1);
      transport.sent(path, 1);
      transport.handled(path, grpcCode.unimplemented, 1);
    }
    const text = await registry.render();
    assert.equal(text.split("\n").length, before);
    assert.match(text, /\nmetastore_grpc_unknown_methods_total 10000\n/);
  });

  it("include request durations in seconds if extensive metrics are enabled", async () => {
    const registry = new MetricsRegistry();
    const transport = new TransportMetrics(registry, methods, true);
    transport.handled("/etcdserverpb.KV/Put", grpcCode.ok, 250);
    assert.match(
      await registry.render(),
      /grpc_server_handling_seconds_sum\{grpc_method="Put",grpc_service="etcdserverpb\.KV",grpc_type="unary"\} 0\.25\n/,
    );
  });
});

describe("The metric that counts requests by client API version", () => {
  /** Starts a call for each version, and returns the resulting series. */
  async function countsOf(versions: readonly (string | undefined)[]): Promise<string[]> {
    const registry = new MetricsRegistry();
    const traffic = new TransportMetrics(registry, methods, false);
    for (const version of versions)
      traffic.started(methods[0].path, version === undefined ? new Map() : ofVersion(version));
    const series = (await registry.render()).matchAll(/client_api_version="(.*)",type="unary"\} (\d+)/g);
    return Array.from(series, ([, version, count]) => `${version}: ${count}`);
  }

  it("counts each version separately, and requests without a version as unknown", async () => {
    assert.deepEqual(await countsOf([]), ["unknown: 0"]);
    assert.deepEqual(await countsOf(["3.5", "3.6.1", "3.8.0-alpha.0", undefined, "3.5"]), [
      "unknown: 1",
      "3.5: 2",
      "3.6.1: 1",
      "3.8.0-alpha.0: 1",
    ]);
  });

  it('counts malformed versions under the label "other"', async () => {
    const malformed = ["", "3", "latest", "3.5\n", "3.5".padEnd(10_000, "0"), "1.2.3.4", "\u00e9"];
    assert.deepEqual(await countsOf(malformed), ["unknown: 0", "other: 7"]);
  });

  it('counts further versions under the label "other" once clientVersionsMax distinct versions have been seen', async () => {
    const versions = Array.from({ length: limits.clientVersionsMax + 5 }, (_, minor) => `3.${minor}`);
    const counts = await countsOf([...versions, ...versions]);
    assert.deepEqual(
      [counts.length, counts[1], counts.at(-1)],
      [limits.clientVersionsMax + 2, "3.0: 2", "other: 10"],
    );
  });
});
