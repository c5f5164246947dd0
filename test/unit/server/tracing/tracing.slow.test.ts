import assert from "node:assert/strict";
import { createServer, type Socket } from "node:net";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { type LogFields, silentLogger } from "../../../../src/lib/logger.ts";
import { openTracing, tracingPackages } from "../../../../src/server/tracing/tracing.ts";
import { listenOnLoopback } from "../../../support/harness/ports.ts";
import { startFakeServer, stopFakeServers } from "../../client/fake-server.ts";

const exportPath = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
const traceId = "0af7651916cd43dd8448eb211c80319c";
const sampled = `00-${traceId}-b7ad6b7169203331-01`;

/**
 * Traces one request with this `traceparent` header, and returns the bytes that a fake collector receives.
 */
async function exported(
  samplesPerMillion: number,
  traceparent: string | undefined,
  code: 0 | 13,
): Promise<Buffer> {
  const requests: Buffer[] = [];
  const { endpoint: address } = await startFakeServer({
    unary: {
      [exportPath]: (request) => {
        requests.push(request);
        return Buffer.alloc(0);
      },
    },
  });
  const config = { address, serviceName: "store", instanceId: "n1", samplesPerMillion };
  const tracing = await openTracing(config, new SystemClock(), silentLogger);
  const metadata = new Map(traceparent === undefined ? [] : [["traceparent", traceparent]]);
  const context = {
    metadata,
    timeoutMs: undefined,
    peer: "",
    onCancel: () => {},
    isCancelled: false,
    isAbandoned: false,
  };
  tracing.tracer("/etcdserverpb.KV/Put")(context)(code);
  await tracing.close();
  return Buffer.concat(requests);
}

describe("openTracing", () => {
  after(stopFakeServers);

  it("exports a span for a gRPC call, with the call's status code and the client's trace id", async () => {
    const received = await exported(0, sampled, grpcCode.internal);
    for (const part of ["store", "n1", "etcdserverpb.KV/Put", "rpc.grpc.status_code", "Internal"])
      assert.ok(received.includes(part), part);
    assert.ok(received.includes(Buffer.from(traceId, "hex")), "the span has the caller's trace id");
  });

  it("traces a call that has no valid, sampled traceparent header only if the server's own sampling rate selects it", async () => {
    assert.equal((await exported(0, undefined, grpcCode.ok)).length, 0);
    assert.equal((await exported(0, `00-${traceId}-b7ad6b7169203331-00`, grpcCode.ok)).length, 0);
    assert.equal((await exported(0, "00-none-01", grpcCode.ok)).length, 0);
    assert.ok((await exported(1_000_000, undefined, grpcCode.ok)).includes("etcdserverpb.KV/Put"));
  });

  it("closes within a timeout and warns once if the collector is unreachable or unresponsive", async function () {
    this.timeout(10_000);
    const sockets: Socket[] = [];
    const silent = createServer((socket) => sockets.push(socket.resume()));
    const port = await listenOnLoopback(silent);
    const reasons = {
      "127.0.0.1:1": /^[^\n{]*ECONNREFUSED[^\n]*$/,
      [`127.0.0.1:${port}`]: /^the OpenTelemetry collector did not respond in time during shutdown$/,
    };
    for (const [address, expected] of Object.entries(reasons)) {
      const config = { address, serviceName: "store", instanceId: "", samplesPerMillion: 1_000_000 };
      const warnings: LogFields[] = [];
      const warn = (message: string, fields: LogFields = {}): void =>
        void warnings.push({ message, ...fields });
      const tracing = await openTracing(config, new SystemClock(), { ...silentLogger, warn });
      const unknown = { metadata: new Map(), timeoutMs: undefined, peer: "" };
      const context = { ...unknown, onCancel: () => {}, isCancelled: false, isAbandoned: false };
      tracing.tracer("/etcdserverpb.KV/Put")(context)(grpcCode.ok);
      await tracing.close();
      assert.equal(warnings.length, 1);
      assert.match(String(warnings[0]!.message), /^failed to export traces/);
      assert.match(String(warnings[0]!.reason), expected);
    }
    silent.close();
    for (const socket of sockets) socket.destroy();
  });

  it("names the package versions that the tests use, of peer dependencies", async () => {
    const { default: manifest } = (await import("../../../../package.json", { with: { type: "json" } })) as {
      readonly default: Record<"devDependencies" | "peerDependencies", Readonly<Record<string, string>>>;
    };
    for (const [name, version] of Object.entries(tracingPackages)) {
      assert.equal(manifest.devDependencies[name], version);
      assert.ok(name in manifest.peerDependencies, name);
    }
  });
});
