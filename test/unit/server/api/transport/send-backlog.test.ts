import assert from "node:assert/strict";
import { SendBacklog } from "../../../../../src/server/api/transport/send-backlog.ts";
import { sendQueueLimits } from "../../../../../src/server/api/transport/transport.ts";

const { bytesMax, messagesMax } = sendQueueLimits;

function backlog(): { backlog: SendBacklog; drains: () => number } {
  let drains = 0;
  const made = new SendBacklog();
  made.onDrain = () => {
    drains++;
  };
  return { backlog: made, drains: () => drains };
}

describe("SendBacklog (counts a stream's unsent messages)", () => {
  it("accepts more messages until it reaches its byte limit or its message limit", () => {
    const { backlog: byBytes } = backlog();
    byBytes.add(bytesMax - 1);
    assert.equal(byBytes.hasCapacity(), true);
    byBytes.add(1);
    assert.equal(byBytes.hasCapacity(), false);
    const { backlog: byMessages } = backlog();
    for (let i = 0; i < messagesMax; i++) byMessages.add(0);
    assert.equal(byMessages.hasCapacity(), false);
  });

  it("calls the drain callback once when a full backlog shrinks to half of its byte limit", () => {
    const { backlog: queue, drains } = backlog();
    queue.add(bytesMax / 2);
    queue.remove(bytesMax / 2, false);
    assert.equal(drains(), 0);
    for (let i = 0; i < 4; i++) queue.add(bytesMax / 4);
    assert.equal(queue.hasCapacity(), false);
    queue.remove(bytesMax / 4, false);
    assert.equal(drains(), 0);
    queue.remove(bytesMax / 4, false);
    queue.remove(bytesMax / 4, false);
    assert.equal(drains(), 1);
    assert.deepEqual([queue.bytes, queue.messages], [bytesMax / 4, 1]);
  });

  it("does not call the drain callback after the stream has ended", () => {
    const { backlog: queue, drains } = backlog();
    queue.add(bytesMax);
    assert.equal(queue.hasCapacity(), false);
    queue.remove(bytesMax, true);
    assert.equal(drains(), 0);
    assert.deepEqual([queue.bytes, queue.messages], [0, 0]);
  });
});
