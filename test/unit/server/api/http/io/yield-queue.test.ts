import assert from "node:assert/strict";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import {
  requestYieldQueue,
  responseYieldQueue,
} from "../../../../../../src/server/api/http/io/yield-queue.ts";

describe("Work that asks for a turn of its own", () => {
  it("gets one after the other, and others are let in between them", async () => {
    const clock = new SystemClock();
    const seen: string[] = [];
    const works = ["a", "b", "c"].map((name) => requestYieldQueue.next(clock).then(() => seen.push(name)));
    const others = async () => {
      while (seen.length < 5) {
        await new Promise((resolve) => setImmediate(resolve));
        if (seen.at(-1) !== "-") seen.push("-");
      }
    };
    await Promise.all([...works, others()]);
    assert.match(seen.join(""), /a-+b-+c/);
  });

  it("waits with answers for no more than a few of the requests that wait, of however many clients", async () => {
    const clock = new SystemClock();
    let read = 0;
    const requests = Array.from({ length: 1_000 }, () => requestYieldQueue.next(clock).then(() => read++));
    for (let i = 0; i < 10; i++) await responseYieldQueue.next(clock);
    assert.ok(read < 20, `${read} requests were read before`);
    await Promise.all(requests);
  });
});
