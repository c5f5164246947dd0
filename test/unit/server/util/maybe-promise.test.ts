import assert from "node:assert/strict";
import { andThen, flatMap } from "../../../../src/server/util/maybe-promise.ts";

describe("andThen", () => {
  it("runs its callback synchronously if given a plain value, and asynchronously if given a promise", async () => {
    assert.equal(
      andThen(1, (value) => value + 1),
      2,
    );
    const later = andThen(Promise.resolve(1), (value) => value + 1);
    assert.ok(later instanceof Promise);
    assert.equal(await later, 2);
    await assert.rejects(async () => andThen(Promise.reject(new Error("no")), () => 1), /no/);
  });
});

describe("flatMap over a synchronous or asynchronous iterable", () => {
  const twice = (item: number): number[] => [item, item];

  it("maps a synchronous iterable in order, and then appends the items that its end callback returns", () => {
    const items = flatMap([1, 2], twice, () => [9]);
    assert.deepEqual([...(items as Iterable<number>)], [1, 1, 2, 2, 9]);
  });

  it("returns an async iterable if its input is an async iterable", async () => {
    const items = flatMap(later([1, 2]), twice, () => [9]);
    assert.ok(!(Symbol.iterator in items));
    const seen: number[] = [];
    for await (const item of items) seen.push(item);
    assert.deepEqual(seen, [1, 1, 2, 2, 9]);
  });

  it("closes the input iterator if the consumer stops iterating early", async () => {
    for (const source of [now, later]) {
      let isOver = false;
      for await (const _ of flatMap(
        source([1, 2], () => (isOver = true)),
        twice,
        () => [],
      ))
        break;
      assert.equal(isOver, true);
    }
  });
});

function* now(items: number[], onEnd = () => {}): Generator<number> {
  try {
    yield* items;
  } finally {
    onEnd();
  }
}

async function* later(items: number[], onEnd = () => {}): AsyncGenerator<number> {
  yield* now(items, onEnd);
}
