import assert from "node:assert/strict";
import { Ledger } from "../../e2e/crash/ledger.ts";
import type { WireEvent } from "../../support/harness/index.ts";

const put = (key: string, value: string, modRevision: number): WireEvent => ({
  deleted: false,
  kv: { key, value, modRevision, createRevision: modRevision, lease: 0 },
});
const present = (...events: WireEvent[]) => new Map(events.map(({ kv }) => [kv.key, kv] as const));

/**
 * Returns a ledger in which a=1 was acknowledged at revision 2, b=2 at revision 3, and c=3 got no response.
 */
function written(): Ledger {
  const ledger = new Ledger();
  ledger.acknowledge(new Map([["a", "1"]]), 2);
  ledger.acknowledge(new Map([["b", "2"]]), 3);
  ledger.recordUnknown(new Map([["c", "3"]]));
  return ledger;
}

const a = put("a", "1", 2);
const b = put("b", "2", 3);
const c = put("c", "3", 4);

describe("The crash test's check of the data after a restart", () => {
  it("accepts a server that did not apply a write with an unknown outcome", () => {
    const ledger = written();
    ledger.check(3, [a, b], present(a, b));
    assert.deepEqual(ledger.violations, []);
  });

  it("accepts that a write with an unknown outcome was applied, and reports a violation if it later disappears", () => {
    const ledger = written();
    ledger.check(4, [a, b, c], present(a, b, c));
    assert.deepEqual(ledger.violations, []);
    ledger.check(4, [], present(a, b));
    assert.match(ledger.violations[0] ?? "", /^c: expected 3 from revision 4, found no value$/);
  });

  it("reports a violation if an unacknowledged write is missing at one check but present at a later check", () => {
    const ledger = written();
    ledger.check(3, [a, b], present(a, b));
    ledger.check(4, [c], present(a, b, c));
    assert.match(ledger.violations[0] ?? "", /which no client wrote/);
  });

  const faults: [name: string, revision: number, events: WireEvent[], keys: WireEvent[], message: RegExp][] =
    [
      ["a lost write", 3, [a], [a], /acknowledged revision 3 is not in the history/],
      ["a lost key", 3, [a, b], [a], /^b: expected 2 from revision 3, found no value/],
      [
        "a key with the wrong value",
        3,
        [a, b],
        [a, put("b", "x", 3)],
        /^b: expected 2 from revision 3, found x/,
      ],
      [
        "a write that moved to another revision",
        4,
        [a, put("b", "2", 4)],
        [a, put("b", "2", 4)],
        /revision 3 is not in the history/,
      ],
      ["a current revision that decreased", 2, [a, b], [a, b], /revision went back from 3 to 2/],
      ["an event that no client wrote", 4, [a, b, put("d", "1", 4)], [a, b], /d=1, which no client wrote/],
      ["a key that no client wrote", 3, [a, b], [a, b, put("d", "1", 1)], /^d: exists but was never written/],
      ["a history that is out of order", 3, [b, a], [a, b], /the history goes back from 3 to 2/],
    ];
  for (const [name, revision, events, keys, message] of faults) {
    it(`reports ${name}`, () => {
      const ledger = written();
      ledger.check(revision, events, present(...keys));
      assert.ok(
        ledger.violations.some((violation) => message.test(violation)),
        ledger.violations.join("\n"),
      );
    });
  }

  it("reports two writes that were acknowledged with the same revision", () => {
    const ledger = written();
    ledger.acknowledge(new Map([["d", "1"]]), 3);
    assert.deepEqual(ledger.violations, ["revision 3 was acknowledged twice"]);
  });
});
