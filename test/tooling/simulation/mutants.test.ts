import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { undoBugs } from "../../e2e/undo/injected-bugs.ts";
import { applyMutant, mutants } from "../../simulation/faults/mutants.ts";
import { regressions } from "../../simulation/faults/regressions.ts";
import { injectedBugMutants } from "../../simulation/model-check/injected-bugs.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";

describe("The mutants that prove that a checker can fail", () => {
  it("each change one place in the current source, and have valid syntax", () => {
    for (const mutant of [...Object.values(mutants), ...undoBugs]) {
      const mutated = applyMutant(mutant, readFileSync(join(repositoryRoot, mutant.file), "utf8"));
      transformSync(mutated, { loader: "ts", sourcefile: mutant.file, logLevel: "silent" });
    }
  });

  it("are exactly those that the simulator and the model checker use", () => {
    const used = [...regressions.flatMap((regression) => regression.mutants), ...injectedBugMutants];
    assert.deepEqual(new Set(Object.keys(mutants).map(Number)), new Set(used));
  });

  it("are rejected if the code that they replace is missing from the file or occurs twice", () => {
    const mutant = { rule: "", file: "a.ts", from: "ab", to: "c" };
    assert.equal(applyMutant(mutant, "xabx"), "xcx");
    assert.throws(() => applyMutant(mutant, "x"), /once in a\.ts, but it occurs 0 times/);
    assert.throws(() => applyMutant(mutant, "abab"), /occurs 2 times/);
  });
});
