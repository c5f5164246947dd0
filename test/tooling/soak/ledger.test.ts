import assert from "node:assert/strict";
import { LedgerEntry, type Pair } from "../../e2e/soak/ledger.ts";

const pair = (version: number, revision: number, text: string): Pair => ({
  version,
  revision,
  value: Buffer.from(text),
});

describe("The soak test's ledger", () => {
  let entry: LedgerEntry;
  beforeEach(() => {
    entry = new LedgerEntry("key");
    entry.acknowledge(10, Buffer.from("a"));
    entry.acknowledge(20, Buffer.from("b"));
  });

  it("accepts the last acknowledged write", () => entry.observe(pair(2, 20, "b")));

  it("rejects a missing key, an older write, another value and a write that was never sent", () => {
    for (const seen of [undefined, pair(1, 10, "a"), pair(2, 20, "x"), pair(3, 30, "c")])
      assert.throws(() => entry.observe(seen), /version 2 from revision 20 .* was acknowledged/);
  });

  it("lets a write with an unknown outcome appear late, but only once", () => {
    entry.addUnknownWrite();
    entry.observe(pair(2, 20, "b"));
    entry.observe(pair(3, 30, "c"));
    assert.throws(() => entry.observe(pair(2, 20, "b")));
    assert.throws(() => entry.observe(pair(4, 40, "c")));
  });

  it("rejects a write with an unknown outcome that has taken the place of an acknowledged one", () => {
    entry.addUnknownWrite();
    assert.throws(() => entry.observe(pair(2, 30, "c")));
  });
});
