import assert from "node:assert/strict";
import { createMemory } from "../../../../support/client-memory.ts";

describe("YieldQueue (spreads HTTP work over event-loop iterations)", () => {
  it("runs tasks in order, each in its own event-loop iteration", async () => {
    const memory = createMemory();
    const seen: string[] = [];
    const tasks = ["a", "b", "c"].map((name) =>
      memory.requestTurns.next({ isCancelled: false }).then(() => seen.push(name)),
    );
    const others = async () => {
      while (seen.length < 5) {
        await new Promise((resolve) => setImmediate(resolve));
        if (seen.at(-1) !== "-") seen.push("-");
      }
    };
    await Promise.all([...tasks, others()]);
    assert.match(seen.join(""), /a-+b-+c/);
  });

  it("keeps processing responses promptly while a thousand incoming requests are queued", async () => {
    const memory = createMemory();
    let read = 0;
    const requests = Array.from({ length: 1_000 }, () =>
      memory.requestTurns.next({ isCancelled: false }).then(() => read++),
    );
    for (let i = 0; i < 10; i++) await memory.responseTurns.next({ isCancelled: false });
    assert.ok(read < 20, `${read} requests were processed first`);
    await Promise.all(requests);
  });
});
