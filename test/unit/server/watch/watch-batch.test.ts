import { strict as assert } from "node:assert";
import { RecordEvents } from "../../../../src/server/mvcc/index.ts";
import { WatchBatch } from "../../../../src/server/watch/watch-batch.ts";
import { ModelSource } from "./watch-fixture.ts";

describe("A batch of watch events", () => {
  it("stores an event only once if it is added twice in a row, and can list its events without those of the newest revision", () => {
    const source = new ModelSource();
    const eventOf = (key: string) =>
      source
        .apply([{ kind: "put", key, value: "12345" }])
        .map((record) => new RecordEvents(record).plain())[0]!;
    const [first, second] = [eventOf("a"), eventOf("bc")];
    const batch = new WatchBatch<string>(2);
    for (const event of [first, first, second, second]) batch.add(event);
    assert.deepEqual(batch.events, [first, second]);
    assert.deepEqual([batch.revisionCount, batch.lastRevision, batch.sizeBytes], [2, 3, 13]);
    assert.ok(batch.memoryBytes > batch.sizeBytes);
    assert.deepEqual(batch.eventsBeforeLastRevision(), [first]);
  });
});
