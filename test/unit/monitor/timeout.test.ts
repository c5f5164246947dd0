import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { withTimeout } from "../../../src/monitor/timeout.ts";

describe("withTimeout", () => {
  it("resolves with undefined on timeout, and with the value otherwise", async () => {
    assert.equal(await withTimeout(new Promise(() => {}), 40), undefined);
    assert.equal(await withTimeout(sleep(5, "value"), 2_000), "value");
  });

  it("does not count time during which the event loop is blocked", async () => {
    const waiting = withTimeout(sleep(120, "value"), 100);
    const endMs = performance.now() + 300;
    while (performance.now() < endMs);
    assert.equal(await waiting, "value");
  });
});
