import assert from "node:assert/strict";
import { inBatches } from "../../../src/plan/batches.ts";

const failureOf = () => ({ kind: "other", isUnknown: false }) as const;

describe("Sending items in batches", () => {
  it("reads the next batch while one is in flight, and never sends two", async () => {
    let onRead = () => {};
    let readCount = 0;
    function* items() {
      while (readCount < 10) {
        onRead();
        yield readCount++;
      }
    }
    const events = [];
    const send = async (batch) => {
      events.push(`send ${batch}`);
      const nextEnd = Math.min(10, batch.at(-1) + 4);
      while (readCount < nextEnd) await new Promise((resolve) => (onRead = resolve));
      assert.ok(readCount <= nextEnd + 1, `${readCount} items were read`);
      events.push("done");
    };
    await inBatches(failureOf, items(), () => 1, send, 3);
    const expected = ["0,1,2", "3,4,5", "6,7,8", "9"].flatMap((batch) => [`send ${batch}`, "done"]);
    assert.deepEqual(events, expected);
  });

  it("lets the batch in flight finish if the next one cannot be read", async () => {
    const failed = Promise.withResolvers();
    function* items() {
      yield* [0, 1, 2, 3];
      failed.resolve();
      throw new Error("the temporary file is gone");
    }
    const finished = [];
    const send = async (batch) => {
      await failed.promise;
      finished.push(batch);
    };
    await assert.rejects(
      inBatches(failureOf, items(), () => 1, send, 3),
      /temporary file is gone/,
    );
    assert.deepEqual(finished, [[0, 1, 2]]);
  });
});
