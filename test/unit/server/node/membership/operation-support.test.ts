import assert from "node:assert/strict";
import { originOf } from "../../../../../src/server/api/origin.ts";
import { OperationSupport } from "../../../../../src/server/node/membership/operation-support.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { settleIo } from "../../../../support/harness/polling.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const releases = {
  "3ab0233c": { versionKnown: 6, metrics: { changeLogGaps: 0 } },
  "0.1.0": { versionKnown: 6, metrics: { changeLogGaps: 0, undoImpaired: 0 } },
  "0.2.0": { versionKnown: 7, metrics: { changeLogGaps: 0, undoImpaired: 0 } },
  down: undefined,
};

function clusterOf(...peers: (keyof typeof releases)[]) {
  const releaseOf = (id: bigint) => releases[peers[Number(id) - 2]!];
  const members = [1n, 2n, 3n].map((id) => ({ id, name: `n${id}`, clientUrls: ["http://127.0.0.1:1"] }));
  const state = { clusterVersion: 6, membership: { list: () => members } };
  const support = new OperationSupport(
    partialNode({
      memberId: 1n,
      state,
      clock: new SimClock(),
      network: { versionKnown: (id: bigint) => releaseOf(id)?.versionKnown },
      peerRpc: { statusReportOf: async (id: bigint) => Buffer.from(JSON.stringify(releaseOf(id))) },
    } as never),
  );
  const isComplete = async (): Promise<boolean> => {
    support.ask();
    await settleIo();
    return support.isComplete;
  };
  return { peers, state, support, isComplete };
}

describe("OperationSupport", () => {
  it("keeps operations during a whole rolling upgrade from 0.1.0", async () => {
    const { peers, isComplete } = clusterOf("0.1.0", "0.1.0");
    for (const at of [0, 1]) {
      for (const release of ["0.1.0", "down", "0.2.0"] as const) {
        peers[at] = release;
        assert.equal(await isComplete(), true, `${peers}`);
      }
    }
  });

  it("keeps operations if it starts while one member of 0.1.0 is down", async () => {
    assert.equal(await clusterOf("0.1.0", "down").isComplete(), true);
  });

  it("lets a write lose its operation only in a cluster that has never had operations", async () => {
    const call = { peer: "127.0.0.1:1", metadata: new Map([["metastore-operation", "1-aaaaaaaaaa"]]) };
    const originIn = async ({ support, isComplete }: ReturnType<typeof clusterOf>) => {
      await isComplete();
      return originOf(call as never, undefined, support);
    };
    assert.equal((await originIn(clusterOf("0.1.0", "0.2.0")))?.operation, "1-aaaaaaaaaa");
    assert.equal((await originIn(clusterOf("3ab0233c", "down")))?.operation, undefined);
    await assert.rejects(originIn(clusterOf("0.2.0", "down")), /start the member that is down/);
  });

  it("has no operations until the last member of 3ab0233c is upgraded", async () => {
    const { peers, isComplete } = clusterOf("0.2.0", "3ab0233c");
    assert.equal(await isComplete(), false);
    peers[1] = "down";
    assert.equal(await isComplete(), false);
    peers[1] = "0.2.0";
    assert.equal(await isComplete(), true);
  });

  it("has no operations while a member of an unknown release is down, unless the cluster version has risen", async () => {
    const { state, isComplete } = clusterOf("0.2.0", "down");
    assert.equal(await isComplete(), false);
    state.clusterVersion = 7;
    assert.equal(await isComplete(), true);
  });
});
