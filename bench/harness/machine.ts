/**
 * Measures the machine's current speed and CPU steal time. On a shared host both vary, and benchmark results
 * vary with them.
 */

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";

const HASHED_BYTES = 100 * 1_048_576;
const TICK_MS = 10;
/** Position of the steal time in the "cpu" line of /proc/stat. */
const STEAL_FIELD = 8;

/** Returns the time that one core takes to compute the SHA-256 of 100 MiB. */
export function hashMs(): number {
  const bytes = Buffer.alloc(HASHED_BYTES);
  const startMs = performance.now();
  createHash("sha256").update(bytes).digest();
  return performance.now() - startMs;
}

/**
 * Returns the CPU steal time since boot, averaged over the cores, or undefined if /proc/stat cannot be read.
 */
export function cpuStealMs(): number | undefined {
  try {
    const [line = ""] = readFileSync("/proc/stat", "utf8").split("\n");
    return (Number(line.split(/\s+/)[STEAL_FIELD]) * TICK_MS) / availableParallelism();
  } catch {
    return undefined;
  }
}
