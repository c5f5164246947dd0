import assert from "node:assert/strict";
import { assertPuttable, WriteTransaction } from "../../../../../src/server/mvcc/txn/write-transaction.ts";
import { MemoryEngine } from "../../../../../src/server/storage/index.ts";
import { runSync } from "../../../../../src/server/util/time-slicing.ts";
import { bytes, codeOf, deleteOf, putOf, RecordingLeases, recordsOf } from "../store-fixture.ts";

function createTransactions(): {
  leases: RecordingLeases;
  engine: MemoryEngine;
  at: (revision: number) => WriteTransaction;
} {
  const leases = new RecordingLeases();
  for (const id of [1n, 2n]) leases.grant(id);
  const engine = new MemoryEngine();
  return { leases, engine, at: (revision) => new WriteTransaction(engine, leases, revision, 2) };
}

describe("WriteTransaction", () => {
  it("gives its changes sub-revisions starting at 0, and increments the revision only with the first change", () => {
    const writes = createTransactions().at(4);
    assert.equal(writes.revision, 4);
    writes.deleteKey(bytes("x"));
    assert.equal(writes.revision, 4);
    writes.put(putOf("a"));
    writes.put(putOf("b"));
    runSync(writes.deleteRange(deleteOf("a", "\0")));
    assert.equal(writes.revision, 5);
    assert.deepEqual(
      writes.records?.map((record) => [record.key, record.modRevision, record.sub, record.tombstone]),
      [
        ["a", 5, 0, false],
        ["b", 5, 1, false],
        ["a", 5, 2, true],
        ["b", 5, 3, true],
      ],
    );
  });

  it("keeps createRevision and increments version for an existing key, and resets both after a delete", () => {
    const { at, engine } = createTransactions();
    const versions: (number[] | undefined)[] = [];
    for (const [revision, isPut] of [true, true, false, true].entries()) {
      const writes = at(revision + 1);
      if (isPut) writes.put(putOf("a"));
      else runSync(writes.deleteRange(deleteOf("a")));
      const latest = engine.latest(bytes("a"));
      versions.push(latest && [latest.createRevision, latest.modRevision, latest.version]);
    }
    assert.deepEqual(versions, [[2, 2, 1], [2, 3, 2], undefined, [5, 5, 1]]);
  });

  it("attaches, moves, keeps and detaches a key's lease on put", () => {
    const { at, leases } = createTransactions();
    const attachedAfter = (revision: number, ...args: Parameters<typeof putOf>): string => {
      at(revision).put(putOf(...args));
      return `${leases.keysOf(1n)}|${leases.keysOf(2n)}`;
    };
    assert.equal(attachedAfter(1, "a", "v", { lease: 1n }), "a|");
    assert.equal(attachedAfter(2, "a", "v", { lease: 1n }), "a|");
    assert.equal(attachedAfter(3, "a", "w", { ignoreLease: true }), "a|");
    assert.equal(attachedAfter(4, "a", "", { lease: 2n, ignoreValue: true }), "|a");
    assert.equal(attachedAfter(5, "a", "x"), "|");
    assert.equal(attachedAfter(6, "a", "y", { ignoreLease: true }), "|");
  });

  it("keeps the value with ignore_value and the lease with ignore_lease, and still creates a new version", () => {
    const { at, engine } = createTransactions();
    at(1).put(putOf("a", "v", { lease: 1n }));
    at(2).put(putOf("a", "", { ignoreValue: true, ignoreLease: true }));
    const latest = engine.latest(bytes("a"));
    assert.deepEqual([latest?.value, latest?.lease, latest?.version, latest?.modRevision], ["v", 1n, 2, 3]);
  });

  it("detaches a key from its lease on delete", () => {
    const { at, leases } = createTransactions();
    const writes = at(1);
    writes.put(putOf("a", "", { lease: 1n }));
    writes.put(putOf("b", "", { lease: 1n }));
    runSync(at(2).deleteRange(deleteOf("a")));
    assert.deepEqual(leases.keysOf(1n), ["b"]);
    at(3).deleteKey(bytes("b"));
    assert.deepEqual(leases.keysOf(1n), []);
  });

  it("stores two records with the same key if that key is put at two revisions", () => {
    const { at, engine } = createTransactions();
    at(1).put(putOf("a"));
    at(2).put(putOf("a"));
    assert.deepEqual(
      recordsOf(engine).map((record) => record.key),
      ["a", "a"],
    );
  });
});

describe("assertPuttable", () => {
  it("reports a missing lease before a missing key for ignore_value or ignore_lease", () => {
    const { leases, engine, at } = createTransactions();
    const code = (...args: Parameters<typeof putOf>): string =>
      codeOf(() => assertPuttable(putOf(...args), engine, leases));
    assert.equal(code("a", "", { lease: 9n, ignoreValue: true }), "leaseNotFound");
    assert.equal(code("a", "", { lease: 1n, ignoreValue: true }), "keyNotFound");
    assert.equal(code("a", "", { ignoreLease: true }), "keyNotFound");
    assert.equal(code("a", "", { prevKv: true }), "none");
    at(1).put(putOf("a"));
    assert.equal(code("a", "", { lease: 1n, ignoreValue: true }), "none");
  });
});
