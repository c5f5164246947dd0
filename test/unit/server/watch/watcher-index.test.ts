import { strict as assert } from "node:assert";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { Watcher } from "../../../../src/server/watch/watcher.ts";
import { createWatchOptions } from "../../../../src/server/watch/watcher.ts";
import type { WatchGroup } from "../../../../src/server/watch/watcher-index.ts";
import { WatcherIndex } from "../../../../src/server/watch/watcher-index.ts";
import { bytes } from "./watch-fixture.ts";

function createWatcher(start: string, end: string): Watcher {
  return {
    id: 0,
    stream: { isFull: false, deliver() {}, park() {}, forget() {} },
    range: { start: bytes(start), end: bytes(end) },
    options: createWatchOptions({
      prevKv: false,
      isPutDropped: false,
      isDeleteDropped: false,
      fragment: false,
    }),
    startRevision: 0,
    progressNotify: false,
    state: "synced",
    nextRevision: 1,
    pin: undefined,
    batch: undefined,
    grantRevision: 0,
    hadEvents: false,
  };
}

function collect(index: WatcherIndex, key: string): WatchGroup[] {
  const found: WatchGroup[] = [];
  index.collect(bytes(key), found);
  return found;
}

describe("WatcherIndex", () => {
  it("groups the watchers of the same range", () => {
    const index = new WatcherIndex(createPrng(1));
    const watchers = [createWatcher("a", ""), createWatcher("a", ""), createWatcher("a", "c")];
    for (const watcher of watchers) index.add(watcher);
    assert.equal(index.size, 3);
    assert.deepEqual(
      collect(index, "a").map((group) => group.watchers.size),
      [2, 1],
    );
    assert.deepEqual(
      collect(index, "b").map((group) => [...group.watchers]),
      [[watchers[2]]],
    );
    assert.deepEqual(collect(index, "c"), []);
  });

  it("is empty once all watchers are removed, and ignores the removal of unknown watchers", () => {
    const index = new WatcherIndex(createPrng(1));
    const watchers = [createWatcher("a", ""), createWatcher("a", ""), createWatcher("a", "c")];
    for (const watcher of watchers) index.add(watcher);
    for (const watcher of watchers) index.remove(watcher);
    index.remove(watchers[0]!);
    index.remove(createWatcher("x", "y"));
    assert.equal(index.size, 0);
    assert.deepEqual(collect(index, "a"), []);
  });

  it("ignores the removal of a different watcher with the same range", () => {
    const index = new WatcherIndex(createPrng(1));
    index.add(createWatcher("a", ""));
    index.remove(createWatcher("a", ""));
    assert.equal(index.size, 1);
  });
});
