import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type ByteString, EMPTY, OPEN_END } from "../../../../src/lib/bytes.ts";
import { type KeyRange, KeyRanges } from "../../../../src/server/auth/key-ranges.ts";
import { inRange } from "../../../support/in-range.ts";

/** The letters of a small key space, which also contains the immediate successor of each one-letter key. */
const letters = ["a", "b", "c", "d"];
const keySpace = letters.flatMap((first) => [
  first,
  `${first}\0`,
  ...letters.map((next) => first + next),
]) as ByteString[];
const key = fc.constantFrom(...keySpace);
const end = fc.oneof(fc.constant(EMPTY), fc.constant(OPEN_END), key);
const range: fc.Arbitrary<KeyRange> = fc.record({ key, rangeEnd: end }, { noNullPrototype: true });

const isIn = (each: ByteString, { key, rangeEnd }: KeyRange): boolean => inRange(each, key, rangeEnd);

describe("KeyRanges", () => {
  it("covers a range only if each of its keys is in one of the given ranges", async () => {
    await fc.assert(
      fc.property(fc.array(range, { maxLength: 6 }), range, (ranges, queried) => {
        const given = ranges.filter(
          ({ key, rangeEnd }) => rangeEnd === EMPTY || rangeEnd === OPEN_END || key < rangeEnd,
        );
        const keys = keySpace.filter((each) => isIn(each, queried));
        // A range without keys is represented by its start key.
        const wanted = keys.length > 0 ? keys : [queried.key];
        const isCovered = new KeyRanges(given).covers(queried);
        const isEach = wanted.every((each) => given.some((one) => isIn(each, one)));
        // Other keys exist between the sampled ones, so the converse can only be checked for single keys.
        if (isCovered) assert.ok(isEach, "a key outside all ranges must not be covered");
        else if (queried.rangeEnd === EMPTY)
          assert.ok(!isEach, "a single key inside a range must be covered");
      }),
      { numRuns: 20_000 },
    );
  });

  const to = (first: string, last: string): KeyRange => ({
    key: first as ByteString,
    rangeEnd: last as ByteString,
  });
  const cases: readonly [string, KeyRange[], KeyRange, boolean][] = [
    ["a range that spans two adjacent ranges", [to("a", "c"), to("c", "e")], to("b", "d"), true],
    ["a range that spans a gap between two ranges", [to("a", "c"), to("d", "e")], to("b", "e"), false],
    ["a range inside a range that contains another", [to("a", "z"), to("b", "c")], to("b", "y"), true],
    ["an open-ended range inside an open-ended range", [to("b", OPEN_END)], to("c", OPEN_END), true],
    ["an open-ended range, given a bounded range", [to("a", "z")], to("b", OPEN_END), false],
    ["an open-ended range, given a single key", [to("a", "")], to("a", OPEN_END), false],
    ["a prefix range, given a single key", [to("a", "")], to("a", "b"), false],
    ["a key, given no ranges", [], to("a", ""), false],
  ];
  for (const [what, given, queried, isCovered] of cases) {
    it(`${isCovered ? "covers" : "does not cover"} ${what}`, () => {
      assert.equal(new KeyRanges(given).covers(queried), isCovered);
    });
  }
});
