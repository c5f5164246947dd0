import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ArchivedEntry } from "../../../../../src/codec/index.ts";
import {
  decodeTrailer,
  type FileSummary,
  TRAILER_BYTES,
} from "../../../../../src/history/change-files/file-format.ts";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { authChange } from "../../../../../src/server/auth/index.ts";
import { inspectBackup } from "../../../../../src/server/backup/index.ts";
import { BackupReader, readToEnd } from "../../../../../src/server/backup/reader.ts";
import type {
  ArchiveRecord,
  ReplaySource,
  ReplayTarget,
} from "../../../../../src/server/backup/replay/replay-archive.ts";
import {
  type Command,
  clusterVersionKnown,
  encodeCommand,
  noCommandId,
} from "../../../../../src/server/state/index.ts";
import { rocksSkipReason } from "../../../../contract/rocks-module.ts";
import { put } from "../../../../simulation/members/scripted-cluster.ts";
import { randomCommands } from "../../../../simulation/workload/commands.ts";
import {
  describeState,
  each,
  Recording,
  replay,
  startCluster,
} from "../../../../support/archive/recording.ts";
import { skipIf } from "../../../../support/harness/skip.ts";
import { putRequest } from "../../api/requests.ts";
import { fileOf, joined } from "../backup-fixture.ts";

const latest = { kind: "latest" } as const;
const write: Command = { kind: "put", request: putRequest("k", "v") };
const addRole = (role: string): Command => ({ kind: "auth", change: authChange("roleAdd", { role }) });

describe("replayArchive", function () {
  this.timeout(120_000);
  /** A base with 40 keys at revision 41. */
  const recording = new Recording();
  /** A whole second after the base. The times in the tests are relative to it. */
  let zeroMs: number;
  let directory: string;

  before(async () => {
    const cluster = await startCluster(1);
    await cluster.settle(Promise.all(Array.from({ length: 40 }, (_, i) => put(cluster.leader, `base${i}`))));
    void recording.follow(cluster.leader.node);
    await cluster.until(() => recording.start !== undefined);
    zeroMs = Math.ceil(recording.start!.timeMs / 1_000) * 1_000 + 1_000;
    directory = mkdtempSync(join(tmpdir(), "metastore-replay-"));
  });
  after(() => rmSync(directory, { recursive: true }));

  /** A command with the time at which it was applied, a commit time, or a checkpoint with its revision. */
  type Step =
    readonly [Command | Buffer, number] | { commitMs: number } | { checkpointMs: number; revision: number };

  function sourceOf(steps: readonly Step[]): ReplaySource {
    let { index } = recording.start!.position;
    const entryOf = (command: Command | Buffer, timeMs: number): ArchivedEntry => {
      const id = { proposer: 9n, incarnationId: 1, sequence: ++index };
      const data = Buffer.isBuffer(command) ? command : encodeCommand(id, command);
      return { index, term: 2, type: 0, data, timeMs: zeroMs + timeMs };
    };
    const records = steps.map((step): ArchiveRecord => {
      if ("revision" in step)
        return { kind: "checkpoint", index, revision: step.revision, timeMs: zeroMs + step.checkpointMs };
      const entry =
        "commitMs" in step
          ? entryOf({ kind: "commitTime", timeMs: zeroMs + step.commitMs }, step.commitMs)
          : entryOf(...step);
      return { kind: "entries", entries: [entry] };
    });
    return { ...recording.source(), records: each(records) };
  }

  /** Returns the number of writes after the base, followed by the roles. */
  const restored = (steps: readonly Step[], target: ReplayTarget): Promise<string> =>
    replay(
      sourceOf(steps),
      target,
      ({ point, state }) => `${point.revision - 41}${state.authorizer.users.roleNames().join("")}`,
    );
  const at = (timeMs: number): ReplayTarget => ({ kind: "time", timeMs: zeroMs + timeMs });
  const atEach = (steps: readonly Step[], timesMs: readonly number[]): Promise<string[]> =>
    Promise.all(timesMs.map((timeMs) => restored(steps, at(timeMs))));
  const timely: Step[] = [
    { commitMs: 100 },
    [write, 105],
    [addRole("a"), 300],
    [write, 600],
    [addRole("b"), 2_500],
    { checkpointMs: 3_000, revision: 43 },
  ];

  it("restores a revision as it was directly after the write that created it", async () => {
    const states = await Promise.all(
      [41, 42, 43].map((revision) => restored(timely, { kind: "revision", revision })),
    );
    assert.deepEqual([...states, await restored(timely, latest)], ["0", "1", "2a", "2ab"]);
  });

  it("ignores a second proposal to begin the timeline", async () => {
    const record = { ...recording.start!.timeline, id: "f".repeat(16), firstRevision: 1e12 };
    const steps: Step[] = [
      [encodeCommand(noCommandId, { kind: "beginTimeline", record }) as Buffer, 0],
      [write, 1],
    ];
    assert.equal(await restored(steps, { kind: "revision", revision: 42 }), "1");
  });

  it("separates writes and user changes within one second by the times at which they were applied", async () => {
    assert.deepEqual(await atEach(timely, [99, 104, 105, 599, 600, 2_499, 3_000]), [
      "0",
      "0",
      "1",
      "1a",
      "2a",
      "2a",
      "2ab",
    ]);
  });

  it("errs back by less than a second for writes that the archiver received late", async () => {
    const steps: Step[] = [
      { commitMs: 100 },
      [write, 9_000],
      [addRole("a"), 9_000],
      [write, 9_000],
      { commitMs: 1_200 },
      [write, 9_000],
      [addRole("b"), 9_000],
      { checkpointMs: 9_000, revision: 44 },
    ];
    assert.deepEqual(await atEach(steps, [998, 999, 1_998, 1_999, 9_000]), ["0", "2a", "2a", "3a", "3ab"]);
  });

  it("includes no later user change if the leader records times only for writes to keys", async () => {
    const steps: Step[] = [{ commitMs: 100 }, [write, 105], [addRole("a"), 9_000], { commitMs: 9_500 }];
    assert.deepEqual(await atEach(steps, [5_000, 9_000]), ["1", "1a"]);
  });

  it("includes no later write if the member's clock is behind the leader's", async () => {
    const steps: Step[] = [
      { commitMs: 5_100 },
      [write, 100],
      { commitMs: 6_100 },
      [write, 1_100],
      { commitMs: 7_000 },
    ];
    assert.deepEqual(await atEach(steps, [5_000, 5_500, 6_500, 6_999]), ["0", "0", "1", "2"]);
  });

  it("restores the first occurrence of a time that the clock repeats", async () => {
    const steps: Step[] = [
      { commitMs: 1_000 },
      [write, 1_001],
      { commitMs: 5_000 },
      [write, 5_001],
      { commitMs: 0 },
      [write, 1],
      { commitMs: 6_000 },
    ];
    assert.deepEqual(await atEach(steps, [3_000, 5_999]), ["1", "3"]);
  });

  it("rejects a time that the clock skipped before it jumped back, but not one at which the cluster was idle", async () => {
    const idle: Step[] = [{ commitMs: 0 }, [write, 1], { commitMs: 3_600_000 }, [write, 3_600_001]];
    assert.equal(await restored(idle, at(60_000)), "1");
    await assert.rejects(
      restored([...idle, { commitMs: 2_000 }, [write, 2_001]], at(60_000)),
      /is ambiguous.*after revision 42/,
    );
    const returning = (index: number) => ({ ...at(60_000), returns: [{ index, timeMs: zeroMs + 70_000 }] });
    await assert.rejects(restored(idle, returning(Number.MAX_SAFE_INTEGER)), /is ambiguous/);
    assert.equal(await restored(idle, returning(0)), "1");
  });

  it("rejects a target before the base or after the end", async () => {
    for (const target of [at(-5_000), { kind: "revision", revision: 40 } as const])
      await assert.rejects(restored(timely, target), {
        name: "UsageError",
        message: /starts at revision 41/,
      });
    for (const target of [at(3_001), { kind: "revision", revision: 44 } as const])
      await assert.rejects(restored(timely, target), { name: "UsageError", message: /ends at revision 43/ });
  });

  it("rejects a checkpoint with another revision, a missing entry and a truncated base", async () => {
    const wrong = restored([[write, 0], { checkpointMs: 1, revision: 43 }], latest);
    await assert.rejects(wrong, {
      name: "StorageFailure",
      message: /gives revision 42, but the member had revision 43/,
    });
    const gap = sourceOf(timely);
    await gap.records[Symbol.asyncIterator]().next();
    await assert.rejects(replay(gap, latest, assert.fail as never), {
      name: "StorageFailure",
      message: /follows entry/,
    });
    const truncated = { ...sourceOf([]), base: each(recording.base.slice(0, -1)) };
    await assert.rejects(replay(truncated, latest, assert.fail as never), {
      name: "StorageFailure",
      message: /truncated/,
    });
  });

  it("rejects a cluster version or a command from a newer release, unless the target precedes it", async () => {
    const upgrade: Command = { kind: "clusterVersion", version: clusterVersionKnown + 1 };
    for (const newer of [upgrade, Buffer.from([0xa2, 0x06, 0x00])]) {
      const steps: Step[] = [
        [write, 0],
        [newer, 1],
      ];
      await assert.rejects(restored(steps, latest), {
        name: "UsageError",
        message: /too new|newer MetaStore/,
      });
      assert.equal(await restored(steps, { kind: "revision", revision: 42 }), "1");
    }
  });

  for (const [when, memoryBytes] of [
    ["while it loads the base", 1_000],
    ["during the log", 20_000],
  ] as const)
    it(`gives the same state and backup if it moves to RocksDB ${when}, and removes that database`, async function () {
      skipIf(this, rocksSkipReason);
      const steps = randomCommands(createPrng(1), 150).map((command): Step => [command, 0]);
      const outcomeWith = (options: object) =>
        replay(
          sourceOf(steps),
          latest,
          async ({ state, backup }) => {
            const blocks: Uint8Array[] = [];
            for await (const block of backup()) blocks.push(Buffer.from(block));
            const { hash, revision, records, leases } = await inspectBackup(fileOf(Buffer.concat(blocks)));
            return [
              readdirSync(directory).length,
              await describeState(state),
              hash,
              revision,
              records,
              leases,
            ];
          },
          options,
        );
      const [, ...expected] = await outcomeWith({});
      assert.deepEqual(await outcomeWith({ memoryBytes, scratchParent: directory }), [1, ...expected]);
      assert.deepEqual(readdirSync(directory), []);
    });

  it("keeps every compacted change for a restore, also across the move to RocksDB", async function () {
    skipIf(this, rocksSkipReason);
    const steps = Array.from({ length: 6 }, (_, i): Step[] => [
      [{ kind: "put", request: putRequest(`large${i}`, "v".repeat(50_000)) }, i],
      [{ kind: "compaction", request: { revision: 42 + i, physical: false } }, i],
    ]).flat();
    const history = { scratchParent: directory, erasures: [], onWarning: assert.fail };
    const options = { scratchParent: directory, memoryBytes: 150_000, history };
    const backup = await replay(
      sourceOf(steps),
      latest,
      ({ state, backup }) => {
        assert.equal(state.store.isInMemory, false);
        return joined(backup());
      },
      options,
    );
    const files: FileSummary[] = [];
    const reader = await BackupReader.open(fileOf(backup));
    await readToEnd(
      reader.chunks(undefined, async (blocks) => {
        const bytes = await joined(blocks);
        const [offset, length] = decodeTrailer(bytes.subarray(-TRAILER_BYTES), bytes.length).summary;
        files.push(JSON.parse(bytes.toString("utf8", offset, offset + length)));
      }),
    );
    assert.deepEqual(
      files.map(({ from, to, changeCount }) => [from, to, changeCount]),
      [[2, 42, 41], ...[43, 44, 45, 46, 47].map((revision) => [revision, revision, 1])],
    );
    assert.deepEqual(readdirSync(directory), []);
  });

  it("stays in memory if RocksDB is not installed", async () => {
    const options = { memoryBytes: 1, assertRocks: () => Promise.reject(new Error("not installed")) };
    assert.equal(await replay(sourceOf(timely), latest, ({ point }) => point.revision, options), 43);
  });

  it("removes its database if it is cancelled", async () => {
    const abort = new AbortController();
    const options = {
      memoryBytes: 1,
      scratchParent: directory,
      signal: abort.signal,
      onProgress: () => abort.abort(),
    };
    await assert.rejects(replay(sourceOf(timely), latest, assert.fail as never, options), {
      name: "AbortError",
    });
    assert.deepEqual(readdirSync(directory), []);
  });

  it("frees the history of each compaction before it applies more entries", async () => {
    const steps = Array.from({ length: 20 }, (_, round): Step[] => [
      ...Array.from({ length: 10 }, (): Step => [write, 0]),
      [{ kind: "compaction", request: { revision: 51 + 10 * round, physical: false } }, 0],
    ]).flat();
    // Without the compactions, the state would exceed this size and need the missing scratch directory.
    assert.equal(
      await replay(sourceOf(steps), latest, ({ state }) => state.store.stats().records, {
        memoryBytes: 20_000,
        scratchParent: "/dev/null",
      }),
      41,
    );
  });
});
