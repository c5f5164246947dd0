import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import { loadConfig } from "../../../../src/server/config/index.ts";
import {
  type AvailableMemory,
  defaultQuotaBytes,
  largerHeapBytes,
  memoryBudgetOf,
  oldGenerationBytes,
} from "../../../../src/server/config/memory-budget.ts";

const MIB = 1_048_576;
const memoryOf = (totalMib: number, heapMib: number): AvailableMemory => ({
  totalBytes: totalMib * MIB,
  heapBytes: heapMib * MIB,
});
const configWith = (memory: AvailableMemory, flags: Record<string, string> = {}) =>
  loadConfig({ flags, env: {}, readFile: () => "", memory });
/** Returns the memory of a member that has chosen its heap limit, starting from a default of 256 MiB. */
function chosenMemory(totalMib: number): AvailableMemory {
  const memory = memoryOf(totalMib, 256);
  return { ...memory, heapBytes: largerHeapBytes(memory) ?? memory.heapBytes };
}

describe("Memory budget", () => {
  it("derives the default quota from the heap limit if the host has plenty of memory", () => {
    assert.equal(configWith(memoryOf(65_536, 256)).quotaBytes, 109 * MIB);
  });

  it("derives the default quota from the container limit if the heap limit exceeds it", () => {
    assert.equal(configWith(memoryOf(528, 8_192)).quotaBytes, 152 * MIB);
  });

  it("defaults to etcd's storage quota if that much data fits in memory or the storage engine is RocksDB", () => {
    assert.equal(defaultQuotaBytes("memory", memoryOf(65_536, 16_384)), limits.quotaBytes);
    assert.equal(defaultQuotaBytes("rocksdb", memoryOf(256, 128)), limits.quotaBytes);
  });

  it("chooses a heap limit that holds 780 MiB in 2 GiB of memory, 2 GiB in 8 GiB and 8 GiB in 20 GiB", () => {
    assert.ok(configWith(chosenMemory(2_048)).quotaBytes >= 780 * MIB);
    assert.equal(configWith(chosenMemory(8_192)).quotaBytes, 2_048 * MIB);
    assert.deepEqual(configWith(chosenMemory(20_480), { "quota-backend-bytes": "8589934592" }).warnings, []);
  });

  it("fits etcd's storage quota in Node's default heap on a large host", () => {
    const heapBytes = oldGenerationBytes(4_144 * MIB, "");
    assert.ok(heapBytes <= 4_096 * MIB);
    assert.equal(defaultQuotaBytes("memory", { totalBytes: 16_000 * MIB, heapBytes }), limits.quotaBytes);
  });

  it("keeps a heap limit that was set explicitly, or that is large enough for the memory", () => {
    assert.equal(largerHeapBytes({ ...memoryOf(8_192, 256), isHeapLimitSet: true }), undefined);
    assert.equal(largerHeapBytes(memoryOf(256, 128)), undefined);
  });

  it("advises the least memory that holds the data, and mentions a heap limit only if one was set", () => {
    const { adviceFor } = memoryBudgetOf("memory", memoryOf(256, 128));
    for (let storeMib = 5; storeMib < 20_000; storeMib = Math.ceil(storeMib * 1.1)) {
      const totalMib = Number(/at least (\d+) MiB of memory\.$/.exec(adviceFor(storeMib * MIB))?.[1]);
      assert.equal(memoryBudgetOf("memory", chosenMemory(totalMib)).storeBytes / MIB, storeMib);
    }
    const limited = memoryBudgetOf("memory", { ...memoryOf(256, 128), isHeapLimitSet: true });
    assert.match(limited.adviceFor(MIB), /without a heap limit of your own/);
  });

  it("advises a formula that holds data of any size if the size is unknown", () => {
    const advice = memoryBudgetOf("memory", memoryOf(160, 128)).adviceFor(undefined);
    const [, fixedMib, factor] = /(\d+) MiB of memory plus ([\d.]+) times/.exec(advice) ?? [];
    for (let storeMib = 5; storeMib < 20_000; storeMib *= 2) {
      const totalMib = Math.ceil(Number(fixedMib) + Number(factor) * storeMib);
      assert.ok(memoryBudgetOf("memory", chosenMemory(totalMib)).storeBytes >= storeMib * MIB, advice);
    }
  });

  it("lowers a storage quota that does not fit in memory, and warns how much memory it would need", () => {
    const flags = { "quota-backend-bytes": "8589934592" };
    const capped = configWith(memoryOf(2_048, 256), flags);
    assert.equal(capped.quotaBytes, 109 * MIB);
    const advice = /at least (\d+) MiB of memory\./.exec(capped.warnings.join());
    const enlarged = configWith(chosenMemory(Number(advice?.[1])), flags);
    assert.equal(enlarged.quotaBytes, 8_589_934_592);
    assert.deepEqual(enlarged.warnings, []);
  });

  it("warns if the memory lowers a default, and says if compaction is off", () => {
    const warningsWith = (flags: Record<string, string>) =>
      configWith(memoryOf(192, 128), flags).warnings.join();
    assert.match(warningsWith({}), /the quota is 4194304 bytes.*at least \d+ MiB.*--storage rocksdb/);
    assert.doesNotMatch(warningsWith({}), /compaction/);
    assert.match(warningsWith({ "auto-compaction-retention": "0" }), /compaction is off/);
    assert.match(warningsWith({ storage: "rocksdb" }), /^the default of --storage-cache-bytes/);
    assert.equal(warningsWith({ "quota-backend-bytes": "4194304" }), "");
  });

  it("limits the stored data even with --quota-backend-bytes=-1, unless the storage engine is RocksDB", () => {
    const flags = { "quota-backend-bytes": "-1" };
    const capped = configWith(memoryOf(2_048, 256), flags);
    assert.equal(capped.quotaBytes, 109 * MIB);
    assert.match(capped.warnings.join(), /--quota-backend-bytes=-1 does not fit in memory/);
    const onDisk = configWith(memoryOf(2_048, 256), { ...flags, storage: "rocksdb" });
    assert.equal(onDisk.quotaBytes, Number.MAX_SAFE_INTEGER);
  });

  it("leaves room for a request of the default maximum size on a host with only 64 MiB of memory", () => {
    const { adviceFor: _, ...budget } = memoryBudgetOf("memory", memoryOf(64, 16));
    for (const bytes of Object.values(budget)) assert.ok(Number(bytes) > limits.requestSizeBytesMax);
  });

  it("does not count V8's young generation as available heap", () => {
    const options = "--max-old-space-size=4096 --max_old_space_size=256";
    assert.equal(oldGenerationBytes(448 * MIB, options), 256 * MIB);
    assert.equal(oldGenerationBytes(1_000 * MIB, "--enable-source-maps"), 900 * MIB);
  });
});
