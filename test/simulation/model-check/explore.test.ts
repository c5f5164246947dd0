import assert from "node:assert/strict";
import { explore } from "./explorer.ts";
import { findInjectedBug } from "./injected-bugs.ts";
import { sceneOf } from "./settings.ts";

describe("The model checker", function () {
  this.timeout(60_000);

  it("finds no Raft safety violation when it explores every interleaving of two leader elections", async () => {
    const { settings } = sceneOf("two elections", { timeOuts: 2 });
    const { states, isComplete, counterexample } = await explore(settings, 100_000);
    assert.equal(counterexample, undefined);
    assert.ok(isComplete && states > 1_000, `${states} states`);
  });

  it("detects an injected bug that allows two votes in one term", async () => {
    assert.match((await findInjectedBug(21, 5_000)) ?? "", /^one vote per term: /);
  });
});
