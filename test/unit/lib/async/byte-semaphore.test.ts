import assert from "node:assert/strict";
import { ByteSemaphore } from "../../../../src/lib/async/byte-semaphore.ts";

describe("ByteSemaphore", () => {
  it("makes callers wait in arrival order until the bytes they ask for are available", async () => {
    const budget = new ByteSemaphore(100);
    const given: string[] = [];
    const take = (name: string, bytes: number) => void budget.acquire(bytes).then(() => given.push(name));
    const settled = () => new Promise((resolve) => setImmediate(resolve));
    take("a", 60);
    take("b", 60);
    take("c", 10);
    await settled();
    assert.deepEqual(given, ["a"]);
    budget.release(30);
    await settled();
    assert.deepEqual(given, ["a", "b", "c"]);
    assert.equal(budget.acquiredBytes, 100);
  });

  it("lets a caller acquire more bytes than the limit if no other bytes are acquired", async () => {
    const budget = new ByteSemaphore(100);
    await budget.acquire(500);
    const next = budget.acquire(1);
    budget.release(500);
    await next;
    assert.equal(budget.acquiredBytes, 1);
  });
});
