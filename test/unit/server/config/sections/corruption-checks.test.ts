import assert from "node:assert/strict";
import { load, usageError } from "../config-fixture.ts";

describe("Corruption check configuration", () => {
  it("leaves every check off, as etcd does, unless a flag or feature gate enables it", () => {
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

  it("rejects invalid --feature-gates values and a check interval of zero, and warns if a feature gate has no effect", () => {
    const gates = (text: string) => load({ flags: { "feature-gates": text } });
    assert.throws(() => gates("Nonsense=true"), usageError(/unrecognized feature gate: Nonsense/));
    assert.throws(() => gates("CompactHashCheck"), usageError(/"CompactHashCheck" is malformed/));
    const { warnings, corruptionChecks } = gates("CompactHashCheck=false,PriorityRequest=true");
    assert.equal(corruptionChecks.compactionMs, 0);
    assert.match(warnings.join(), /PriorityRequest has no effect/);
    assert.throws(
      () => load({ flags: { "compact-hash-check-time": "0s" } }),
      usageError(/must be greater than 0/),
    );
  });
});
