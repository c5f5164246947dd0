/** Checks the rule that decides whether a planned change writes or skips a key. */

import assert from "node:assert/strict";
import { actionFor, type Candidate } from "../../../../src/cli/plans/candidate.ts";
import { KeyValue } from "../../../../src/client/kv/key-value.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import type { KeyAction } from "../../../../src/plan/index.ts";

const plain = (value: string, modRevision = 5) => ({ value, hasLease: false, modRevision });
const leased = (value: string) => ({ value, hasLease: true, modRevision: 5 });
const [seenKey, seenNothing] = [{ modRevision: 5 }, { modRevision: 0 }];

const key = fromUtf8("k");

function kvOf({ value, hasLease, modRevision }: ReturnType<typeof plain>): KeyValue {
  const lease = hasLease ? 1n : 0n;
  return new KeyValue({ key, value: fromUtf8(value), lease, createRevision: 2, modRevision, version: 2 });
}

describe("actionFor", () => {
  const cases: [
    KeyAction,
    string,
    Candidate["wanted"],
    Candidate["seen"],
    ReturnType<typeof plain> | undefined,
  ][] = [
    ["create", "is missing", plain(""), seenNothing, undefined],
    ["overwrite", "has another value", plain("a"), seenKey, plain("b")],
    ["delete", "is not wanted", undefined, seenKey, plain("")],
    ["unchanged", "another client set to the wanted value", plain("a"), seenKey, plain("a", 6)],
    ["unchanged", "another client deleted as wanted", undefined, seenKey, undefined],
    ["leased", "has a lease now", undefined, seenKey, leased("a")],
    ["leased", "has the wanted value and a lease", plain("a"), seenKey, leased("a")],
    ["leased", "would be restored with a lease", leased("a"), seenNothing, undefined],
    ["conflict", "was changed later", plain("a"), seenKey, plain("b", 6)],
    ["conflict", "was deleted later", plain("a"), seenKey, undefined],
    ["conflict", "was created later", undefined, seenNothing, plain("b", 6)],
    [
      "conflict",
      "was created and deleted later",
      plain("a"),
      { modRevision: 0, isSuperseded: true },
      undefined,
    ],
  ];
  for (const [action, condition, wanted, seen, current] of cases) {
    it(`returns "${action}" for a key that ${condition}`, () => {
      assert.equal(actionFor({ key, wanted, seen, current: current && kvOf(current) }), action);
    });
  }
});
