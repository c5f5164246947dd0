/** Checks the parser for revision ranges. */

import assert from "node:assert/strict";
import { parseRevisionRange } from "../../../../../src/cli/framework/input/points.ts";

describe("revisions as arguments", () => {
  it("parseRevisionRange accepts an open end, and rejects revision 0, which would mean the present", () => {
    assert.deepEqual(parseRevisionRange("3..7", "--rev"), { from: 3, to: 7 });
    assert.deepEqual(parseRevisionRange("3..", "--rev"), { from: 3, to: undefined });
    for (const text of ["0..5", "5..0", "..5", "1...5", "-1"])
      assert.throws(() => parseRevisionRange(text, "--rev"), { name: "UsageError" }, text);
  });
});
