import assert from "node:assert/strict";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { PRODUCT_VERSION } from "../../../../src/lib/version.ts";
import { ETCD_API_VERSION } from "../../../../src/server/api/index.ts";
import { ServerMetrics } from "../../../../src/server/metrics/metrics.ts";
import { assertExposed } from "../../../support/metrics.ts";

describe("ServerMetrics", () => {
  let metrics: ServerMetrics;
  beforeEach(() => {
    metrics = new ServerMetrics(new SystemClock(), true);
  });
  afterEach(() => metrics.close());

  it("counts scrapes, and counts one as failed if reading a metric's value throws", async () => {
    let isBroken = true;
    metrics.gaugeFrom("g", "G.", () => {
      if (isBroken) throw new Error("stopped");
      return 0;
    });
    await assert.rejects(metrics.render(), /stopped/);
    isBroken = false;
    await metrics.render();
    await assertExposed(metrics, [
      'promhttp_metric_handler_requests_total{code="200"} 1',
      'promhttp_metric_handler_requests_total{code="500"} 1',
      "promhttp_metric_handler_requests_in_flight 1",
    ]);
  });

  it("reports the versions of the etcd API and of MetaStore", () =>
    assertExposed(metrics, [
      `etcd_server_version{server_version="${ETCD_API_VERSION}"} 1`,
      `metastore_build_info{version="${PRODUCT_VERSION}"} 1`,
    ]));

  it("reports heap and memory usage as fractions of their limits", async () => {
    const text = await metrics.render();
    const value = (name: string): number =>
      Number(new RegExp(`^metastore_${name} (.+)$`, "m").exec(text)?.[1]);
    const heapRatio = value("heap_used_bytes") / value("heap_limit_bytes");
    assert.ok(heapRatio > 0 && Math.abs(value("heap_used_ratio") - heapRatio) < 0.1, text);
    assert.ok(value("memory_used_ratio") > 0 && value("memory_used_ratio") < 1, text);
  });

  it("reports event loop lag by quantile", async () => {
    const text = await metrics.render();
    for (const quantile of ["0.5", "0.99", "0.999", "1"]) {
      assert.match(text, new RegExp(`metastore_event_loop_lag_seconds\\{quantile="${quantile}"\\} \\d`));
    }
  });
});
