import assert from "node:assert/strict";
import { Pending } from "../../../../src/server/util/pending.ts";

/** Registers a listener and returns the array in which it records values and errors. */
function record<T>(pending: Pending<T>): unknown[] {
  const outcomes: unknown[] = [];
  pending.listen({ onValue: (value) => outcomes.push(value), onError: (error) => outcomes.push(error) });
  return outcomes;
}

describe("Pending (a promise-like result with one synchronous listener)", () => {
  it("calls its listener synchronously, whether the listener is added before or after the result is settled", () => {
    const error = new Error("no");
    for (const isEarly of [false, true]) {
      const [resolved, failed] = [new Pending<number>(), new Pending<number>()];
      const end = (): void => {
        resolved.resolve(7);
        failed.reject(error);
      };
      if (isEarly) end();
      const outcomes = [record(resolved), record(failed)];
      if (!isEarly) {
        assert.deepEqual(outcomes, [[], []]);
        end();
      }
      assert.deepEqual(outcomes, [[7], [error]]);
    }
  });

  it("ignores resolve() and reject() after it has settled", () => {
    const pending = new Pending<number>();
    const outcomes = record(pending);
    pending.resolve(1);
    pending.resolve(2);
    pending.reject(new Error("late"));
    assert.deepEqual(outcomes, [1]);
  });

  it("throws if a second listener is registered", () => {
    const pending = new Pending<number>();
    record(pending);
    assert.throws(() => record(pending), { name: "AssertionError" });
  });

  it("transforms its value with map(), whether map() is called before or after resolve()", () => {
    for (const isEarly of [false, true]) {
      const pending = new Pending<number>();
      if (isEarly) pending.resolve(7);
      const outcomes = record(pending.map((value) => `${value}`));
      pending.resolve(7);
      assert.deepEqual(outcomes, ["7"]);
    }
  });

  it("fails if the map() function throws, and does not call that function for an error", () => {
    const error = new Error("not to be converted");
    const fail = (): never => {
      throw error;
    };
    const pending = new Pending<number>();
    const outcomes = record(pending.map(fail));
    pending.resolve(7);
    assert.deepEqual(outcomes, [error]);
    const other = new Error("refused");
    const rejected = new Pending<number>();
    const otherOutcomes = record(rejected.map(fail));
    rejected.reject(other);
    assert.deepEqual(otherOutcomes, [other]);
  });

  it("can be awaited, and raises no unhandled rejection if it fails without a listener", async () => {
    const [resolved, failed] = [new Pending<number>(), new Pending<number>()];
    setImmediate(() => resolved.resolve(7));
    assert.equal(await resolved, 7);
    failed.reject(new Error("no"));
    await new Promise((resolve) => setImmediate(resolve));
    await assert.rejects(failed.promise(), /no/);
  });
});
