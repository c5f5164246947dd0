import assert from "node:assert/strict";
import { createPrng } from "../../../../src/lib/prng.ts";
import { FailpointExpression } from "../../../../src/server/failpoints/failpoints.ts";

const prng = createPrng(1);
const evaluate = (text: string, times = 1): unknown[] => {
  const expression = new FailpointExpression(text);
  return Array.from({ length: times }, () => expression.evaluate(prng));
};

describe("A failpoint expression in gofail syntax", () => {
  it("parses gofail's panic, sleep, return and off actions", () => {
    assert.deepEqual(evaluate("panic"), [{ kind: "panic" }]);
    assert.deepEqual(evaluate('sleep("1m3s")'), [{ kind: "sleep", durationMs: 63_000 }]);
    assert.deepEqual(evaluate("sleep(100)"), [{ kind: "sleep", durationMs: 100 }]);
    assert.deepEqual(evaluate('return("a \\"(b)\\"->c")'), [{ kind: "return", value: 'a "(b)"->c' }]);
    assert.deepEqual(evaluate("off"), [undefined]);
  });

  it("performs each action in '2*return(\"a\")->1*panic' the given number of times, in order", () => {
    const kinds = evaluate('2*return("a")->1*panic', 4).map((effect) => (effect as { kind?: string })?.kind);
    assert.deepEqual(kinds, ["return", "return", "panic", undefined]);
  });

  it('triggers "25%panic" in about a quarter of its evaluations', () => {
    const fired = evaluate("25%panic", 4_000).filter((effect) => effect !== undefined).length;
    assert.ok(fired > 800 && fired < 1_200, `${fired} of 4,000`);
    assert.deepEqual(new Set(evaluate("0%panic", 100)), new Set([undefined]));
  });

  it("rejects invalid expressions", () => {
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
