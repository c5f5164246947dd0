import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { RequestError } from "../../../src/lib/errors.ts";
import { CrashingMember, type LogRead } from "../members/crashing-member.ts";
import { LogMember, type LogMemberSizes, type LogResult } from "../members/log-member.ts";
import { Random } from "../random.ts";
import { type LogShape, RandomLog } from "../workload/random-log.ts";

const SEED = Number(process.env["METASTORE_SEED"] ?? 1);
const SEEDS = Number(process.env["METASTORE_LOG_SEEDS"] ?? 40);
/** The test with many keys runs one seed for every this many ordinary seeds. */
const MANY_KEYS_SHARE = 20;
const STRETCHES = 4;
const STRETCH_ENTRIES_MAX = 60;
/** Errors that the disk engine may return instead of a result that does not fit in memory. */
const oversizeErrors = new Set(
  (["responseLost", "responseTooLarge"] as const).map((code) => new RequestError(code).message),
);

function shapeOf(random: Random): LogShape {
  return {
    keys: random.pick([6, 40, 300]),
    valueBytesMax: random.pick([3, 300, 3_000, 20_000]),
    operationsMax: random.pick([5, 40, 100]),
    isFull: false,
  };
}

function sizesOf(random: Random): LogMemberSizes {
  return {
    cacheSizeBytes: random.pick([0, 2_000, 65_536]),
    readBytesMax: random.pick([2_000, 30_000, Number.POSITIVE_INFINITY]),
    partBytesMax: random.pick([1, 2_000, 4_194_304]),
    deletesPerSliceMax: random.pick([1, 3, 40, 1_000]),
  };
}

/**
 * Large batches for the test with many keys. With small pages, a thousand scans of a thousand keys would take
 * minutes.
 */
const largeBatches: LogMemberSizes = {
  cacheSizeBytes: 65_536,
  deletesPerSliceMax: 1_000,
  partBytesMax: 4_194_304,
  readBytesMax: Number.POSITIVE_INFINITY,
};
/** A log with more keys than one time slice reads or deletes. */
const manyKeys: LogShape = { keys: 1_200, valueBytesMax: 10, operationsMax: 100, isFull: true };

function assertSameResults(memory: readonly LogResult[], disk: readonly LogResult[], isPart: boolean): void {
  for (const [i, [sequence, result]] of disk.entries()) {
    if (typeof result === "string" && oversizeErrors.has(result)) continue;
    if (!isDeepStrictEqual(memory[i], [sequence, result])) assert.deepEqual([sequence, result], memory[i]);
  }
  if (!isPart) assert.equal(disk.length, memory.length);
}

/** Asserts that the in-memory member returns the same result at the revision at which the read ran. */
async function assertSameRead(memory: LogMember, { request, revision, response }: LogRead): Promise<void> {
  const readRevision = request.revision > 0 ? request.revision : revision;
  if (readRevision < memory.state.store.compactRevision) return;
  const { kvs, more, count } = await memory.state.store.range({ ...request, revision: readRevision });
  assert.deepEqual({ kvs: response.kvs, more: response.more, count: response.count }, { kvs, more, count });
}

const summaryOf = (member: LogMember) => member.summary();

async function run(seed: number, hasManyKeys: boolean): Promise<void> {
  const random = new Random(seed, "members");
  const shape = hasManyKeys ? manyKeys : shapeOf(random);
  const sizes = hasManyKeys ? largeBatches : sizesOf(random);
  const log = new RandomLog(seed, shape);
  const disk = new CrashingMember(random, log, sizes);
  let memory = LogMember.inMemory(disk.run);
  await disk.start();
  for (let stretch = 0; stretch < STRETCHES; stretch++) {
    memory.beginIncarnation(disk.run);
    for (let count = random.between(1, STRETCH_ENTRIES_MAX); count > 0; count--) {
      log.write(disk.run, memory.state);
      await memory.apply(log.entries.slice(-1));
    }
    if (random.chance(0.1)) {
      memory.takeResults();
      await disk.install(await memory.snapshot());
    } else {
      const { results, hasCrashed } = await disk.catchUp();
      assertSameResults(memory.takeResults(), results, hasCrashed);
    }
    assert.deepEqual(await disk.query(summaryOf), await summaryOf(memory));
    const { reads, snapshots } = disk.takeSeen();
    for (const read of reads) await assertSameRead(memory, read);
    for (const snapshot of snapshots) {
      const late = LogMember.inMemory(disk.run);
      await late.install(snapshot);
      await late.apply(log.entries.slice(snapshot.place.index));
      assert.deepEqual(await summaryOf(late), await summaryOf(memory));
    }
    if (random.chance(0.1)) {
      const next = LogMember.inMemory(disk.run);
      await next.install(await disk.query((member) => member.snapshot()));
      memory = next;
      assert.deepEqual(await summaryOf(memory), await disk.query(summaryOf));
    }
    if (random.chance(0.2)) await disk.restart();
  }
}

async function runAll(seeds: number, hasManyKeys: boolean): Promise<void> {
  for (let seed = SEED; seed < SEED + seeds; seed++) {
    try {
      await run(seed, hasManyKeys);
    } catch (error) {
      throw new Error(`reproduce with METASTORE_SEED=${seed} METASTORE_LOG_SEEDS=1`, { cause: error });
    }
  }
}

describe("Applying a random Raft log to the memory and disk storage engines", () => {
  it("gives the same state and results (oversized responses aside) even if the disk engine crashes", async function () {
    this.timeout(0);
    await runAll(SEEDS, false);
  });

  it("gives the same state and results (oversized responses aside) if transactions examine very many keys", async function () {
    this.timeout(0);
    await runAll(Math.ceil(SEEDS / MANY_KEYS_SHARE), true);
  });
});
