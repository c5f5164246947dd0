import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { syncBuiltinESMExports } from "node:module";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import v8 from "node:v8";
import {
  allocatorVariables,
  countBuffersWithHeap,
  disableMarkingTasks,
  largeHeapFlags,
  limitHeapGrowth,
  youngGenerationFlags,
} from "../../../src/lib/gc-tuning.ts";

const run = promisify(execFile);
const churn = fileURLToPath(new URL("heap-marking-churn.ts", import.meta.url));

describe("Disabling the incremental marking tasks of V8's garbage collector", () => {
  it("sets the V8 flag --no-incremental-marking-task by default", () => {
    assert.deepEqual(flagsGiven(["--import", "./preload.js", "--incremental-marking-task-delay-ms=1"]), [
      "--no-incremental-marking-task",
    ]);
  });

  for (const flag of [
    "--incremental-marking-task",
    "--incremental_marking_task",
    "--no-incremental-marking-task",
    "--noincremental_marking_task",
  ]) {
    it(`sets no V8 flag if Node was started with ${flag}`, () => {
      assert.deepEqual(flagsGiven([flag]), []);
    });
  }
});

describe("Limiting the growth of the V8 heap", () => {
  let limited: Promise<number> | undefined;
  const peakWithLimit = (): Promise<number> => {
    limited ??= peakBytes([]);
    return limited;
  };

  it("lowers the peak heap size compared with V8's default", async function () {
    this.timeout(60_000);
    const [limited, free] = [await peakWithLimit(), await peakBytes(["--heap-growing-percent=0"])];
    assert.ok(limited < 0.8 * free, `peak of ${limited} bytes with the limit and ${free} without`);
  });

  it("allows more growth only if the data takes at most a sixteenth of the memory", () => {
    const flags = [1 / 16, 1 / 15].flatMap((share) =>
      flagsGiven([], (execArgv) => limitHeapGrowth(execArgv, share)),
    );
    assert.deepEqual(flags, ["--heap-growing-percent=120", "--heap-growing-percent=50"]);
  });

  it("does not override a --heap_growing_percent flag that was passed to Node", async function () {
    this.timeout(60_000);
    const [limited, given] = [await peakWithLimit(), await peakBytes(["--heap_growing_percent=300"])];
    assert.ok(limited < 0.8 * given, `peak of ${limited} bytes with the limit and ${given} with 300 percent`);
  });
});

describe("Counting buffers with the V8 heap", () => {
  const flag = "external-memory-accounted-in-global-limit";

  /** Returns the flags that are set while the heap has each of the sizes in turn. */
  function flagsFor(totalMib: number, heapsMib: readonly number[], execArgv: string[] = []): string[] {
    const [{ getHeapStatistics }, { setInterval }] = [v8, globalThis];
    let heapMib = 0;
    v8.getHeapStatistics = () => ({ ...getHeapStatistics(), used_heap_size: heapMib * 2 ** 20 });
    const runChecks = (check: () => void) => {
      for (heapMib of heapsMib) check();
      return { unref() {} };
    };
    Object.assign(globalThis, { setInterval: runChecks });
    try {
      return flagsGiven(execArgv, () => countBuffersWithHeap(execArgv, totalMib * 2 ** 20));
    } finally {
      Object.assign(globalThis, { setInterval });
      v8.getHeapStatistics = getHeapStatistics;
      syncBuiltinESMExports();
    }
  }

  it("applies only on Node 26, and only while the heap is small", () => {
    const expected = process.versions.node.startsWith("26.")
      ? [`--${flag}`, `--no-${flag}`, `--${flag}`]
      : [];
    assert.deepEqual(flagsFor(2_048, [50, 100, 800, 900, 100]), expected);
  });

  it("does not apply with little memory, or if the user has chosen", () => {
    assert.deepEqual([flagsFor(512, [30]), flagsFor(2_048, [30], [`--no-${flag}`])], [[], []]);
  });
});

describe("The settings of a new heap", () => {
  const GIB = 2 ** 30;

  it("prevent shrinking only if the heap may hold more than 2 GiB", () => {
    assert.deepEqual(largeHeapFlags([], 2 * GIB), []);
    assert.deepEqual(largeHeapFlags([], 2 * GIB + 1), ["--no-memory-reducer", "--min-semi-space-size=16"]);
  });

  it("give a larger memory limit a larger young generation, up to 8 MiB", () => {
    assert.deepEqual(
      [0.25, 1, 2, 64].flatMap((gib) => youngGenerationFlags([], gib * GIB)),
      [2, 4, 8, 8].map((mib) => `--max-semi-space-size=${mib}`),
    );
  });

  it("do not override a flag that the user has given to Node", () => {
    assert.deepEqual(largeHeapFlags(["--memory-reducer"], 8 * GIB), []);
    assert.deepEqual(largeHeapFlags(["--max-semi-space-size=8"], 8 * GIB), ["--no-memory-reducer"]);
    assert.deepEqual(youngGenerationFlags(["--max_semi_space_size=64"], GIB), []);
  });

  it("give the allocator one arena, but no fixed thresholds, if memory is plentiful", () => {
    assert.deepEqual(allocatorVariables({}, 16 * GIB), { MALLOC_ARENA_MAX: "1" });
  });

  it("leave the allocator alone if the user has configured it", () => {
    assert.notDeepEqual(allocatorVariables({}, 2 * GIB), {});
    assert.deepEqual(allocatorVariables({ MALLOC_ARENA_MAX: "4" }, 2 * GIB), {});
    assert.deepEqual(allocatorVariables({ GLIBC_TUNABLES: "glibc.malloc.arena_max=4" }, 2 * GIB), {});
  });
});

describe("Collecting garbage near the memory limit", () => {
  async function areCollected(residentMib: number, batchesMib: number[]): Promise<boolean[]> {
    const workload = fileURLToPath(new URL("dead-buffers.ts", import.meta.url));
    const args = [residentMib, ...batchesMib].map(String);
    const { stdout } = await run(process.execPath, [workload, ...args]);
    return JSON.parse(stdout);
  }

  it("collects dead buffers again after it has freed a larger amount", async () => {
    assert.deepEqual(await areCollected(200, [48, 40, 32]), [true, true, true]);
  });

  it("collects 12 MiB if 240 of 256 MiB are resident, but not if 200 MiB are", async () => {
    assert.deepEqual(await areCollected(240, [48, 12, 2]), [true, true, false]);
    assert.deepEqual(await areCollected(200, [48, 12]), [true, false]);
  });
});

function flagsGiven(execArgv: readonly string[], tune = disableMarkingTasks): string[] {
  const { setFlagsFromString } = v8;
  const given: string[] = [];
  v8.setFlagsFromString = (flag) => given.push(flag);
  syncBuiltinESMExports();
  try {
    tune(execArgv);
  } finally {
    v8.setFlagsFromString = setFlagsFromString;
    syncBuiltinESMExports();
  }
  return given;
}

async function peakBytes(nodeFlags: readonly string[]): Promise<number> {
  // The default young generation is so large that the workload's objects can die in it.
  const flags = ["--max-semi-space-size=1", ...nodeFlags];
  const { stdout } = await run(process.execPath, [...flags, churn]);
  return Number(stdout);
}
