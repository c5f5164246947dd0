import assert from "node:assert/strict";
import { createPrng } from "../../../src/lib/prng.ts";
import {
  compareData,
  findDiscontinuity,
  firstRevisionAt,
  isTimelineId,
  newTimelineId,
} from "../../../src/lib/timeline.ts";

const NOW_MS = Date.UTC(2027, 0, 1);

describe("compareData", () => {
  const root = { id: "a", timeMs: 1, firstRevision: 1, parentId: "", forkRevision: 0 };
  const child = { id: "b", timeMs: 2, firstRevision: 100, parentId: "a", forkRevision: 5 };
  const sibling = { id: "c", timeMs: 3, firstRevision: 200, parentId: "a", forkRevision: 7 };
  const grandchild = { id: "d", timeMs: 4, firstRevision: 300, parentId: "b", forkRevision: 101 };
  const at = (revision: number, ...timelines: (typeof root)[]) => ({ revision, timelines });
  const opposite = { older: "newer", same: "same", newer: "older", diverged: "diverged" };

  for (const [title, left, right, order] of [
    ["a higher revision of one timeline", at(6, root), at(5, root), "newer"],
    ["a child without writes and its fork", at(100, child), at(5, root), "same"],
    ["a child with writes and its fork", at(101, child), at(5, root), "newer"],
    ["a child without writes and a parent that went on", at(100, child), at(6, root), "older"],
    ["a child with writes and a parent that went on", at(101, child), at(6, root), "diverged"],
    ["siblings that both have writes", at(101, child), at(201, sibling), "diverged"],
    ["siblings without writes", at(100, child), at(200, sibling), "older"],
    [
      "a grandchild with inherited writes and a root that went on",
      at(300, grandchild, child),
      at(6, root),
      "diverged",
    ],
    ["timelines whose relation is unknown", at(300, grandchild), at(5, root), "diverged"],
    ["an empty cluster and an earlier one", at(1, { ...root, id: "e", timeMs: 5 }), at(5, root), "older"],
    ["an import with writes and its source in etcd", at(101, { ...child, parentId: "" }), at(5), "newer"],
  ] as const)
    it(`returns "${order}" for ${title}`, () => {
      assert.deepEqual([compareData(left, right), compareData(right, left)], [order, opposite[order]]);
    });
});

describe("firstRevisionAt", () => {
  it("does not depend on the known revision while the clock is right", () => {
    assert.equal(firstRevisionAt(NOW_MS, 5), firstRevisionAt(NOW_MS, 1e12));
  });

  it("rises through quick recoveries, even if the last one starts from the oldest backup", () => {
    const first = firstRevisionAt(NOW_MS, 100);
    const second = firstRevisionAt(NOW_MS + 2_000, first + 50_000);
    const third = firstRevisionAt(NOW_MS + 4_000, 100);
    assert.ok(first + 50_000 < second && second + 50_000 < third, `${[first, second, third]}`);
  });

  it("exceeds the known revision if the clock is behind it", () => {
    assert.equal(firstRevisionAt(0, 100), 1_000_000_100);
    assert.equal(firstRevisionAt(NOW_MS, 1e14), 1e14 + 1e9);
  });
});

describe("findDiscontinuity", () => {
  const earlier = { clusterId: 1n, timelineId: "a", revision: 10 };

  it("accepts a later revision of the same timeline", () => {
    assert.equal(findDiscontinuity(earlier, { ...earlier, revision: 11 }), undefined);
  });

  it("reports another timeline even if the cluster ID is the same and the revision is higher", () => {
    assert.equal(findDiscontinuity(earlier, { ...earlier, timelineId: "b", revision: 11 }), "timeline");
  });

  it("accepts a descendant only for the revisions up to the fork", () => {
    const later = { clusterId: 2n, timelineId: "c", revision: 1e12 };
    const ancestry = [
      { parentId: "b", forkRevision: 1e11 },
      { parentId: "a", forkRevision: 10 },
    ];
    assert.equal(findDiscontinuity(earlier, later, ancestry), undefined);
    assert.equal(findDiscontinuity({ ...earlier, revision: 11 }, later, ancestry), "timeline");
    assert.equal(findDiscontinuity({ ...earlier, timelineId: "sibling" }, later, ancestry), "timeline");
  });

  it("compares the cluster ID and the revision of points from etcd", () => {
    const etcd = { clusterId: 1n, revision: 10 };
    const laterOnes = [{ revision: 11 }, { revision: 9 }, { clusterId: 2n }];
    assert.deepEqual(
      laterOnes.map((change) => findDiscontinuity(etcd, { ...etcd, ...change })),
      [undefined, "revision", "clusterId"],
    );
  });
});

describe("newTimelineId", () => {
  it("returns a well-formed ID that depends on the generator", () => {
    const ids = [1, 2].map((seed) => newTimelineId(createPrng(seed)));
    assert.ok(ids.every(isTimelineId) && ids[0] !== ids[1], `${ids}`);
  });
});
