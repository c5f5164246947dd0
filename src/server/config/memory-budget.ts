/**
 * Derives the storage quota and other limits from the available memory, so that a member raises NOSPACE
 * before it runs out of memory.
 */

import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";
import { limits } from "../../lib/limits.ts";
import type { EngineKind } from "../storage/index.ts";

const MIB = 1_048_576;
/**
 * Memory that a member needs even with an empty store: for Node itself, the program code, request buffers and
 * uncollected garbage.
 */
const PROCESS_RESERVE_BYTES = 144 * MIB;
/** JavaScript heap that a member needs even with an empty store, in bytes. */
const HEAP_RESERVE_BYTES = 32 * MIB;
/**
 * Bytes of JavaScript heap needed per byte of stored data. The factor allows for heap fragmentation,
 * tombstones, and a second copy of the data during the installation of a Raft snapshot.
 */
const HEAP_PER_STORED_BYTE = 3.5;
/**
 * Bytes of process memory needed per byte of stored data. The factor covers the JavaScript heap, uncollected
 * garbage and the Raft log.
 */
const MEMORY_PER_STORED_BYTE = 6;
/**
 * Bytes of JavaScript heap needed per byte of stored data when only one copy of the data is in memory, as at
 * startup.
 */
const HEAP_PER_LOADED_BYTE = 1.4;
/**
 * Minimum value of every size limit that is derived from the available memory. It lets a member with very
 * little memory still start and accept requests.
 */
const BUDGET_BYTES_MIN = 4 * MIB;
/** Share of V8's default heap limit that long-lived objects can use. The remainder is the young generation. */
const OLD_GENERATION_SHARE = 0.9;

/** The memory that a process may use. */
export interface AvailableMemory {
  /**
   * Total memory available to the process: the container's memory limit or the host's memory, whichever is
   * less.
   */
  readonly totalBytes: number;
  /** Maximum size of the V8 heap for long-lived objects, in bytes (`node --max-old-space-size`). */
  readonly heapBytes: number;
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
  readonly adviceFor: typeof memoryAdvice;
}

/** Returns the memory that this process may use. */
export function availableMemory(): AvailableMemory {
  const nodeOptions = [process.env["NODE_OPTIONS"] ?? "", ...process.execArgv].join(" ");
  return {
    // Without a limit, Node returns undefined, 0 or a huge number, depending on its version and the system.
    totalBytes: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
    heapBytes: oldGenerationBytes(getHeapStatistics().heap_size_limit, nodeOptions),
  };
}

/**
 * Returns the size limit of V8's old generation, the part of the heap that holds long-lived data. V8 reports
 * only one limit for the old and young generations together, so the result is taken from
 * `--max-old-space-size` if that is set.
 */
export function oldGenerationBytes(heapLimitBytes: number, nodeOptions: string): number {
  const mebibytes = Number(
    [...nodeOptions.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0,
  );
  return mebibytes > 0
    ? Math.min(heapLimitBytes, mebibytes * MIB)
    : Math.floor(heapLimitBytes * OLD_GENERATION_SHARE);
}

/**
 * Divides the available memory into size limits for the stored data, the Raft log and pending proposals.
 * DESIGN.md explains the proportions.
 */
export function memoryBudgetOf(memory: AvailableMemory): MemoryBudget {
  const spareBytes = memory.totalBytes - PROCESS_RESERVE_BYTES;
  const spareHeapBytes = memory.heapBytes - HEAP_RESERVE_BYTES;
  const storeBytes = smallest(spareBytes / MEMORY_PER_STORED_BYTE, spareHeapBytes / HEAP_PER_STORED_BYTE);
  return {
    ...memory,
    storeBytes,
    loadableBytes: Math.max(
      2 * storeBytes,
      smallest(spareBytes / HEAP_PER_LOADED_BYTE, spareHeapBytes / HEAP_PER_LOADED_BYTE),
    ),
    appliedLogBytes: smallest(limits.appliedLogBytesMax, storeBytes / 4),
    catchUpLogBytes: Math.max(2 * BUDGET_BYTES_MIN, smallest(spareBytes / 3, spareHeapBytes / 2)),
    proposalBytes: smallest(limits.proposalBytesInFlightMax, storeBytes / 4),
    clientBytes: Math.max(limits.clientBytesMin, 2 * storeBytes),
    adviceFor: memoryAdvice,
  };
}

/** Returns the storage quota of a member that runs with `memory` and without `--quota-backend-bytes`. */
export function defaultQuotaBytes(engine: EngineKind, memory = availableMemory()): number {
  return Math.min(limits.quotaBytes, quotaBytesMax(engine, memoryBudgetOf(memory)));
}

/** Returns the largest storage quota that fits in memory. RocksDB keeps its records on disk, so any quota fits. */
export function quotaBytesMax(engine: EngineKind, budget: MemoryBudget): number {
  return engine === "memory" ? budget.storeBytes : Number.MAX_SAFE_INTEGER;
}

/** Returns advice on how to give a member enough memory for `storeBytes` of data. */
export function memoryAdvice(storeBytes: number): string {
  const heapMib = Math.ceil((storeBytes * HEAP_PER_STORED_BYTE + HEAP_RESERVE_BYTES) / MIB);
  const totalMib = Math.ceil((storeBytes * MEMORY_PER_STORED_BYTE + PROCESS_RESERVE_BYTES) / MIB);
  return (
    `To keep ${Math.ceil(storeBytes / MIB)} MiB in memory, give the server at least ${totalMib} MiB of memory and set ` +
    `NODE_OPTIONS=--max-old-space-size=${heapMib}.`
  );
}

/**
 * Returns the smaller of two byte counts, rounded down to a whole number of MiB. The result is never less
 * than 4 MiB.
 */
function smallest(firstBytes: number, secondBytes: number): number {
  return Math.max(BUDGET_BYTES_MIN, Math.floor(Math.min(firstBytes, secondBytes) / MIB) * MIB);
}
