import assert from "node:assert/strict";
import { parseChoice } from "../../../../src/cli/undo/selection-arguments.ts";

function parse(line: string, flags = {}) {
  const { ids, filter } = parseChoice(
    line.split(" ").map((word) => Buffer.from(word)),
    flags,
  );
  return [ids.map(({ text }) => text), filter.prefixes];
}

describe("parseChoice", () => {
  it("takes an ID that follows a prefix", () => {
    assert.deepEqual(parse("4 demo/ 9+2.k3j9x@demo/"), [["4", "9+2.k3j9x@demo/"], ["demo/"]]);
  });

  it("takes a number as a prefix if --rev gives the revisions", () => {
    assert.deepEqual(parse("2026", { rev: "4" }), [[], ["2026"]]);
  });

  it("rejects a number after a prefix", () => {
    assert.throws(() => parse("4 demo/ 2026"), /a revision or a prefix/);
  });

  it("rejects an ID that was cut off", () => {
    assert.throws(() => parse("104+39.5tbm"), /not a valid ID/);
  });
});
