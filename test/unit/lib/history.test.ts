import assert from "node:assert/strict";
import { findDiscontinuity, firstRevisionAt, isHistoryId, newHistoryId } from "../../../src/lib/history.ts";
import { createPrng } from "../../../src/lib/prng.ts";

const NOW_MS = Date.UTC(2027, 0, 1);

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
  const earlier = { clusterId: 1n, historyId: "a", revision: 10 };

  it("accepts a later revision of the same history", () => {
    assert.equal(findDiscontinuity(earlier, { ...earlier, revision: 11 }), undefined);
  });

  it("reports another history even if the cluster ID is the same and the revision is higher", () => {
    assert.equal(findDiscontinuity(earlier, { ...earlier, historyId: "b", revision: 11 }), "history");
  });

  it("accepts a descendant only for the revisions up to the fork", () => {
    const later = { clusterId: 2n, historyId: "c", revision: 1e12 };
    const ancestry = [
      { parentId: "b", forkRevision: 1e11 },
      { parentId: "a", forkRevision: 10 },
    ];
    assert.equal(findDiscontinuity(earlier, later, ancestry), undefined);
    assert.equal(findDiscontinuity({ ...earlier, revision: 11 }, later, ancestry), "history");
    assert.equal(findDiscontinuity({ ...earlier, historyId: "sibling" }, later, ancestry), "history");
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

describe("newHistoryId", () => {
  it("returns a well-formed ID that depends on the generator", () => {
    const ids = [1, 2].map((seed) => newHistoryId(createPrng(seed)));
    assert.ok(ids.every(isHistoryId) && ids[0] !== ids[1], `${ids}`);
  });
});
