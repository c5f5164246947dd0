import assert from "node:assert/strict";
import type { Compare, RequestOp, TxnRequest, TxnResponse } from "../../../../src/codec/index.ts";
import { type ByteString, EMPTY } from "../../../../src/lib/bytes.ts";
import type { Command, StateMachine } from "../../../../src/server/state/index.ts";
import { createState, digestOf } from "../../../simulation/members/state-member.ts";

const KEYS = 1_200;
const bytes = (text: string): ByteString => text as ByteString;
const times = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item);

function put(key: string): RequestOp & { case: "put" } {
  const rest = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  return { case: "put", request: { key: bytes(key), value: EMPTY, ...rest } };
}

function range(key: string, rangeEnd: string): RequestOp {
  const unfiltered = { minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 };
  const plain = { limit: 0, revision: 0, sortOrder: 0, sortTarget: 0, serializable: false };
  const request = { key: bytes(key), rangeEnd: bytes(rangeEnd), keysOnly: false, countOnly: false };
  return { case: "range", request: { ...request, ...plain, ...unfiltered } };
}

/** A comparison that succeeds: no key from k to l has a lease. */
const unleased: Compare = {
  result: 0,
  target: 4,
  key: bytes("k"),
  rangeEnd: bytes("l"),
  union: { case: "lease", value: 0n },
};

function txn(request: Partial<TxnRequest>): Command & { kind: "txn" } {
  return { kind: "txn", request: { compare: [], success: [], failure: [], ...request } };
}

/**
 * Returns a transaction that a malicious client might send: one put and 30 nested copies of `inner`, each of
 * which scans all keys many times.
 */
const nested = (inner: Partial<TxnRequest>): Command =>
  txn({ success: [put("x"), ...times(30, { case: "txn" as const, request: txn(inner).request })] });
const compares = nested({ compare: times(30, unleased) });
const ranges = nested({ success: times(30, range("k", "l")) });

/** Creates a state with `KEYS` keys, and counts how often it yields to the event loop. */
function createFilled(): { readonly state: StateMachine; readonly iterations: () => number } {
  let iterations = 0;
  const yieldControl = (): Promise<void> => {
    iterations++;
    return new Promise((resolve) => setImmediate(resolve));
  };
  const state = createState({ yieldControl });
  for (let i = 0; i < KEYS; i++) state.apply({ kind: "put", request: put(`k${i}`).request });
  return { state, iterations: () => iterations };
}

describe("Transactions that access very many keys", () => {
  it("are rejected without changing any data, even on a member that has no client waiting for the result", async () => {
    const { state } = createFilled();
    const before = await digestOf(state);
    for (const command of [compares, ranges]) {
      assert.throws(() => state.apply(command, true), { code: "txnKeysTooMany" });
      assert.throws(() => state.apply(command, false), { code: "txnKeysTooMany" });
    }
    assert.equal(await digestOf(state), before);
  });

  it("perform their writes but skip their range reads on a member that has no client waiting for the result", async () => {
    const [waiting, following] = [createFilled(), createFilled()];
    const affordable = nested({ success: times(5, range("k", "l")) });
    await waiting.state.apply(affordable, true);
    const result = following.state.apply(affordable, false);
    assert.ok(!(result instanceof Promise), "the transaction must complete synchronously");
    const [, inner] = (result as TxnResponse).responses;
    assert.ok(inner?.case === "txn" && inner.response.responses.length === 0);
    assert.equal(following.iterations(), 0);
    assert.equal(await digestOf(following.state), await digestOf(waiting.state));
  });
});
