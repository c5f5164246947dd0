import assert from "node:assert/strict";
import { grpcCode } from "../../../../../src/lib/errors.ts";
import { type LogFields, silentLogger } from "../../../../../src/lib/logger.ts";
import { withSlowRequestLog } from "../../../../../src/server/api/dispatch/slow-requests.ts";
import { ManualClock } from "../../watch/watch-fixture.ts";

describe("withSlowRequestLog", () => {
  it("logs slow unary calls at most ten times per second and ignores streams", () => {
    const clock = new ManualClock();
    const logged: LogFields[] = [];
    const handled: string[] = [];
    const observer = withSlowRequestLog(
      { started() {}, received() {}, sent() {}, handled: (path) => handled.push(path) },
      {
        slowMs: 300,
        isUnary: (path) => path !== "/Watch",
        clock,
        log: {
          ...silentLogger,
          warn(message, fields = {}) {
            assert.equal(message, "request stats");
            logged.push(fields);
          },
        },
      },
    );
    for (const [path, tookMs] of [
      ["/Put", 299],
      ["/Watch", 9_000],
      ["/Put", 300],
      ["/Range", 400],
    ] as const) {
      observer.handled(path, grpcCode.ok, tookMs);
    }
    clock.advance(100);
    observer.handled("/Txn", grpcCode.unavailable, 500);
    assert.deepEqual(logged, [
      { method: "/Put", status: "ok", tookMs: 300, slowOnesBefore: 0 },
      { method: "/Txn", status: "unavailable", tookMs: 500, slowOnesBefore: 1 },
    ]);
    assert.equal(handled.length, 5);
  });
});
