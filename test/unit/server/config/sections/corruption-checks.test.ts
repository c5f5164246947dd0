import assert from "node:assert/strict";
import { load, saying } from "../config-fixture.ts";

describe("When members are compared", () => {
  it("is never, unless somebody asks for it, as with etcd", () => {
    assert.deepEqual(load().corruptionChecks, { isAtStart: false, contentMs: 0, compactionMs: 0 });
    const flags = {
      "corrupt-check-time": "1h",
      "feature-gates": "CompactHashCheck=true,InitialCorruptCheck=true",
    };
    assert.deepEqual(load({ flags }).corruptionChecks, {
      isAtStart: true,
      contentMs: 3_600_000,
      compactionMs: 60_000,
    });
  });

  it("is not told by gates that etcd does not know; of those that switch nothing here there is a warning", () => {
    const gates = (text: string) => load({ flags: { "feature-gates": text } });
    assert.throws(() => gates("Nonsense=true"), saying(/unrecognized feature gate: Nonsense/));
    assert.throws(() => gates("CompactHashCheck"), saying(/"CompactHashCheck" is no gate/));
    const { warnings, corruptionChecks } = gates("CompactHashCheck=false,PriorityRequest=true");
    assert.equal(corruptionChecks.compactionMs, 0);
    assert.match(warnings.join(), /PriorityRequest switches nothing here/);
    assert.throws(
      () => load({ flags: { "compact-hash-check-time": "0s" } }),
      saying(/has to be more than 0/),
    );
  });
});
