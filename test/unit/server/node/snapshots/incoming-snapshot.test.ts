import assert from "node:assert/strict";
import { IncomingSnapshot } from "../../../../../src/server/node/snapshots/incoming-snapshot.ts";

const never = new Promise<never>(() => {});

async function* sender(...bytes: number[]): AsyncGenerator<Uint8Array> {
  for (const byte of bytes) yield Uint8Array.of(byte);
  await never;
}

describe("Receiving a Raft snapshot", () => {
  it("fails and closes the stream once the member no longer needs the snapshot", async () => {
    let isNeeded = true;
    let hasLeft = false;
    async function* chunks(): AsyncGenerator<Uint8Array> {
      try {
        yield* sender(1, 2, 3);
      } finally {
        hasLeft = true;
      }
    }
    const taken: Uint8Array[] = [];
    const reading = async (): Promise<void> => {
      for await (const chunk of new IncomingSnapshot(2, () => isNeeded).chunks(chunks())) {
        taken.push(chunk);
        isNeeded = taken.length < 2;
      }
    };
    await assert.rejects(reading(), /has caught up from the log/);
    assert.deepEqual(taken, [Uint8Array.of(1), Uint8Array.of(2)]);
    assert.equal(hasLeft, true);
  });

  it("aborts a pending read on cancel(), which resolves only after the receiver has cleaned up", async () => {
    const incoming = new IncomingSnapshot(2, () => true);
    const chunks = incoming.chunks(sender(1));
    assert.deepEqual((await chunks.next()).value, Uint8Array.of(1));
    const next = chunks.next();
    let isOver = false;
    const over = incoming.cancel().then(() => {
      isOver = true;
    });
    await assert.rejects(next, /has a new leader/);
    assert.equal(isOver, false, "cancel() must wait while the temporary file may still be removed");
    incoming.end();
    await over;
  });

  it("cancel() between two chunks aborts the next read without waiting for the sender", async () => {
    const incoming = new IncomingSnapshot(2, () => true);
    const chunks = incoming.chunks(sender(1));
    await chunks.next();
    void incoming.cancel();
    await assert.rejects(chunks.next(), /has a new leader/);
  });

  it("propagates an error from the source", async () => {
    async function* broken(): AsyncGenerator<Uint8Array> {
      yield Uint8Array.of(1);
      throw new Error("cut short");
    }
    const chunks = new IncomingSnapshot(2, () => true).chunks(broken());
    await chunks.next();
    await assert.rejects(chunks.next(), /cut short/);
  });
});
