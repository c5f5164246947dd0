import assert from "node:assert/strict";
import { newChainFolder, type Point, sealObject } from "../../../../src/cli/archive/format.ts";
import { PAUSES_MAX, type VerifyOptions, verifyArchive } from "../../../../src/cli/archive/verify.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import type { RequestError } from "../../../../src/lib/errors.ts";
import { put, type ScriptedCluster } from "../../../simulation/members/scripted-cluster.ts";
import { MemoryStore } from "../../../support/archive/memory-store.ts";
import { Recording, replay, startCluster } from "../../../support/archive/recording.ts";

describe("verifyArchive", () => {
  let cluster: ScriptedCluster;
  let recording: Recording;
  let store: MemoryStore;
  let pauses: number;

  beforeEach(async () => {
    cluster = await startCluster(1);
    recording = new Recording();
    store = new MemoryStore();
    pauses = 0;
    void recording.follow(cluster.leader.node);
    await write(3);
    await archive();
  });

  async function write(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await cluster.settle(put(cluster.leader, "k", `${i}`));
  }

  async function compact(revision = cluster.leader.state.store.currentRevision): Promise<void> {
    await cluster.settle(
      cluster.leader.node.proposer.propose({ kind: "compaction", request: { revision, physical: false } }),
    );
    await cluster.settle(cluster.leader.state.store.compactionFinished());
  }

  /** Stores the names of a chain that ends at the present. Its content comes from the recording. */
  async function archive(): Promise<void> {
    const { node } = cluster.leader;
    await cluster.until(() => recording.hasCaughtUpWith(node));
    const { position, revision, timeMs, timeline } = recording.start!;
    const end: Point = {
      ...recording.position!,
      revision: node.kv.currentRevision,
      timeMs: cluster.clock.wallMs(),
    };
    const folder = newChainFolder(timeline, timeMs);
    store.objects.clear();
    for (const name of [
      { kind: "manifest", parts: 0, point: { ...position, revision, timeMs } },
      { kind: "segment", firstIndex: position.index + 1, lastIndex: end.index, point: end },
    ] as const) {
      const { key, bytes } = await sealObject({ folder, name, previous: "" }, [], { kind: "plaintext" });
      store.objects.set(key, bytes);
    }
  }

  function verify(
    live = cluster,
    onPause = async (): Promise<void> => {},
    timelineId = recording.start!.timeline.id,
  ): ReturnType<typeof verifyArchive> {
    const hashKv: VerifyOptions["hashKv"] = async (revision) => {
      const { kv, clusterId } = live.leader.node;
      const hashed = await live.settle(kv.hashKv(revision)).catch((error: RequestError) => {
        throw Object.assign(error, { etcdCode: error.code });
      });
      return {
        ...hashed,
        header: { clusterId, timelineId, memberId: 1n, revision: kv.currentRevision, raftTerm: 1 },
      };
    };
    return verifyArchive({
      store,
      hashKv,
      replay: ({ chain, target }, use) => replay(recording.source(chain.lastIndex), target, use),
      pause: () => {
        pauses++;
        return onPause();
      },
    });
  }

  it("compares the newest archived revision although the cluster has written and compacted since", async () => {
    await write(3);
    await compact(3);
    assert.deepEqual([(await verify()).revision, pauses], [4, 0]);
  });

  it("waits for a newer revision if the cluster has compacted the archived one, even if it then compacts that too", async () => {
    await write(3);
    await compact();
    const verified = await verify(cluster, async () => {
      await write(2);
      await compact();
      await archive();
    });
    assert.deepEqual([verified.revision, pauses], [7, 1]);
  });

  it("matches an empty store that was compacted at its last deletion", async () => {
    await compact();
    const request = { key: fromUtf8("k"), rangeEnd: EMPTY, prevKv: false };
    await cluster.settle(cluster.leader.node.proposer.propose({ kind: "deleteRange", request }));
    await compact();
    await archive();
    assert.equal((await verify()).revision, 5);
  });

  it("fails if the cluster has compacted the archived revision and the archiver has stopped", async () => {
    await write(1);
    await compact();
    await assert.rejects(verify(), { code: "COMPACTED", message: /cannot compare/ });
    assert.equal(pauses, PAUSES_MAX);
  });

  it("fails if the cluster has another timeline, although its data is the same", async () => {
    await assert.rejects(verify(cluster, undefined, "f".repeat(16)), {
      code: "MISMATCH",
      message: /it is from timeline \w+, not from f{16}/,
    });
  });

  it("fails if a cluster with the same id has not reached the revision or has other data there", async () => {
    const other = await startCluster(1);
    await assert.rejects(verify(other), { code: "MISMATCH", message: /has not reached revision 4/ });
    for (let i = 0; i < 5; i++) await other.settle(put(other.leader, "k", "other"));
    await assert.rejects(verify(other), { code: "MISMATCH", message: /at revision 4 its hash is/ });
  });
});
