import assert from "node:assert/strict";
import { IncomingSnapshot } from "../../../../../src/server/node/snapshots/incoming-snapshot.ts";

const never = new Promise<never>(() => {});

async function* sender(...bytes: number[]): AsyncGenerator<Uint8Array> {
  for (const byte of bytes) yield Uint8Array.of(byte);
  await never;
}

describe("IncomingSnapshot", () => {
  it("passes on what comes until it is not needed any more, and lets go of its sender", async () => {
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
    await assert.rejects(reading(), /has caught up by the log/);
    assert.deepEqual(taken, [Uint8Array.of(1), Uint8Array.of(2)]);
    assert.equal(hasLeft, true);
  });

  it("gives way while its sender is silent, and is over when its end is told", async () => {
    const reception = new IncomingSnapshot(2, () => true);
    const chunks = reception.chunks(sender(1));
    assert.deepEqual((await chunks.next()).value, Uint8Array.of(1));
    const next = chunks.next();
    let isOver = false;
    const over = reception.cancel().then(() => {
      isOver = true;
    });
    await assert.rejects(next, /has another leader/);
    assert.equal(isOver, false, "its draft may still be removed");
    reception.end();
    await over;
  });

  it("gives way while what came is being written, though its sender is silent then", async () => {
    const reception = new IncomingSnapshot(2, () => true);
    const chunks = reception.chunks(sender(1));
    await chunks.next();
    void reception.cancel();
    await assert.rejects(chunks.next(), /has another leader/);
  });

  it("fails as its sender does", async () => {
    async function* broken(): AsyncGenerator<Uint8Array> {
      yield Uint8Array.of(1);
      throw new Error("cut short");
    }
    const chunks = new IncomingSnapshot(2, () => true).chunks(broken());
    await chunks.next();
    await assert.rejects(chunks.next(), /cut short/);
  });
});
