import assert from "node:assert/strict";
import { authSetsOf } from "../../../../src/undo/auth/auth-sets.ts";
import { historyOf } from "./auth-history.ts";

const setsOf = (...writes: string[]) => authSetsOf(historyOf(writes).changes).reverse();
const idsOf = (...writes: string[]) => setsOf(...writes).map(({ id }) => id);
const undoneAuthors = (...writes: string[]) =>
  setsOf(...writes).flatMap(({ stamp, undone }) => (undone ? `${stamp.author} ${undone}` : []));

describe("authSetsOf", () => {
  it("gives a repeated change its own ID, and keeps the IDs when later changes follow", () => {
    const writes = ["ok role/r = a", "ok role/r =", "ok role/r = a", "ok role/r ="];
    assert.equal(new Set(idsOf(...writes)).size, 4);
    assert.deepEqual(idsOf(...writes).slice(0, 2), idsOf(...writes.slice(0, 2)));
  });

  it("derives no ID from a password hash", () => {
    assert.deepEqual(idsOf("ok user/u = #1"), idsOf("ok user/u = #2"));
  });

  it("marks a set as undone until its undo is undone", () => {
    const writes = ["ok role/r = a", "bad role/r =", "undo1 role/r = a"];
    assert.deepEqual(undoneAuthors(...writes), ["bad all"]);
    assert.deepEqual(undoneAuthors(...writes, "undo2 role/r ="), ["undo1 all"]);
  });

  it("marks both sets but neither undo if they are undone newest first", () => {
    const writes = [
      "ok role/r = a b",
      "one role/r = a",
      "two role/r =",
      "undo1 role/r = a",
      "undo2 role/r = a b",
    ];
    assert.deepEqual(undoneAuthors(...writes), ["one all", "two all"]);
  });

  it("does not mark an old revocation if an undo gives a removed role back to its user", () => {
    const setup = ["ok role/r =", "ok user/u = role/r", "old user/u =", "ok user/u = role/r"];
    assert.deepEqual(
      undoneAuthors(...setup, "bad role/r removed", "undo1 role/r =", "undo1 user/u = role/r"),
      ["bad all"],
    );
  });

  it("does not mark a set that was repaired by hand", () => {
    assert.deepEqual(undoneAuthors("ok role/r = a", "bad role/r =", "ok role/r = a"), []);
  });
});
