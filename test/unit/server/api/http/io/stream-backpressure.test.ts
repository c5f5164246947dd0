import assert from "node:assert/strict";
import { StreamBackpressure } from "../../../../../../src/server/api/http/io/stream-backpressure.ts";
import { costBytes } from "../../../../../../src/server/api/memory/client-account.ts";
import { SimClock } from "../../../../../simulation/environment/clock.ts";
import { createMemory, openAccount } from "../../../../../support/client-memory.ts";
import { FakeResponse } from "../fake-response.ts";

describe("Backpressure on streamed HTTP responses", () => {
  it("counts data as unread until the client reads it or disconnects", () => {
    const account = openAccount(createMemory(new SimClock()));
    const res = new FakeResponse();
    const stream = new StreamBackpressure(res.asResponse, account);
    stream.write(Buffer.alloc(1_000));
    stream.write(Buffer.alloc(500));
    assert.deepEqual(
      [stream.bytes, stream.messages, account.unreadBytes],
      [1_500, 2, 1_500 + 2 * costBytes.chunk],
    );
    res.read();
    assert.deepEqual([stream.bytes, stream.messages, account.unreadBytes], [0, 0, 0]);
    stream.write(Buffer.alloc(700));
    res.destroy();
    assert.equal(account.unreadBytes, 0);
  });
});
