import assert from "node:assert/strict";
import { load, usageError } from "../config-fixture.ts";

const parse = (mode: string, text: string) =>
  load({ flags: { "auto-compaction-mode": mode, "auto-compaction-retention": text } }).autoCompaction;

describe("--auto-compaction-retention", () => {
  it("has MetaStore's default in the container image, as the change log has", () => {
    const { autoCompaction, changeLog } = load({
      env: { METASTORE_AS_ETCD: "1", METASTORE_IN_CONTAINER: "1" },
    });
    assert.deepEqual([autoCompaction.kind, changeLog.retentionMs], ["quota", 30 * 86_400_000]);
  });

  it("is hours or a duration in periodic mode", () => {
    assert.deepEqual(parse("periodic", "1"), { kind: "periodic", retentionMs: 3_600_000 });
    assert.deepEqual(parse("periodic", "5m30s"), { kind: "periodic", retentionMs: 330_000 });
    assert.deepEqual(parse("periodic", "7d"), { kind: "periodic", retentionMs: 604_800_000 });
  });

  it("is a number of revisions in revision mode", () => {
    assert.deepEqual(parse("revision", "1000"), { kind: "revision", retentionRevisions: 1_000 });
    assert.deepEqual(parse("revision", "5m"), { kind: "revision", retentionRevisions: 300e9 });
  });

  it("disables automatic compaction when it is zero", () => {
    for (const [mode, text] of [
      ["periodic", "0"],
      ["periodic", "0s"],
      ["revision", "0"],
    ] as const) {
      assert.deepEqual(parse(mode, text), { kind: "off" });
    }
  });

  it("rejects negative values, which once made etcd compact in a loop (GHSA-pm3m-32r3-7mfh)", () => {
    for (const mode of ["periodic", "revision"]) {
      assert.throws(() => parse(mode, "-1"), usageError(/not a valid duration/));
    }
    assert.throws(() => parse("periodic", "-5m"), usageError(/not a valid duration/));
  });
});
