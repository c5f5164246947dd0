/** Tunes V8's garbage collector and the C allocator for a server process. The user's own settings take precedence. */

import { setMaxIdleHTTPParsers } from "node:http";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

const MIB = 1_048_576;
const GROWTH_FLAG = "--heap-growing-percent";
const TASK_FLAG = "--incremental-marking-task";

/**
 * Maximum growth of the heap between two full garbage collections, as a percentage of the live size after the
 * previous one. V8's default can exceed 200 %: a member with 190 MB of live data used 800 MB.
 */
export const heapGrowthPercentMax = 50;
/**
 * The same for a heap that holds only a cache and is small compared with the memory. Large values pass through such
 * a heap so quickly that frequent collections take a tenth of the CPU time.
 */
const SMALL_HEAP = { growthPercentMax: 120, memoryShareMax: 1 / 16 } as const;

/**
 * Stops V8 from scheduling the garbage collector's marking tasks on the event loop, where they delay
 * requests. V8's background threads still do marking. Does nothing if --incremental-marking-task was set on
 * Node's command line.
 */
export function disableMarkingTasks(execArgv: readonly string[]): void {
  if (!isGiven(TASK_FLAG, execArgv)) setFlagsFromString(negated(TASK_FLAG));
}

/**
 * Limits heap growth to `heapGrowthPercentMax`, at the cost of more frequent collections. Call this only in a
 * dedicated server process, not in one that embeds a server. Does nothing if `execArgv` (`process.execArgv`)
 * sets --heap-growing-percent, for which 0 selects V8's default.
 *
 * @param memoryShare - The share of the available memory that the data on the heap may take.
 */
export function limitHeapGrowth(execArgv: readonly string[], memoryShare = 1): void {
  const percent =
    memoryShare > SMALL_HEAP.memoryShareMax ? heapGrowthPercentMax : SMALL_HEAP.growthPercentMax;
  if (!isGiven(GROWTH_FLAG, execArgv)) setFlagsFromString(`${GROWTH_FLAG}=${percent}`);
}

const BUFFER_FLAG = "--external-memory-accounted-in-global-limit";
/** Node 26 has this version of V8. An unknown flag would print an error. */
const hasBufferFlag = process.versions.v8.startsWith("14.6.");
const BUFFER_HEAP = { memoryShareMax: 1 / 8, checkMs: 1_000 } as const;

/**
 * Lets buffers count towards the heap's permitted growth. Otherwise a few tens of megabytes start a full collection, which
 * happens after about ten puts of 1 MB. Dead buffers then grow with the heap, so this applies only while the heap is
 * small compared with the memory. Call this only in a dedicated server process.
 */
export function countBuffersWithHeap(execArgv: readonly string[], totalBytes: number): void {
  if (!hasBufferFlag || isGiven(BUFFER_FLAG, execArgv) || totalBytes <= SMALL_PROCESS_BYTES_MAX) return;
  let isSet = false;
  setInterval(() => {
    const isSmall = getHeapStatistics().used_heap_size <= BUFFER_HEAP.memoryShareMax * totalBytes;
    if (isSmall !== isSet) setFlagsFromString(isSmall ? BUFFER_FLAG : negated(BUFFER_FLAG));
    isSet = isSmall;
  }, BUFFER_HEAP.checkMs).unref();
}

/** Amount of data on the heap above which a collection of the young generation takes more than about 10 ms. */
const LARGE_HEAP_BYTES = 2_048 * MIB;
const REDUCER_FLAG = "--memory-reducer";
const SEMI_SPACE_FLAGS = { min: "--min-semi-space-size", max: "--max-semi-space-size" } as const;
/**
 * Size of each half of the young generation. A request's garbage dies within milliseconds, so a larger one saves little
 * time. Under a memory limit of 2 GiB, V8's default takes about 40 MiB more, and half this size costs 2 % more CPU time.
 */
const SEMI_SPACE = { memoryShare: 1 / 256, mibMin: 2, mibMax: 8 } as const;
const LARGE_HEAP_SEMI_SPACE_MIB = 16;

/**
 * Returns the flags that keep V8 from shrinking a heap that may hold more than 2 GiB of data, and none for a smaller heap.
 * V8 mistakes such a heap for an idle one, even under load. It then shrinks the young generation and compacts the old
 * one, which paused a member with 6.4 GiB of data for 900 ms. The flags affect only heaps that are created later.
 */
export function largeHeapFlags(nodeOptions: readonly string[], dataBytesMax: number): string[] {
  if (dataBytesMax <= LARGE_HEAP_BYTES || isGiven(REDUCER_FLAG, nodeOptions)) return [];
  return [negated(REDUCER_FLAG), ...semiSpaceFlags(nodeOptions, "min", LARGE_HEAP_SEMI_SPACE_MIB)];
}

/** Returns the flags that fit the young generation of a new heap to a memory limit. */
export function youngGenerationFlags(nodeOptions: readonly string[], totalBytes: number): string[] {
  const { memoryShare, mibMin, mibMax } = SEMI_SPACE;
  const mib = Math.min(mibMax, Math.max(mibMin, Math.floor((totalBytes * memoryShare) / MIB)));
  return semiSpaceFlags(nodeOptions, "max", mib);
}

function semiSpaceFlags(nodeOptions: readonly string[], bound: "min" | "max", mib: number): string[] {
  const isChosen = Object.values(SEMI_SPACE_FLAGS).some((flag) => isGiven(flag, nodeOptions));
  return isChosen ? [] : [`${SEMI_SPACE_FLAGS[bound]}=${mib}`];
}

/** Memory limit above which glibc chooses its thresholds itself. Fixed ones made a list of 30 MB take a fifth more CPU time. */
const FIXED_THRESHOLD_TOTAL_BYTES_MAX = 4_096 * MIB;
/**
 * Share of the memory limit from which a block gets its own mapping, so that freeing it returns the memory. Each use of such
 * a block causes page faults, so a low threshold slows down requests with large values.
 */
const MAPPED_BLOCK_SHARE = 1 / 512;

/**
 * Returns the environment variables with which glibc keeps less free memory (mallopt(3)). It reads them only when a process
 * starts. Returns none if `env` already configures the allocator, because the settings work only together.
 */
export function allocatorVariables(env: NodeJS.ProcessEnv, totalBytes: number): Record<string, string> {
  const isChosen =
    Object.keys(env).some((name) => name.startsWith("MALLOC_")) ||
    env["GLIBC_TUNABLES"]?.includes("glibc.malloc.");
  if (isChosen) return {};
  if (totalBytes > FIXED_THRESHOLD_TOTAL_BYTES_MAX) return { MALLOC_ARENA_MAX: "1" };
  const mappedBytesMin = Math.floor(totalBytes * MAPPED_BLOCK_SHARE);
  return {
    MALLOC_ARENA_MAX: "1",
    MALLOC_MMAP_THRESHOLD_: String(mappedBytesMin),
    MALLOC_TRIM_THRESHOLD_: String(4 * mappedBytesMin),
  };
}

/** Memory limit up to which V8's own thresholds for garbage are too high. Such a heap is collected in milliseconds. */
const SMALL_PROCESS_BYTES_MAX = 512 * MIB;
/**
 * The growth since the last collection that causes the next one, for each level of resident memory. Both are shares of the
 * limit. Resident memory includes about 50 MiB of program pages, which the kernel can evict.
 */
const COLLECTION_THRESHOLDS = [
  { resident: 0.7, growth: 1 / 10 },
  { resident: 0.9, growth: 1 / 32 },
] as const;
const PRESSURE_CHECK_MS = 50;
/** Only 15 MiB lie between the recorder's last threshold and its limit, and a large revision can add more than that in 50 ms. */
const SMALL_PROCESS_CHECK_MS = 10;
const IDLE_PARSERS_MAX = 32;

/**
 * In a process with little memory, collects garbage more often as the process approaches its limit. V8 alone lets 64 MiB
 * of dead buffers accumulate, whatever the limit is. Call this only in a dedicated server process.
 */
export function collectNearLimit(totalBytes: number, checkMs = PRESSURE_CHECK_MS): void {
  if (totalBytes > SMALL_PROCESS_BYTES_MAX) return;
  // Node keeps 1,000 idle parsers, each with up to 64 KiB of the headers that it parsed last.
  setMaxIdleHTTPParsers(IDLE_PARSERS_MAX);
  const usedBytes = (): number => {
    const { used_heap_size: heapBytes, external_memory: externalBytes } = getHeapStatistics();
    return heapBytes + externalBytes;
  };
  let lowestBytes = usedBytes();
  let collect: NodeJS.GCFunction | undefined;
  setInterval(() => {
    const bytes = usedBytes();
    lowestBytes = Math.min(lowestBytes, bytes);
    const isDue = COLLECTION_THRESHOLDS.some(
      ({ growth, resident }) =>
        bytes - lowestBytes >= totalBytes * growth && residentBytes() >= totalBytes * resident,
    );
    if (!isDue) return;
    if (collect === undefined) {
      setFlagsFromString("--expose-gc");
      collect = runInNewContext("gc") as NodeJS.GCFunction;
      setFlagsFromString("--no-expose-gc");
    }
    collect();
    // V8 frees dead buffers in the background. A second collection waits for that, so that they are not measured as live.
    collect({ type: "minor" });
    lowestBytes = usedBytes();
  }, checkMs).unref();
}

/**
 * Keeps a process that holds little data within `totalBytes`. V8 would otherwise let the young generation alone grow to 48 MiB.
 * @returns A function that resets the flags, for the reason that {@link restoreGcDefaults} gives.
 */
export function keepProcessSmall(totalBytes: number): () => void {
  setFlagsFromString("--semi-space-growth-factor=1");
  collectNearLimit(totalBytes, SMALL_PROCESS_CHECK_MS);
  return () => setFlagsFromString("--semi-space-growth-factor=2");
}

/**
 * Resets the garbage collector flags that the server has changed, before the process exits. V8 records its
 * flags in the code cache, and the next start can use the cache only if the flags match.
 */
export function restoreGcDefaults(execArgv: readonly string[]): void {
  if (!isGiven(TASK_FLAG, execArgv)) setFlagsFromString(TASK_FLAG);
  if (!isGiven(GROWTH_FLAG, execArgv)) setFlagsFromString(`${GROWTH_FLAG}=0`);
  if (hasBufferFlag && !isGiven(BUFFER_FLAG, execArgv)) setFlagsFromString(negated(BUFFER_FLAG));
}

function negated(flag: string): string {
  return flag.replace("--", "--no-");
}

/**
 * Returns true if `execArgv` sets or negates `flag`. V8 accepts underscores for dashes, and the prefix `no`
 * for `no-`.
 */
function isGiven(flag: string, execArgv: readonly string[]): boolean {
  return execArgv.some((argument) => {
    const [name] = argument.replaceAll("_", "-").split("=");
    return name === flag || name?.replace(/^--no-?/, "--") === flag;
  });
}

/** Returns the resident memory of this process. On Linux without /proc, Node knows only its peak. */
export function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return process.resourceUsage().maxRSS * 1_024;
  }
}
