import assert from "node:assert/strict";
import { extendedSteps } from "../../support/runner/plans.ts";
import { exceptions, releaseSteps, replacedSamples } from "../../support/runner/release/plan.ts";
import { suites } from "../../support/runner/suites.ts";

describe("The release plan", () => {
  const steps = releaseSteps("1");
  const names = steps.map(({ name }) => name);

  it("runs every suite that is not listed as an exception", () => {
    const absent = Object.entries(suites).filter(
      ([, suite]) => !steps.some(({ command }) => suite.command.every((word, at) => command[at] === word)),
    );
    assert.deepEqual(absent.map(([name]) => name).sort(), Object.keys(exceptions).sort());
  });

  it("has every step of the extended plan except the samples that it replaces", () => {
    const absent = extendedSteps("1").filter(({ name }) => !names.includes(name));
    assert.deepEqual(absent.map(({ name }) => name).sort(), [...replacedSamples].sort());
  });

  it("gives each step a name of its own, because results are stored by name", () => {
    assert.deepEqual(names, [...new Set(names)]);
  });
});
