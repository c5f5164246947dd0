import assert from "node:assert/strict";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { ClusterVersionMonitor } from "../../../../../src/server/node/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

describe("ClusterVersionMonitor", () => {
  it("polls immediately and periodically, and records each new version in the data directory", async () => {
    const clock = new SimClock();
    const node = { clusterVersion: 0, looks: 0, raiseClusterVersion: () => void node.looks++ };
    const marks: number[] = [];
    const warnings: string[] = [];
    const keeper = new ClusterVersionMonitor(node, {
      clock,
      log: { ...silentLogger, warn: (text) => void warnings.push(text) },
      recordVersion: async (version) => {
        marks.push(version);
        if (version === 2) throw new Error("the disk is full");
      },
    });
    keeper.start();
    assert.equal(node.looks, 1);
    node.clusterVersion = 1;
    clock.advance(250);
    assert.deepEqual([node.looks > 1, marks], [true, [1]]);
    node.clusterVersion = 2;
    clock.advance(250);
    await new Promise((resolve) => setImmediate(resolve));
    assert.deepEqual([marks, warnings.length], [[1, 2], 1]);
    node.clusterVersion = 3;
    await keeper.stop();
    assert.deepEqual(marks, [1, 2, 3], "stop() records a version that changed since the last poll");
    const { looks } = node;
    clock.advance(1_000);
    assert.equal(node.looks, looks);
  });
});
