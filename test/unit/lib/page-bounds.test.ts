import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { keyAfter, OPEN_END, prefixEnd } from "../../../src/lib/bytes.ts";
import { PageBounds } from "../../../src/lib/page-bounds.ts";

/** Lists sorted keys as a client does, and returns what it has read and what that has cost the server. */
function list(keys, { limit = 100, end = OPEN_END, timelineId = undefined, nextOf = keyAfter } = {}) {
  const indexOf = (key) => {
    let [low, high] = [0, keys.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (keys[middle] < key) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const result = { read: [], counted: 0, requests: 0, ends: new Set() };
  let start = "\0";
  const bounds = new PageBounds(start, end);
  for (let hasMore = true; hasMore;) {
    const from = indexOf(start);
    const count = (bounds.end === OPEN_END ? keys.length : indexOf(bounds.end)) - from;
    const page = keys.slice(from, from + Math.min(limit, count));
    result.read.push(...page);
    result.counted += count;
    result.requests++;
    result.ends.add(bounds.end);
    if (page.length > 0) start = nextOf(page.at(-1));
    const kvs = page.map((key) => ({ message: { key } }));
    hasMore = bounds.advance(
      { header: { timelineId }, kvs, count, more: count > limit },
      start,
      nextOf !== keyAfter,
    );
  }
  return result;
}

const KEY_COUNT = 200_000;
const keysOf = (name) => Array.from({ length: KEY_COUNT }, (_, index) => name(index)).sort();
const hash = (index, encoding) => createHash("md5").update(String(index)).digest(encoding);

describe("PageBounds", function () {
  this.timeout(30_000);
  const shapes = {
    numbered: (index) => `jobs/${index}`,
    hexadecimal: (index) => `/registry/events/${hash(index, "hex")}`,
    binary: (index) => `\xff${hash(index, "latin1")}`,
    nested: (index) => `tenant-${index % 500}/a/long/path/${index}`,
  };
  for (const [shape, name] of Object.entries(shapes)) {
    it(`reads each of many ${shape} keys once, with far less counting than a fixed end needs`, () => {
      const keys = keysOf(name);
      const { read, counted, requests } = list(keys);
      assert.ok(read.length === KEY_COUNT && read.every((key, index) => key === keys[index]));
      const pageCount = KEY_COUNT / 100;
      assert.ok(counted < (pageCount * KEY_COUNT) / 2 / 5, `counted ${counted / KEY_COUNT} times`);
      assert.ok(requests < pageCount * 1.2, `${requests} requests`);
    });
  }

  it("reads nothing beyond the end of the range", () => {
    const keys = keysOf(shapes.numbered);
    assert.equal(list(keys, { end: "jobs/1777" }).read.length, keys.indexOf("jobs/1777"));
  });

  it("keeps the end for a server that remembers its count, unless the reader skips keys", () => {
    const keys = keysOf((index) => `${1_000 + (index % 2_000)}/${index}`);
    assert.equal(list(keys, { timelineId: "1" }).ends.size, 1);
    const nextOf = (key) => prefixEnd(key.slice(0, 5));
    const { read, counted } = list(keys, { limit: 32, timelineId: "1", nextOf });
    assert.equal(new Set(read.map((key) => key.slice(0, 5))).size, 2_000);
    assert.ok(counted < (2_000 * KEY_COUNT) / 2 / 5, `counted ${counted / KEY_COUNT} times`);
  });
});
