import assert from "node:assert/strict";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { memberStateOver } from "../../../simulation/members/state-member.ts";
import { bytes, putOf, rangeOf, yieldControl } from "../mvcc/store-fixture.ts";

describe("A member's on-disk state machine (openDurableState)", () => {
  it("finishes a compaction within a minute once the long read that blocked the compaction ends", async () => {
    const clock = new SimClock();
    const readEnds = Promise.withResolvers<void>();
    let isReadBeginning = false;
    const delay = async (operation: string): Promise<void> => {
      if (operation !== "next" || !isReadBeginning) return;
      isReadBeginning = false;
      await readEnds.promise;
    };
    const database = new SimDiskDatabase({ seed: 1, delay });
    const { state } = await memberStateOver(database, clock, (error) => assert.fail(error));
    const { store } = state;
    let isFinished = false;
    const pass = async (seconds: number): Promise<void> => {
      for (let passed = 0; passed < seconds && !isFinished; passed++) {
        clock.advance(1_000);
        for (let iteration = 0; iteration < 10; iteration++) {
          await yieldControl();
          clock.runDeferred();
        }
      }
    };
    for (let i = 0; i < 500; i++) {
      await state.loader?.load([{ kind: "key", key: bytes("k"), revision: undefined }]);
      store.put(putOf("k", `${i}`));
    }
    isReadBeginning = true;
    const reading = store.range(rangeOf("k", { rangeEnd: "l", revision: 100, countOnly: true }));
    store.compact(store.currentRevision);
    void store.compactionFinished().then(() => {
      isFinished = true;
    });
    await pass(300);
    assert.equal(isFinished, false, "the compaction waits for the read");
    readEnds.resolve();
    await reading;
    await pass(60);
    assert.equal(isFinished, true, "the compaction finishes within a minute");
  });

  it("reopens at the previous applied index if it was closed after a command failed halfway", async () => {
    const clock = new SimClock();
    const database = new SimDiskDatabase({ seed: 1 });
    const { state, durable, close } = await memberStateOver(database, clock, (error) => assert.fail(error));
    state.beginEntry({ index: 1, term: 1 });
    state.store.onCommit(() => {
      throw new Error("a bug");
    });
    await durable?.sync();
    state.beginEntry({ index: 2, term: 1 });
    const command = { kind: "put", request: putOf("k", "v") } as const;
    await state.loader?.load(state.prefetchRequests(command));
    assert.throws(() => state.apply(command), /a bug/);
    await close();
    const again = await memberStateOver(database.reboot("clean", { seed: 2 }), clock, () => {});
    assert.equal(again.state.appliedIndex, 1);
  });
});
