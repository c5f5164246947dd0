import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { withTimeout } from "../../../src/monitor/timeout.ts";

describe("Patience", () => {
  it("ends when nothing comes", async () => {
    assert.equal(await withTimeout(new Promise(() => {}), 40), undefined);
    assert.equal(await withTimeout(sleep(5, "answer"), 2_000), "answer");
  });

  it("counts no time in which this process could not have heard the answer", async () => {
    const waiting = withTimeout(sleep(120, "answer"), 100);
    const endMs = performance.now() + 300;
    while (performance.now() < endMs);
    assert.equal(await waiting, "answer");
  });
});
