import assert from "node:assert/strict";
import { createPrng } from "../../../../src/lib/prng.ts";
import { FailpointExpression } from "../../../../src/server/failpoints/failpoint-expression.ts";

const prng = createPrng(1);
const take = (text: string, times = 1): unknown[] => {
  const term = new FailpointExpression(text);
  return Array.from({ length: times }, () => term.evaluate(prng));
};

describe("The term of a failpoint", () => {
  it("is a panic, a sleep, a value to return, or nothing, as gofail writes them", () => {
    assert.deepEqual(take("panic"), [{ kind: "panic" }]);
    assert.deepEqual(take('sleep("1m3s")'), [{ kind: "sleep", durationMs: 63_000 }]);
    assert.deepEqual(take("sleep(100)"), [{ kind: "sleep", durationMs: 100 }]);
    assert.deepEqual(take('return("a \\"(b)\\"->c")'), [{ kind: "return", value: 'a "(b)"->c' }]);
    assert.deepEqual(take("off"), [undefined]);
  });

  it("counts, and goes on with the next one", () => {
    const kinds = take('2*return("a")->1*panic', 4).map((effect) => (effect as { kind?: string })?.kind);
    assert.deepEqual(kinds, ["return", "return", "panic", undefined]);
  });

  it("has a chance", () => {
    const met = take("25%panic", 4_000).filter((effect) => effect !== undefined).length;
    assert.ok(met > 800 && met < 1_200, `${met} of 4,000`);
    assert.deepEqual(new Set(take("0%panic", 100)), new Set([undefined]));
  });

  it("is refused where it is none", () => {
    for (const text of [
      "",
      "panics",
      "sleep(soon)",
      "2*",
      "panic->",
      "panic panic",
      "print",
      'return("a)',
      "%panic",
    ])
      assert.throws(() => new FailpointExpression(text), Error, text);
  });
});
