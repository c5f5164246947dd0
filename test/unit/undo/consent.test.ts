import assert from "node:assert/strict";
import { Journal, listsInMemory } from "../../../src/plan/index.ts";
import { apply, parseIds, planUndo } from "../../../src/undo/index.ts";
import { MemoryStore } from "./fixture.ts";

describe("consent to a plan with a gap", () => {
  const options = { note: "undo", retryMs: 0, stop: new AbortController().signal };
  let store: MemoryStore;
  const makePlan = () =>
    planUndo(store, { ids: parseIds("2..4"), filter: {} }, { lists: listsInMemory(2 ** 20) });

  beforeEach(() => {
    store = new MemoryStore().write("0 ci a=good b=good", "1 ci a=bad", "2 ci c=lost", "3 ci b=bad");
    store.gap = { from: 3, to: 3 };
  });

  it("is demanded by apply if the caller says nothing about it, also for a part of the plan", async () => {
    const { plan } = await makePlan();
    for (const each of [plan, plan.withSteps([...plan].slice(1))])
      await assert.rejects(apply(store, new Journal(each), options), /revisions 3 to 3/);
    assert.deepEqual(store.state(), { a: "bad", b: "bad", c: "lost" });
  });

  it("still holds for a plan that is made again", async () => {
    const { caveats: accepted } = await makePlan();
    await apply(store, new Journal((await makePlan()).plan), { ...options, accepted });
    assert.deepEqual(store.state(), { a: "good", b: "good", c: "lost" });
  });
});
