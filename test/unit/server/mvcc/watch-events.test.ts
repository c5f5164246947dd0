import { strict as assert } from "node:assert";
import { RecordEvents } from "../../../../src/server/mvcc/watch-events.ts";
import { bytes, ModelSource } from "../watch/watch-fixture.ts";

describe("Building the watch event for a change to a key", () => {
  it("caches both variants of the event, with and without prev_kv", () => {
    const source = new ModelSource();
    source.apply([{ kind: "put", key: "a" }]);
    const [record] = source.apply([{ kind: "put", key: "a" }]);
    const events = new RecordEvents(record!);
    assert.equal(events.plain(), events.plain());
    assert.equal(events.withPrevious(source), events.withPrevious(source));
    assert.equal(events.plain().event.prevKv, undefined);
    assert.equal(events.withPrevious(source).event.prevKv?.modRevision, 2);
    assert.equal(events.plain().encoded, undefined);
  });

  it("returns the same event object with and without prev_kv if the key has no previous value", () => {
    const source = new ModelSource();
    const [record] = source.apply([{ kind: "put", key: "a" }]);
    const events = new RecordEvents(record!);
    assert.equal(events.withPrevious(source), events.plain());
  });

  it("sets prev_kv of a delete event to the key's last value", () => {
    const source = new ModelSource();
    source.apply([{ kind: "put", key: "a", value: "last" }]);
    const [record] = source.apply([{ kind: "delete", key: "a" }]);
    assert.equal(new RecordEvents(record!).withPrevious(source).event.prevKv?.value, "last");
  });

  it("omits prev_kv if the previous value is compacted, even if it has not been physically removed yet", () => {
    const source = new ModelSource();
    source.apply([{ kind: "put", key: "a" }]);
    const [record] = source.apply([{ kind: "put", key: "a" }]);
    source.compactRevision = 3;
    assert.notEqual(source.at(bytes("a"), 2), undefined);
    assert.equal(new RecordEvents(record!).withPrevious(source).event.prevKv, undefined);
  });
});
