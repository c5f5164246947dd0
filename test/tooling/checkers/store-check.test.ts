import assert from "node:assert/strict";
import * as fc from "fast-check";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import type { ModelRequest, ModelResponse, Operation, WriteOrRead } from "../../support/checkers/history.ts";
import { checkStoreHistory, type StoreHistory } from "../../support/checkers/store-check.ts";
import { errorText } from "../../support/checkers/store-state.ts";
import { describeViolations } from "../../support/checkers/violation.ts";
import { type LegalHistory, legalHistory } from "./legal-history.ts";

const put = (key: string, value: string, lease = ""): ModelRequest => ({
  kind: "txn",
  compares: [],
  success: [{ kind: "put", key, value, lease }],
  failure: [],
});
const remove = (key: string): ModelRequest => ({
  kind: "txn",
  compares: [],
  success: [{ kind: "delete", key, rangeEnd: "" }],
  failure: [],
});
const wrote = (revision: number): ModelResponse => ({
  kind: "txn",
  revision,
  succeeded: true,
  results: [{ kind: "put" }],
});
const deleted = (revision: number, count = 1): ModelResponse => ({
  kind: "txn",
  revision,
  succeeded: true,
  results: [{ kind: "delete", deleted: count }],
});
const read = (key: string): ModelRequest => ({ kind: "range", key, rangeEnd: "", revision: 0 });
const saw = (revision: number, ...kvs: [string, string, number, number?, number?][]): ModelResponse => ({
  kind: "range",
  revision,
  kvs: kvs.map(([key, value, modRevision, createRevision = modRevision, version = 1]) => ({
    key,
    value,
    createRevision,
    modRevision,
    version,
    lease: "",
  })),
});
/** One operation: call time, return time, request and response. */
type Row = readonly [number, number, ModelRequest, ModelResponse | undefined];
const never = Number.POSITIVE_INFINITY;
const history = (...rows: Row[]): Operation[] =>
  rows.map(([callMs, returnMs, request, response], client) => ({
    client,
    callMs,
    returnMs,
    request,
    response,
  }));
const kindOf = (operations: readonly Operation[], rest: Partial<StoreHistory> = {}): string =>
  checkStoreHistory({ operations, ...rest }).kind;

describe("The linearizability checker for key-value histories", () => {
  it("accepts sequential writes and reads", () => {
    const operations = history(
      [0, 1, put("a", "x"), wrote(2)],
      [2, 3, read("a"), saw(2, ["a", "x", 2])],
      [4, 5, put("a", "y"), wrote(3)],
      [6, 7, read("a"), saw(3, ["a", "y", 3, 2, 2])],
      [8, 9, remove("a"), deleted(4)],
      [10, 11, remove("a"), deleted(4, 0)],
    );
    assert.equal(kindOf(operations), "linearizable");
  });

  const violations: Record<string, Operation[]> = {
    "a stale read": history(
      [0, 1, put("a", "x"), wrote(2)],
      [2, 3, put("a", "y"), wrote(3)],
      [4, 5, read("a"), saw(2, ["a", "x", 2])],
    ),
    "a read that saw an old value under a new revision": history(
      [0, 1, put("a", "x"), wrote(2)],
      [2, 3, put("a", "y"), wrote(3)],
      [4, 5, read("a"), saw(3, ["a", "x", 2])],
    ),
    "a revision that was given to two writes": history(
      [0, 1, put("a", "x"), wrote(2)],
      [0, 1, put("b", "y"), wrote(2)],
    ),
    "an acknowledged write that is lost": history([0, 1, put("a", "x"), wrote(2)], [2, 3, read("a"), saw(2)]),
    "a write that was applied twice": history(
      [0, 1, put("a", "x"), wrote(2)],
      [2, 3, read("a"), saw(3, ["a", "x", 3, 2, 2])],
    ),
    "revisions that go backward": history([0, 1, put("a", "x"), wrote(3)], [2, 3, put("b", "y"), wrote(2)]),
    "a delete that reports deleting a nonexistent key": history([0, 1, remove("a"), deleted(2)]),
    "a true comparison that is reported as false": history(
      [0, 1, put("a", "x"), wrote(2)],
      [
        2,
        3,
        {
          kind: "txn",
          compares: [{ key: "a", target: "modRevision", equals: 2 }],
          success: [],
          failure: [],
        },
        { kind: "txn", revision: 2, succeeded: false, results: [] },
      ],
    ),
    "a live lease that is reported as not found": history(
      [0, 1, { kind: "leaseGrant", lease: "1", ttlSeconds: 100 }, { kind: "done", revision: 1 }],
      [2, 3, put("a", "x", "1"), { kind: "rejected", error: errorText.leaseNotFound }],
    ),
    "a put that succeeds with a revoked lease": history(
      [0, 1, { kind: "leaseGrant", lease: "1", ttlSeconds: 100 }, { kind: "done", revision: 1 }],
      [2, 3, { kind: "leaseRevoke", lease: "1" }, { kind: "done", revision: 1 }],
      [4, 5, put("a", "x", "1"), wrote(2)],
    ),
    "a compaction error without a compaction": history(
      [0, 1, put("a", "x"), wrote(2)],
      [
        2,
        3,
        { ...read("a"), kind: "range", key: "a", rangeEnd: "", revision: 1 },
        { kind: "rejected", error: errorText.compacted },
      ],
    ),
    "a compacted revision that can be read": history(
      [0, 1, put("a", "x"), wrote(2)],
      [2, 3, put("a", "y"), wrote(3)],
      [4, 5, { kind: "compaction", revision: 3 }, { kind: "done", revision: 3 }],
      [6, 7, { kind: "range", key: "a", rangeEnd: "", revision: 2 }, saw(3, ["a", "x", 2])],
    ),
    "a future-revision error for an existing revision": history(
      [0, 1, put("a", "x"), wrote(2)],
      [
        2,
        3,
        { kind: "range", key: "a", rangeEnd: "", revision: 2 },
        { kind: "rejected", error: errorText.futureRevision },
      ],
    ),
    "a historical read that returns data from another revision": history(
      [0, 1, put("a", "x"), wrote(2)],
      [2, 3, put("a", "y"), wrote(3)],
      [4, 5, { kind: "range", key: "a", rangeEnd: "", revision: 2 }, saw(3, ["a", "y", 3, 2, 2])],
    ),
  };
  for (const [what, operations] of Object.entries(violations)) {
    it(`detects ${what}`, () => {
      assert.equal(kindOf(operations), "violation");
    });
  }

  it("detects a serializable read of a state that never existed", () => {
    const operations = history([0, 1, put("a", "x"), wrote(2)]);
    const seen = { client: 1, callMs: 2, returnMs: 3, key: "a", rangeEnd: "", revision: 2, kvs: [] };
    assert.equal(kindOf(operations, { serializable: [{ ...seen, revision: 1 }] }), "linearizable");
    assert.equal(kindOf(operations, { serializable: [seen] }), "violation");
  });

  it("treats a write with an unknown outcome as applied if a later read returns its value", () => {
    const operations = history(
      [0, never, put("a", "x"), undefined],
      [0, 1, put("b", "y"), wrote(2)],
      [5, 6, put("b", "z"), wrote(4)],
      [7, 8, read("a"), saw(4, ["a", "x", 3])],
    );
    assert.equal(kindOf(operations), "linearizable");
    const early = operations.map((op, i) => (i === 0 ? { ...op, callMs: 6.5 } : op));
    assert.equal(kindOf(early), "violation");
  });

  it("accepts a history in which either of two unacknowledged deletes could explain a gap in the revisions", () => {
    const operations = history(
      [0, 1, put("a", "x"), wrote(2)],
      [2, never, remove("a"), undefined],
      [2, never, remove("b"), undefined],
      [4, 5, put("b", "y"), wrote(4)],
      [6, 7, read("a"), saw(4)],
    );
    assert.equal(kindOf(operations), "linearizable");
    assert.equal(kindOf(operations.filter((_, i) => i !== 1)), "violation");
  });

  it("accepts a history in which an unacknowledged delete, not a later lease revocation, removed the keys", () => {
    const removeAll: WriteOrRead = { kind: "delete", key: "a", rangeEnd: "\0" };
    const operations = history(
      [0, 1, { kind: "leaseGrant", lease: "1", ttlSeconds: 1000 }, { kind: "done", revision: 1 }],
      [2, 3, put("a", "x"), wrote(2)],
      [4, 5, put("b", "y", "1"), wrote(3)],
      [6, never, { kind: "txn", compares: [], success: [removeAll], failure: [] }, undefined],
      [8, 9, read("a"), saw(4)],
      [10, 11, { kind: "leaseRevoke", lease: "1" }, { kind: "done", revision: 4 }],
    );
    assert.equal(kindOf(operations), "linearizable");
    assert.equal(kindOf(operations.filter((_, i) => i !== 3)), "violation");
  });

  it("accepts a lease expiry that deletes the lease's key in a new revision", () => {
    const leased = (key: string, value: string, revision: number): ModelResponse => ({
      kind: "range",
      revision,
      kvs: [{ key, value, createRevision: 2, modRevision: 2, version: 1, lease: "1" }],
    });
    const operations = history(
      [0, 1, { kind: "leaseGrant", lease: "1", ttlSeconds: 1 }, { kind: "done", revision: 1 }],
      [2, 3, put("a", "x", "1"), wrote(2)],
      [4, 5, read("a"), leased("a", "x", 2)],
      [3000, 3001, read("a"), saw(3)],
    );
    assert.equal(kindOf(operations), "linearizable");
  });

  const size = fc.record({
    seed: fc.integer(),
    operations: fc.integer({ min: 1, max: 60 }),
    clients: fc.integer({ min: 1, max: 6 }),
  });

  it("reports no violation for random correct histories, whether or not it is told which changes each revision made", async function () {
    // This takes nine seconds on a slow machine, and CI runs two files at a time.
    this.timeout(120_000);
    await fc.assert(
      fc.property(size, ({ seed, ...rest }) => {
        const { log, ...seen } = legalHistory(seed, rest);
        const withLog = checkStoreHistory({ ...seen, log });
        assert.equal(withLog.kind, "linearizable", describeViolations(withLog.violations));
        const without = checkStoreHistory(seen);
        assert.notEqual(without.kind, "violation", describeViolations(without.violations));
      }),
      // The examples cover three cases. In the first, a delete and a revoke, both with unknown outcomes,
      // could have created a revision. The second is the same, but only the delete could have created a later
      // revision. In the third, a revision that a completed revoke could have created was observed before
      // that revoke.
      {
        numRuns: 300,
        examples: [
          [{ seed: -1_374_979_311, operations: 49, clients: 3 }],
          [{ seed: 1_114_069_534, operations: 52, clients: 5 }],
          [{ seed: 134_931_841, operations: 54, clients: 6 }],
        ],
      },
    );
  });

  const breakages: Record<string, (history: LegalHistory, prng: Prng) => boolean> = {
    "a put that reports the wrong revision": ({ operations }, prng) =>
      change(operations, prng, ({ response }) =>
        response?.kind === "txn" && response.results.some(({ kind }) => kind === "put")
          ? { ...response, revision: response.revision + 1 + prng.below(3) }
          : undefined,
      ),
    "a write that is missing from the log": ({ log }, prng) => {
      // Keep the last revision, because it may come from an unobserved write with an unknown outcome.
      if (log.length < 2) return false;
      log.splice(prng.below(log.length - 1), 1);
      return true;
    },
    "a write applied twice": ({ log }, prng) => {
      const made = log[prng.below(log.length)];
      if (made === undefined || made.events.some(({ type }) => type === "delete")) return false;
      log.push({
        revision: log.length + 2,
        events: made.events.map((event) => ({
          ...event,
          kv: { ...event.kv, modRevision: log.length + 2, version: event.kv.version + 1 },
        })),
      });
      return true;
    },
    "a read that misses a key": ({ operations }, prng) =>
      change(operations, prng, ({ response }) =>
        response?.kind === "range" && response.kvs.length > 0
          ? { ...response, kvs: response.kvs.slice(1) }
          : undefined,
      ),
    "a serializable read that misses a key": ({ serializable }, prng) => {
      const at = prng.below(serializable.length);
      const read = serializable[at];
      if (read === undefined || read.kvs.length === 0) return false;
      serializable[at] = { ...read, kvs: read.kvs.slice(1) };
      return true;
    },
  };
  for (const [what, inject] of Object.entries(breakages)) {
    it(`detects ${what} in random histories`, async () => {
      await fc.assert(
        fc.property(size, ({ seed, ...rest }) => {
          const history = legalHistory(seed, rest);
          if (!inject(history, createPrng(seed))) return;
          assert.equal(checkStoreHistory(history).kind, "violation");
        }),
        { numRuns: 200 },
      );
    });
  }

  it("detects a violation of real-time order in random histories", async () => {
    await fc.assert(
      fc.property(size, ({ seed, ...rest }) => {
        const { operations, log } = legalHistory(seed, rest);
        const reads = operations.filter(
          ({ request, response }) => request.kind === "range" && response?.kind === "range",
        );
        const read = reads[0];
        const write = operations.find(
          ({ response }) => response?.kind === "txn" && revisionOf(response) > revisionOf(read?.response),
        );
        if (read === undefined || write === undefined) return;
        const lateMs = Math.max(...operations.map((op) => op.callMs)) + 1000;
        operations[operations.indexOf(read)] = { ...read, callMs: lateMs, returnMs: lateMs + 1 };
        assert.equal(checkStoreHistory({ operations, log }).kind, "violation");
      }),
      // In this example, the last operation to return is a revoke that may or may not have created the last
      // revision.
      { numRuns: 200, examples: [[{ seed: 774_453_739, operations: 55, clients: 4 }]] },
    );
  });
});

function revisionOf(response: ModelResponse | undefined): number {
  return response === undefined || response.kind === "rejected" ? 0 : response.revision;
}

/**
 * Replaces the response of one random operation for which `changed` returns a replacement. Returns false if
 * it finds none.
 */
function change(
  operations: Operation[],
  prng: Prng,
  changed: (operation: Operation) => ModelResponse | undefined,
): boolean {
  for (let tries = 0; tries < 20; tries++) {
    const at = prng.below(operations.length);
    const response = changed(operations[at]!);
    if (response === undefined) continue;
    operations[at] = { ...operations[at]!, response };
    return true;
  }
  return false;
}
