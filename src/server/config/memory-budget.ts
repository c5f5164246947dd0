/**
 * Derives the storage quota and other limits from the available memory, so that a member raises NOSPACE
 * before it runs out of memory.
 */

import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";
import { resourceLimits } from "node:worker_threads";
import { limits } from "../../lib/limits.ts";
import { nodeOptions, userNodeOptions } from "../../lib/node-options.ts";
import type { EngineKind } from "../storage/index.ts";
import { cgroupLimitBytes } from "./cgroup-limit.ts";

const MIB = 1_048_576;
/**
 * Memory that a member needs even with an empty store: for Node itself, the program code, request buffers and
 * uncollected garbage.
 */
const PROCESS_RESERVE_BYTES = 144 * MIB;
/** JavaScript heap that a member needs even with an empty store, in bytes. */
const HEAP_RESERVE_BYTES = 32 * MIB;
/**
 * Bytes of JavaScript heap and of process memory that each byte of `storeBytes` needs. With the memory engine, the
 * factors cover tombstones, fragmentation, garbage and the Raft log, and the memory for clients is set aside first. With
 * RocksDB, they cover the caches, the reads, the write buffers and the clients.
 */
const PER_STORED_BYTE = {
  memory: { heap: 1.75, total: 2.1 },
  rocksdb: { heap: 3.5, total: 6 },
} as const;
/** Bytes of process memory that a full store usually occupies per stored byte. Long responses use the remainder. */
const RESIDENT_PER_STORED_BYTE = 1.2;
/** Number of copies of a long response that are allowed for: its parts, the whole, and garbage of the previous one. */
const RESPONSE_COPIES = 2.5;
/** Share of the spare memory that is set aside for clients with the memory engine. */
const CLIENT_SHARE = 1 / 8;
/** Maximum memory for clients with the memory engine, as a share of the spare heap. */
const CLIENT_HEAP_SHARE_MAX = 1 / 6;
/** Share of the memory for clients that is expected on the heap. The remainder is in buffers and sockets. */
const CLIENT_BYTES_ON_HEAP_SHARE = 1 / 2;
/**
 * Share of the spare memory that a member chooses as its heap limit. V8 collects garbage more often as it nears the limit,
 * which keeps the remainder free for buffers.
 */
const HEAP_SHARE = 0.8;
/**
 * Bytes of JavaScript heap needed per byte of stored data while the member serves no requests, as at startup.
 */
const HEAP_PER_LOADED_BYTE = 1.4;
/**
 * Minimum value of every size limit that is derived from the available memory. It lets a member with very
 * little memory still start and accept requests.
 */
const BUDGET_BYTES_MIN = 4 * MIB;
/** Share of V8's default heap limit that long-lived objects can use. The remainder is the young generation. */
const OLD_GENERATION_SHARE = 0.9;
/** Largest default size of V8's young generation in the supported releases of Node, in bytes. */
const YOUNG_GENERATION_BYTES_MAX = 192 * MIB;

/** The memory that a process may use. */
export interface AvailableMemory {
  /**
   * Total memory available to the process: the lowest limit of its cgroups or the host's memory, whichever is
   * less.
   */
  readonly totalBytes: number;
  /** Maximum size of the V8 heap for long-lived objects, in bytes. */
  readonly heapBytes: number;
  /** True if the user has started Node with a heap limit, which the member then keeps. */
  readonly isHeapLimitSet?: boolean;
}

/**
 * Size limits derived from a member's available memory: for the stored data, the in-memory Raft log and
 * pending proposals.
 */
export interface MemoryBudget extends AvailableMemory {
  /**
   * Amount of stored data, in bytes, that fits in memory with capacity left to serve requests. With the memory
   * engine, this is the largest possible storage quota.
   */
  readonly storeBytes: number;
  /**
   * Maximum amount of data, in bytes, that a member loads into the memory storage engine. If there is more,
   * the member exits with an error instead of running out of memory.
   */
  readonly loadableBytes: number;
  /**
   * Maximum total size of the applied Raft log entries that are kept in memory, in bytes. More may be kept
   * for a follower that is catching up from a snapshot.
   */
  readonly appliedLogBytes: number;
  /**
   * Maximum size, in bytes, of the log entries that a leader retains for a follower that is catching up from
   * a snapshot.
   */
  readonly catchUpLogBytes: number;
  /**
   * Maximum total size of this member's pending (not yet applied) Raft proposals, in bytes. A single proposal
   * may exceed this limit if no other is pending. Applying the pending proposals can take the store over its
   * storage quota.
   */
  readonly proposalBytes: number;
  /** Memory for the connections, requests and responses of all clients, in bytes. */
  readonly clientBytes: number;
  /** Maximum size of one response, in bytes. A long response may exceed the memory for clients. */
  readonly responseBytesMax: number;
  /** Memory for the watchers of all clients, in bytes. */
  readonly watcherBytes: number;
  /** Returns advice on how to give the member enough memory for a `storeBytes` of the given size, or of an unknown one. */
  readonly adviceFor: (storeBytes: number | undefined) => string;
}

/** Returns the memory that this process may use. */
export function availableMemory(): AvailableMemory {
  const isHeapLimitSet = userNodeOptions().some((flag) =>
    /--max[-_](?:old[-_]space|heap)[-_]size/.test(flag),
  );
  const workerHeapMib = resourceLimits.maxOldGenerationSizeMb;
  return {
    // Without a limit, Node returns 0 or a huge number, depending on the system.
    totalBytes: Math.min(
      totalmem(),
      process.constrainedMemory() || Number.POSITIVE_INFINITY,
      cgroupLimitBytes(),
    ),
    heapBytes:
      workerHeapMib === undefined || isHeapLimitSet
        ? oldGenerationBytes(getHeapStatistics().heap_size_limit, nodeOptions().join(" "))
        : workerHeapMib * MIB,
    isHeapLimitSet,
  };
}

/**
 * Returns the size limit of V8's old generation, the part of the heap that holds long-lived data. V8 reports
 * only one limit for the old and young generations together, so the result is taken from
 * `--max-old-space-size` if that is set.
 */
export function oldGenerationBytes(heapLimitBytes: number, flags: string): number {
  const mebibytes = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0);
  return mebibytes > 0
    ? Math.min(heapLimitBytes, mebibytes * MIB)
    : Math.max(
        Math.floor(heapLimitBytes * OLD_GENERATION_SHARE),
        heapLimitBytes - YOUNG_GENERATION_BYTES_MAX,
      );
}

/**
 * Divides the available memory into size limits for the stored data, the Raft log and pending proposals.
 * ../DESIGN.md explains the main proportions.
 */
export function memoryBudgetOf(engine: EngineKind, memory: AvailableMemory): MemoryBudget {
  const spareBytes = memory.totalBytes - PROCESS_RESERVE_BYTES;
  const spareHeapBytes = memory.heapBytes - HEAP_RESERVE_BYTES;
  const isInMemory = engine === "memory";
  const setAsideBytes = isInMemory
    ? Math.max(
        limits.clientBytesMin,
        smallest(spareBytes * CLIENT_SHARE, spareHeapBytes * CLIENT_HEAP_SHARE_MAX),
      )
    : 0;
  const storeBytes = smallest(
    (spareBytes - setAsideBytes) / PER_STORED_BYTE[engine].total,
    (spareHeapBytes - setAsideBytes * CLIENT_BYTES_ON_HEAP_SHARE) / PER_STORED_BYTE[engine].heap,
  );
  const clientBytes = isInMemory ? setAsideBytes : Math.max(limits.clientBytesMin, 2 * storeBytes);
  const freeBytes = Math.floor(spareBytes - clientBytes - storeBytes * RESIDENT_PER_STORED_BYTE);
  const trafficBytes = Math.min(storeBytes, clientBytes / 2);
  return {
    ...memory,
    storeBytes,
    loadableBytes: Math.max(
      2 * BUDGET_BYTES_MIN,
      smallest(spareBytes / HEAP_PER_LOADED_BYTE, spareHeapBytes / HEAP_PER_LOADED_BYTE),
    ),
    appliedLogBytes: smallest(limits.appliedLogBytesMax, trafficBytes / 4),
    catchUpLogBytes: Math.max(
      2 * BUDGET_BYTES_MIN,
      smallest(spareBytes / (isInMemory ? 6 : 3), spareHeapBytes / 2),
    ),
    proposalBytes: smallest(limits.proposalBytesInFlightMax, trafficBytes / 4),
    clientBytes,
    responseBytesMax: Math.min(
      limits.responseBytesMax,
      isInMemory
        ? Math.floor(Math.max(clientBytes / 2, freeBytes / RESPONSE_COPIES))
        : Number.POSITIVE_INFINITY,
    ),
    watcherBytes: trafficBytes / 2,
    adviceFor: (wantedBytes) => memoryAdvice(engine, memory, wantedBytes),
  };
}

/**
 * Returns the heap limit that lets the memory engine use all of the available memory. Returns undefined if the current
 * limit does so too, or if it was set explicitly.
 */
export function largerHeapBytes(memory = availableMemory()): number | undefined {
  if (memory.isHeapLimitSet) return undefined;
  const chosen = withChosenHeap(memory.totalBytes);
  const isLarger = memoryBudgetOf("memory", chosen).storeBytes > memoryBudgetOf("memory", memory).storeBytes;
  return isLarger ? chosen.heapBytes : undefined;
}

function withChosenHeap(totalBytes: number): AvailableMemory {
  const heapBytes = HEAP_RESERVE_BYTES + (totalBytes - PROCESS_RESERVE_BYTES) * HEAP_SHARE;
  return { totalBytes, heapBytes };
}

/** Returns the storage quota of a member that runs with `memory` and without `--quota-backend-bytes`. */
export function defaultQuotaBytes(engine: EngineKind, memory = availableMemory()): number {
  return Math.min(limits.quotaBytes, quotaBytesMax(engine, memoryBudgetOf(engine, memory)));
}

/** Returns the largest storage quota that fits in memory. RocksDB keeps its records on disk, so any quota fits. */
export function quotaBytesMax(engine: EngineKind, budget: MemoryBudget): number {
  return engine === "memory" ? budget.storeBytes : Number.MAX_SAFE_INTEGER;
}

function memoryAdvice(engine: EngineKind, memory: AvailableMemory, storeBytes: number | undefined): string {
  const heapAdvice = memory.isHeapLimitSet ? ", and start Node without a heap limit of your own" : "";
  if (storeBytes === undefined) {
    const fixedMib = Math.ceil((PROCESS_RESERVE_BYTES + limits.clientBytesMin) / MIB);
    const factor = (PER_STORED_BYTE[engine].total / (1 - CLIENT_SHARE)).toFixed(1);
    return `Give the server ${fixedMib} MiB of memory plus ${factor} times the size of all its data${heapAdvice}. Set --quota-backend-bytes to at least the size of the data.`;
  }
  const storeMib = Math.ceil(storeBytes / MIB);
  const dataBytes = storeMib * MIB * PER_STORED_BYTE[engine].total;
  const spareBytes =
    engine === "memory"
      ? Math.max(dataBytes + limits.clientBytesMin, dataBytes / (1 - CLIENT_SHARE))
      : dataBytes;
  const totalMib = Math.ceil((spareBytes + PROCESS_RESERVE_BYTES) / MIB);
  return `To keep ${storeMib} MiB in memory, give the server at least ${totalMib} MiB of memory${heapAdvice}.`;
}

/**
 * Returns the smaller of two byte counts, rounded down to a whole number of MiB. The result is never less
 * than 4 MiB.
 */
function smallest(firstBytes: number, secondBytes: number): number {
  return Math.max(BUDGET_BYTES_MIN, Math.floor(Math.min(firstBytes, secondBytes) / MIB) * MIB);
}
