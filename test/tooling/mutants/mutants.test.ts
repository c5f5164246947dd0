import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { transformSync } from "esbuild";
import { applyMutant, areas } from "../../mutants/mutant.ts";
import { mutantsOf } from "../../mutants/mutants.ts";

const root = fileURLToPath(new URL("../../../", import.meta.url));

describe("The catalog of mutation tests", () => {
  for (const area of areas) {
    for (const mutant of mutantsOf[area]) {
      it(`mutant ${mutant.number} (a deliberate bug) changes exactly one place in the source and has valid syntax; rule under test: ${mutant.rule}`, () => {
        const path = join(root, "src", "server", area, mutant.file);
        const text = readFileSync(path, "utf8");
        const mutated = applyMutant(mutant, text);
        assert.notEqual(mutated, text);
        assert.doesNotThrow(() => transformSync(mutated, { loader: "ts", logLevel: "silent" }));
        for (const test of mutant.tests ?? [])
          assert.ok(existsSync(join(root, test)), `test file ${test} does not exist`);
      });
    }
  }

  it("gives every mutant a unique number", () => {
    const numbers = areas.flatMap((area) => mutantsOf[area].map(({ number }) => number));
    assert.equal(new Set(numbers).size, numbers.length);
  });

  it("rejects a mutant if the code that it replaces is missing from the source file or occurs twice", () => {
    const mutant = { number: 1, rule: "", file: "a.ts", from: "ab", to: "c" };
    assert.equal(applyMutant(mutant, "xabx"), "xcx");
    assert.throws(() => applyMutant(mutant, "x"), /mutant 1: .* in a\.ts, but occurs 0 times/);
    assert.throws(() => applyMutant(mutant, "abab"), /occurs 2 times/);
  });
});
