import assert from "node:assert/strict";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { responseYieldQueueOf } from "../../../../src/server/api/http/io/yield-queue.ts";
import { responseBudgetOf } from "../../../../src/server/api/transport/response-budget.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";

describe("Running several members in one process", () => {
  it("gives each member its own memory limit for unread responses", () => {
    const [busy, idle] = [new SystemClock(), new SystemClock()];
    responseBudgetOf(busy).add(Number.MAX_SAFE_INTEGER);
    assert.deepEqual([responseBudgetOf(busy).isFull, responseBudgetOf(idle).isFull], [true, false]);
  });

  it("does not delay one member's responses while another member is paused", async () => {
    const [paused, running] = [new SimClock(), new SystemClock()];
    const first = await Promise.race([
      responseYieldQueueOf(paused)
        .next(paused)
        .then(() => "paused"),
      responseYieldQueueOf(running)
        .next(running)
        .then(() => "running"),
    ]);
    assert.equal(first, "running");
  });
});
