import assert from "node:assert/strict";
import { ByteSemaphore } from "../../../../src/server/util/byte-semaphore.ts";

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

  it("does not keep cancelled callers while no bytes are released", async () => {
    const budget = new ByteSemaphore(100);
    await budget.acquire(100);
    const patient = budget.acquire(100);
    let waitingCount = 0;
    for (let i = 0; i < 1_000; i++) {
      const call = { isCancelled: false };
      waitingCount++;
      void budget.acquire(1, call).then((isGranted) => (waitingCount -= isGranted ? 0 : 1));
      call.isCancelled = true;
    }
    await new Promise((resolve) => setImmediate(resolve));
    assert.ok(waitingCount <= 16, `${waitingCount} cancelled callers are still queued`);
    budget.release(100);
    assert.equal(await patient, true);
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
