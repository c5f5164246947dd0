import assert from "node:assert/strict";
import { createPrng } from "../../../../src/lib/prng.ts";
import { CommandDedup } from "../../../../src/server/state/command-dedup.ts";

describe("Detection of duplicate commands in the Raft log", () => {
  it("accepts each command exactly once, even if commands are reordered or repeated and the state is restored in between", () => {
    for (let seed = 1; seed <= 50; seed++) {
      const prng = createPrng(seed);
      let dedup = new CommandDedup();
      const seen = new Set<number>();
      for (let i = 0; i < 400; i++) {
        const sequence = Math.max(1, Math.floor(i / 2) + 1 - prng.below(30) + prng.below(30));
        const verdict = seen.has(sequence) ? "repeated" : "first";
        assert.equal(dedup.record(5n, 9, sequence), verdict, `seed ${seed}, ${i}: ${sequence}`);
        seen.add(sequence);
        if (prng.below(50) > 0) continue;
        const copy = new CommandDedup();
        copy.restore(dedup.list());
        dedup = copy;
      }
    }
  });

  it("rejects a command as outdated if the member that proposed it has since restarted and proposed another", () => {
    const dedup = new CommandDedup();
    assert.equal(dedup.record(5n, 9, 1), "first");
    assert.equal(dedup.record(6n, 9, 1), "first");
    assert.equal(dedup.record(5n, 10, 1), "first");
    assert.equal(dedup.record(5n, 9, 2), "outdated");
    assert.equal(dedup.record(6n, 9, 2), "first");
    assert.deepEqual([dedup.incarnationOf(5n), dedup.incarnationOf(6n), dedup.incarnationOf(7n)], [10, 9, 0]);
    dedup.removeMember(5n);
    assert.equal(dedup.incarnationOf(5n), 0);
  });

  it("treats a very late command as a duplicate if too many newer sequence numbers are also missing", () => {
    const dedup = new CommandDedup();
    for (let sequence = 2; sequence <= 4_000; sequence += 2) dedup.record(5n, 1, sequence);
    assert.ok((dedup.list()[0]?.missing.length ?? 0) <= 2_000);
    assert.equal(dedup.record(5n, 1, 1), "repeated");
    assert.equal(dedup.record(5n, 1, 3_999), "first");
  });
});
