import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { within } from "../../../src/monitor/timeout.ts";

describe("Patience", () => {
  it("ends when nothing comes", async () => {
    assert.equal(await within(new Promise(() => {}), 40), undefined);
    assert.equal(await within(sleep(5, "answer"), 2_000), "answer");
  });

  it("counts no time in which this process could not have heard the answer", async () => {
    const waiting = within(sleep(120, "answer"), 100);
    const endMs = performance.now() + 300;
    while (performance.now() < endMs);
    assert.equal(await waiting, "answer");
  });
});
