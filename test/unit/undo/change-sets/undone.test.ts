import assert from "node:assert/strict";
import type { Change } from "../../../../src/history/index.ts";
import { parseUndone, UndoneChanges } from "../../../../src/undo/change-sets/undone.ts";

describe("the marks of undos, which any writer can forge", () => {
  it("have no more parts than an undo writes", () => {
    assert.equal(parseUndone(Array(46).fill("1+0").join()).parts.length, 4);
  });

  it("are remembered only for the 100 undos of a key that a list has read last", () => {
    const changeAt = (revision: number, undoes?: string) =>
      ({ key: "a", revision, stamp: { undoes } }) as Change;
    const undone = new UndoneChanges();
    for (let revision = 101; revision > 0; revision--)
      undone.add(changeAt(1_000 + revision, `${revision}+0`));
    assert.deepEqual(
      [101, 100, 1].map((revision) => undone.undoOf(changeAt(revision)) !== undefined),
      [false, true, true],
    );
  });
});
