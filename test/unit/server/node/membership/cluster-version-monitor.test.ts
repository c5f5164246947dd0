import assert from "node:assert/strict";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { ClusterVersionMonitor } from "../../../../../src/server/node/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { partialNode } from "../../../../support/partial-node.ts";

describe("ClusterVersionMonitor", () => {
  it("checks the cluster version at startup and periodically, and saves each change in the data directory", async () => {
    const clock = new SimClock();
    const node = { clusterVersion: 0, polls: 0 };
    const recorded: number[] = [];
    const warnings: string[] = [];
    const context = partialNode({
      state: node,
      versionUpgrade: { proposeIfSupported: () => node.polls++ },
      operationSupport: { ask() {} },
      clock,
      log: { ...silentLogger, warn: (text) => void warnings.push(text) },
    });
    const monitor = new ClusterVersionMonitor(context, async (version) => {
      recorded.push(version);
      if (version === 2) throw new Error("the disk is full");
    });
    monitor.start();
    assert.equal(node.polls, 1);
    node.clusterVersion = 1;
    clock.advance(250);
    assert.deepEqual([node.polls > 1, recorded], [true, [1]]);
    node.clusterVersion = 2;
    clock.advance(250);
    await new Promise((resolve) => setImmediate(resolve));
    assert.deepEqual([recorded, warnings.length], [[1, 2], 1]);
    node.clusterVersion = 3;
    await monitor.stop();
    assert.deepEqual(recorded, [1, 2, 3], "stop() records a version that changed since the last poll");
    const { polls } = node;
    clock.advance(1_000);
    assert.equal(node.polls, polls);
  });
});
